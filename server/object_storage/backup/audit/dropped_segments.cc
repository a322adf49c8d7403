#include "server/object_storage/backup/audit/dropped_segments.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"

namespace varve::server {
namespace {

constexpr Nanos kLiveStartTimeout = 1 * kSecond;

}  // namespace

DroppedSegmentAudit::DroppedSegmentAudit(const BackupParts& parts, CallBroker call,
                                         StoreMemory& memory)
    : parts_(parts),
      call_(std::move(call)),
      memory_(memory),
      archive_{*parts.options.store, parts.home,      parts.clock,
               parts.host,           parts.catalogue, unused_metrics_},
      calls_(*parts.options.store, parts.home) {}

void DroppedSegmentAudit::Run(const Manifest& head, const std::vector<PointName>& points,
                              Task done) {
  waiting_.push_back(std::move(done));
  if (waiting_.size() > 1) return;
  if (points.empty()) return Finish();
  points_ = points;
  const auto has_expired = [&](RoundId round) {
    return !std::ranges::binary_search(points, round, {}, &PointName::round);
  };
  std::erase_if(noted_, has_expired);
  std::erase_if(logs_, [&](const auto& log) { return log.second.last < points.front().round; });
  for (auto& log : logs_)
    std::erase_if(log.second.lists, [&](const auto& list) { return has_expired(list.first); });
  NoteLogs(head);
  std::set<WallTime> wanted = {points.front().time, points.back().time};
  for (const stored::DeletedTopic& topic : head.deleted()) wanted.emplace(topic.last_point_ms());
  for (const PointName& point : points)
    if (wanted.contains(point.time) && !noted_.contains(point.round)) unnoted_.push_back(point);
  ReadNextManifest();
}

void DroppedSegmentAudit::NoteLogs(const Manifest& point) {
  const RoundId round = NameOf(point).round;
  noted_.insert(round);
  for (const stored::LogImage& image : point.logs()) {
    if (image.cut().archive_bytes() == 0) continue;
    RoundId& last = logs_[GroupId(image.cut().group_id())].last;
    last = std::max(last, round);
  }
}

void DroppedSegmentAudit::ReadNextManifest() {
  if (unnoted_.empty()) return NextLog();
  const PointName name = unnoted_.back();
  unnoted_.pop_back();
  calls_.ReadManifest(name, [this](const absl::StatusOr<Manifest>& point) {
    if (point.ok()) NoteLogs(*point);
    ReadNextManifest();
  });
}

void DroppedSegmentAudit::NextLog() {
  const auto log = logs_.upper_bound(turn_.group);
  if (log == logs_.end()) return Finish();
  const auto end = std::ranges::upper_bound(points_, log->second.last, {}, &PointName::round);
  turn_ = {.group = log->first,
           .end = static_cast<size_t>(end - points_.begin()),
           .live_start = Offset(INT64_MAX)};
  parts_.home.Post(lifetime_.Guard([this] { AskLeader(); }));
}

// Without an answer, all segments count as dropped.
void DroppedSegmentAudit::AskLeader() {
  const auto leader = parts_.view.LeaderOf(turn_.group);
  if (!leader || !parts_.catalogue.HasGroup(turn_.group)) return Step();
  stored::BackupCall call;
  call.set_kind(stored::BackupCall::KIND_DESCRIBE_ARCHIVE);
  call.set_group_id(turn_.group.value());
  auto take = [this](const absl::StatusOr<stored::BackupAnswer>& answer) {
    if (!answer.ok()) return Step();
    ByteReader in(answer->archive().list());
    const absl::StatusOr<ArchiveList> list = GetArchiveList(&in);
    if (list.ok() && !list->rows.empty()) turn_.live_start = list->start;
    Step();
  };
  call_(leader->node, call, kLiveStartTimeout, lifetime_.Guard(take));
}

// Chooses the last point whose list leaves out no unchecked offset, or else the next point. It
// begins again after each list that it has to read.
void DroppedSegmentAudit::Step() {
  KnownLog& log = logs_.at(turn_.group);
  while (turn_.next < turn_.end && turn_.checked.value_or(log.lowest_start) < turn_.live_start) {
    size_t low = turn_.next;
    size_t high = turn_.end;
    const auto narrow = [&](size_t point, const List& list) {
      const bool fits = list == nullptr || (turn_.checked && list->start <= *turn_.checked);
      (fits ? low : high) = point;
    };
    const std::optional<List> first = ListAt(low);
    if (!first) return ReadList(low);
    narrow(low, *first);
    for (size_t point = low + 1; point < high; ++point)
      if (const std::optional<List> known = ListAt(point)) narrow(point, *known);
    if (low + 1 < high) return ReadList(low + (high - low) / 2);
    turn_.next = low + 1;
    const List list = ListAt(low).value_or(nullptr);
    if (list == nullptr) continue;
    if (!turn_.checked && turn_.unreadable.empty()) log.lowest_start = list->start;
    if (list->start < turn_.live_start) return Check(low, list);
    break;
  }
  NextLog();
}

std::optional<DroppedSegmentAudit::List> DroppedSegmentAudit::ListAt(size_t point) const {
  const RoundId round = points_[point].round;
  const std::map<RoundId, List>& lists = logs_.at(turn_.group).lists;
  if (const auto at = lists.find(round); at != lists.end()) return at->second;
  return turn_.unreadable.contains(round) ? std::optional(List()) : std::nullopt;
}

void DroppedSegmentAudit::ReadList(size_t point) {
  reading_ = points_[point].round;
  if (NameOf(manifest_) == points_[point])
    return parts_.home.Post(lifetime_.Guard([this] { ReadImage(); }));
  calls_.ReadManifest(points_[point], [this](absl::StatusOr<Manifest> manifest) {
    if (!manifest.ok()) return OnList(manifest.status());
    manifest_ = *std::move(manifest);
    ReadImage();
  });
}

void DroppedSegmentAudit::ReadImage() {
  const stored::LogImage* image = FindImage(manifest_, turn_.group);
  if (image == nullptr || image->cut().archive_bytes() == 0) return OnList(List());
  reader_ = std::make_unique<ImageReader>(*parts_.options.store, parts_.home,
                                          parts_.catalogue.generation(), *image);
  reader_->ReadState(
      lifetime_.GuardOn(parts_.home, [this](const absl::StatusOr<std::string>& state) {
        state.ok() ? ReadEntries() : OnList(state.status());
      }));
}

// The newest list may be in the entries behind the state.
void DroppedSegmentAudit::ReadEntries() {
  reader_->Next(
      lifetime_.GuardOn(parts_.home, [this](const absl::StatusOr<std::vector<Entry>>& entries) {
        if (!entries.ok()) return OnList(entries.status());
        if (!entries->empty()) return ReadEntries();
        const std::optional<ArchiveList> list = reader_->archived();
        OnList(list ? std::make_shared<const ArchiveList>(*list) : List());
      }));
}

void DroppedSegmentAudit::OnList(const absl::StatusOr<List>& list) {
  reader_.reset();
  if (list.ok()) {
    logs_.at(turn_.group).lists[reading_] = *list;
  } else if (IsUnreadable(list.status())) {
    turn_.unreadable.insert(reading_);
  } else {
    return NextLog();
  }
  Step();
}

// The offsets of a fault stay unchecked, so that the last point which has them is the next one.
void DroppedSegmentAudit::Check(size_t point, const List& list) {
  const Offset from = std::max(turn_.checked.value_or(list->start), list->start);
  turn_.checked = std::max(from, list->end());
  const std::vector<std::string> unreadable = memory_.UnreadableKeys();
  check_ = std::make_unique<ArchiveCheck>(
      archive_,
      std::vector<ArchivedRange>{
          {turn_.group, list, from, std::min(list->end(), turn_.live_start)}},
      std::set<std::string>(unreadable.begin(), unreadable.end()));
  check_->Run([this, time = points_[point].time](
                  const absl::StatusOr<std::vector<SegmentFault>>& faults) {
    if (!faults.ok()) return NextLog();
    for (const SegmentFault& fault : *faults) {
      memory_.NoteDamage(fault.key, std::min(fault.row.id.created, time), time,
                         /*unreadable=*/false);
      turn_.checked = std::min(turn_.checked.value_or(Offset{}), fault.row.span.next_offset - 1);
    }
    parts_.home.Post(lifetime_.Guard([this] { Step(); }));
  });
}

void DroppedSegmentAudit::Finish() {
  check_.reset();
  turn_ = {};
  manifest_.Clear();
  for (Task& done : std::exchange(waiting_, {})) std::move(done)();
}

}  // namespace varve::server
