#include "server/object_storage/backup/audit/deleted_topics.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "server/cluster/catalogue.h"

namespace varve::server {

DeletedTopicAudit::DeletedTopicAudit(const BackupParts& parts, StoreMemory& memory)
    : parts_(parts),
      memory_(memory),
      archive_{*parts.options.store, parts.home,      parts.clock,
               parts.host,           parts.catalogue, unused_metrics_},
      calls_(*parts.options.store, parts.home) {}

void DeletedTopicAudit::Run(const Manifest& head, const std::vector<PointName>& points, Task done) {
  waiting_.push_back(std::move(done));
  if (waiting_.size() > 1) return;
  std::map<WallTime, PointName> by_time;
  for (const PointName& point : points) by_time.emplace(point.time, point);
  std::erase_if(known_, [&](const auto& known) { return !by_time.contains(known.first); });
  for (const stored::DeletedTopic& topic : head.deleted()) {
    const auto point = by_time.find(WallTime(topic.last_point_ms()));
    if (point == by_time.end() || known_.contains(point->first)) continue;
    unread_[point->first].name = point->second;
    unread_[point->first].topics.insert(topic.name());
  }
  ReadNextPoint();
}

void DeletedTopicAudit::ReadNextPoint() {
  reader_.reset();
  if (unread_.empty()) return Check();
  const LastPoint last = unread_.extract(std::prev(unread_.end())).mapped();
  calls_.ReadManifest(last.name, [this, last](const absl::StatusOr<Manifest>& point) {
    if (!point.ok()) return ReadNextPoint();
    time_ = last.name.time;
    images_.clear();
    lists_.clear();
    for (const stored::ManifestTopic& topic : point->topics()) {
      if (!last.topics.contains(topic.name())) continue;
      for (const uint64_t group : topic.group_ids())
        if (const stored::LogImage* image = FindImage(*point, GroupId(group));
            image != nullptr && image->cut().archive_bytes() != 0)
          images_.push_back(*image);
    }
    ReadNextImage();
  });
}

void DeletedTopicAudit::ReadNextImage() {
  if (images_.empty()) {
    known_[time_] = std::exchange(lists_, {});
    return ReadNextPoint();
  }
  reader_ = std::make_unique<ImageReader>(*parts_.options.store, parts_.home,
                                          parts_.catalogue.generation(), images_.back());
  reader_->ReadState(
      lifetime_.GuardOn(parts_.home, [this](const absl::StatusOr<std::string>& state) {
        state.ok() ? ReadEntries() : ReadNextPoint();
      }));
}

// The newest list may be in the entries behind the state.
void DeletedTopicAudit::ReadEntries() {
  reader_->Next(
      lifetime_.GuardOn(parts_.home, [this](const absl::StatusOr<std::vector<Entry>>& entries) {
        if (!entries.ok()) return ReadNextPoint();
        if (!entries->empty()) return ReadEntries();
        if (const std::optional<ArchiveList> list = reader_->archived())
          lists_.push_back({GroupId(images_.back().cut().group_id()),
                            std::make_shared<const ArchiveList>(*list), list->start, list->end()});
        reader_.reset();
        images_.pop_back();
        ReadNextImage();
      }));
}

void DeletedTopicAudit::Check() {
  Lists ranges;
  std::map<GroupId, WallTime> last_points;
  for (const auto& [time, lists] : known_) {
    ranges.insert(ranges.end(), lists.begin(), lists.end());
    for (const ArchivedRange& range : lists) last_points[range.group] = time;
  }
  if (ranges.empty()) return Finish();
  const std::vector<std::string> unreadable = memory_.UnreadableKeys();
  check_ = std::make_unique<ArchiveCheck>(
      archive_, std::move(ranges), std::set<std::string>(unreadable.begin(), unreadable.end()));
  check_->Run([this, last_points](const absl::StatusOr<std::vector<SegmentFault>>& faults) {
    for (const SegmentFault& fault : faults.value_or(std::vector<SegmentFault>())) {
      const WallTime last = last_points.at(fault.group);
      memory_.NoteDamage(fault.key, std::min(fault.row.id.created, last), last,
                         /*unreadable=*/false);
    }
    Finish();
  });
}

void DeletedTopicAudit::Finish() {
  check_.reset();
  for (Task& done : std::exchange(waiting_, {})) std::move(done)();
}

}  // namespace varve::server
