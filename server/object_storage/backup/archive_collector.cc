#include "server/object_storage/backup/archive_collector.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/api/defect.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/topic_settings.h"
#include "server/partition/forced_voter.h"
#include "server/partition/log/archiver.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

constexpr Nanos kDescribeArchiveTimeout = 10 * kSecond;
constexpr Nanos kLongestCollectionMargin = 60 * kSecond;
// Of one partition. The rest is noted when these are deleted.
constexpr size_t kMostNotedUploads = 500'000;

}  // namespace

// Even a deposed leader's answer holds: what it has dropped from its list never comes back.
void DescribeArchive(PartitionHost& host, GroupId group, Reply<stored::BackupAnswer> reply) {
  host.With(group, [&host, group, reply = std::move(reply)](Partition* partition) mutable {
    if (partition == nullptr) return reply(host.WhyMissing(group));
    if (!partition->serving() || !partition->WakeState()) return reply(partition->WhyNotServing());
    // The damage may have cost the newest list, and the derived state then has an older one.
    if (!partition->log().damaged_ranges().empty())
      return reply(MakeError(Reason::OFFSET_NOT_AVAILABLE, "the leader's log is damaged"));
    stored::BackupAnswer answer;
    stored::ArchiveInUse& in_use = *answer.mutable_archive();
    ArchiveList list = partition->archived() ? *partition->archived() : ArchiveList{};
    list.start = partition->log_start();
    list.local_start = std::max(list.local_start, partition->log().start().offset);
    ByteWriter out(in_use.mutable_list());
    PutArchiveList(list, &out);
    in_use.set_term(partition->leader_epoch().value());
    if (const Archiver* archiver = partition->archiver())
      in_use.set_sequence(archiver->first_unsettled());
    reply(std::move(answer));
  });
}

std::vector<PointSpan> SpansOfPoints(std::vector<PointName> points) {
  std::ranges::stable_sort(points, {}, &PointName::time);
  std::vector<PointSpan> spans;
  WallTime complete;
  for (const PointName& point : points) {
    if (point.complete) complete = point.time;
    spans.push_back({complete, point.time});
  }
  return spans;
}

ArchiveCollector::ArchiveCollector(const BackupParts& parts, CallBroker call, ArchiveGuard& guard,
                                   Options options)
    : parts_(parts),
      store_(*parts.options.store),
      call_(std::move(call)),
      guard_(guard),
      options_(std::move(options)),
      generation_(parts.catalogue.generation()),
      begun_(parts.clock.Wall()),
      margin_ms_(std::min(parts.options.collection_interval, kLongestCollectionMargin) /
                 kMillisecond),
      calls_(store_, parts.home) {}

void ArchiveCollector::Run(ObjectStore::Done done) {
  done_ = std::move(done);
  NextPartition();
}

// The points are listed only if there is anything to collect.
void ArchiveCollector::NextPartition() {
  auto begin = [this](const absl::StatusOr<ObjectPage>& page) {
    if (!page.ok() || page->objects.empty()) return Finish(page.status());
    cursor_ = page->objects.front().key;
    const std::optional<GroupId> group = GroupOfArchiveKey(generation_, cursor_);
    if (!group) return NextPartition();
    turn_ = {};
    turn_.place = {generation_, *group};
    cursor_ = std::max(cursor_, ArchivePrefix(turn_.place) + "z");
    if (points_) return AskLeader();
    calls_.ListPoints(generation_, [this](absl::StatusOr<std::vector<PointName>> points) {
      if (!points.ok()) return Finish(points.status());
      // The points of a later controller, or of another copy of the cluster, may name anything.
      if (!std::ranges::all_of(*points, options_.is_own, &PointName::round)) return Finish({});
      if (!points->empty() && points->back().round <= options_.head)
        newest_upload_ = options_.newest_upload;
      points->insert(points->end(), options_.pending_points.begin(), options_.pending_points.end());
      points_ = SpansOfPoints(*std::move(points));
      AskLeader();
    });
  };
  store_.List({ArchivePrefix(generation_), cursor_, 1}, parts_.home, lifetime_.Guard(begin));
}

// A partition without a leader waits for the next pass; other conditions report it.
void ArchiveCollector::AskLeader() {
  const GroupId group = turn_.place.group;
  const std::optional<Catalogue::GroupAt> at = parts_.catalogue.FindPlacement(group);
  if (!at) return ConfirmDeleted();
  turn_.recovered_at = std::max(LeastTermAfterRecovery(at->placement().abandoned_through),
                                at->placement().recovery_term);
  if (const int64_t ms = EffectiveSetting("retention.ms", at->topic->config); ms != kUnlimited)
    turn_.expired_before = parts_.host.clock_watch().TimeForLimit(ms) - ms;
  const auto leader = parts_.view.LeaderOf(group);
  if (!leader) return NextPartition();
  stored::BackupCall call;
  call.set_kind(stored::BackupCall::KIND_DESCRIBE_ARCHIVE);
  call.set_group_id(group.value());
  auto take = [this, node = leader->node](const absl::StatusOr<stored::BackupAnswer>& answer) {
    if (!answer.ok()) return NextPartition();
    ByteReader in(answer->archive().list());
    const absl::StatusOr<ArchiveList> list = GetArchiveList(&in);
    if (!list.ok()) return EndTurn(list.status());
    turn_.first_unsettled =
        ArchiveId{Term(answer->archive().term()), answer->archive().sequence(), WallTime{}, 0};
    turn_.audit = std::make_unique<UploadAudit>(parts_, call_, node, turn_.place, list->start);
    turn_.walk = std::make_unique<ArchiveCheck>(store_, parts_.home, generation_,
                                                ArchiveCheck::Options{ArchiveCheck::Reads::kPages});
    turn_.walk->AddList(turn_.place.group, *list);
    turn_.walk->Run([this](const absl::Status& status) { OnWalked(status); });
  };
  call_(leader->node, call, kDescribeArchiveTimeout, lifetime_.Guard(take));
}

// Metadata that is out of date lacks new topics too.
void ArchiveCollector::ConfirmDeleted() {
  auto judge = lifetime_.GuardOn(parts_.home, [this](bool current) {
    const bool deleted =
        current && !options_.restores_topic() && !parts_.catalogue.HasGroup(turn_.place.group);
    deleted ? ReadNotes() : NextPartition();
  });
  parts_.host.With(kMetadataGroup, [judge = std::move(judge)](Partition* metadata) mutable {
    if (metadata == nullptr) return judge(false);
    metadata->ConfirmLeading(
        [metadata, judge = std::move(judge)](const absl::Status& leads) mutable {
          judge(leads.ok() && metadata->apply_lag() == 0);
        });
  });
}

void ArchiveCollector::OnWalked(const absl::Status& status) {
  if (!status.ok()) return EndTurn(status);
  const std::unique_ptr<ArchiveCheck> walk = std::move(turn_.walk);
  for (const ArchiveCheck::Node& node : walk->nodes()) turn_.named.push_back(node.row.id);
  std::ranges::sort(turn_.named);
  turn_.audit->SetNamed(turn_.named, walk->losses());
  ReadNotes();
}

// Notes that are lost or damaged are made again, which only delays the deletion.
void ArchiveCollector::ReadNotes() {
  // An earlier controller's clock may have been ahead, and all its points precede the answer.
  turn_.answered = parts_.clock.Wall();
  if (points_ && !points_->empty()) turn_.answered = std::max(turn_.answered, points_->back().to);
  auto take = [this](const absl::StatusOr<ObjectPart>& notes) {
    if (!notes.ok() && !absl::IsNotFound(notes.status())) return EndTurn(notes.status());
    turn_.has_notes = notes.ok();
    if (notes.ok())
      turn_.noted = DecodeArchiveGarbage(notes->bytes.view()).value_or(ArchiveGarbage());
    ListOn("");
  };
  store_.Get(GarbageKey(turn_.place), {0, kMaxObjectReadBytes}, parts_.home, lifetime_.Guard(take));
}

void ArchiveCollector::ListOn(std::string after) {
  auto take = [this](const absl::StatusOr<ObjectPage>& page) {
    if (!page.ok()) return EndTurn(page.status());
    std::vector<std::string> keys;
    for (const ObjectInfo& object : page->objects) {
      const std::optional<ArchiveId> id = IdOfArchiveKey(turn_.place, object.key);
      if (!id) continue;
      if (Judge(*id)) keys.push_back(object.key);
      // An upload without an index was never named. MayBeLostHistory judges the earlier terms.
      if (turn_.audit != nullptr && object.key.ends_with(".index") && turn_.kept.contains(*id) &&
          !turn_.noted.contains(*id) && id->term >= turn_.recovered_at)
        turn_.audit->AddUnnamed(*id);
    }
    calls_.DeleteKeys(std::move(keys), [this, last = page->more ? page->objects.back().key
                                                                : ""](const absl::Status& status) {
      if (!status.ok()) return EndTurn(status);
      last.empty() ? Audit() : ListOn(last);
    });
  };
  store_.List({ArchivePrefix(turn_.place), std::move(after)}, parts_.home, lifetime_.Guard(take));
}

// The objects may be the only copy of what the lost replicas held. Uploads are in the order of
// their offsets, so one that lies before a named one was dropped by the surviving log itself.
bool ArchiveCollector::MayBeLostHistory(const ArchiveId& id) const {
  if (id.term >= turn_.recovered_at || id.created < turn_.expired_before) return false;
  const auto later = std::ranges::upper_bound(turn_.named, id);
  return later == turn_.named.end() || later->term >= turn_.recovered_at;
}

// The creation time is from a leader's clock, so only that of other uploads can rule a point out.
// The margin covers a deposed controller's last point, of which the newest manifest knows nothing.
bool ArchiveCollector::MayBeInPoint(const ArchiveId& id, WallTime since) const {
  if (!points_) return true;
  if (points_->empty() || Planted(Defect::kCollectsPointObjects)) return false;
  if (newest_upload_ && id.created > *newest_upload_ + margin_ms_) return false;
  return points_->front().from <= since + margin_ms_;
}

// A leader has one salt, so another salt in its term is from another history.
bool ArchiveCollector::MayBeInFlight(const ArchiveId& id) const {
  if (!turn_.first_unsettled || id < *turn_.first_unsettled) return false;
  if (turn_.named.empty() || id.term != turn_.first_unsettled->term) return true;
  const ArchiveId& newest = turn_.named.back();
  return newest.term != id.term || newest.salt == id.salt;
}

bool ArchiveCollector::Judge(const ArchiveId& id) {
  if (MayBeInFlight(id) || std::ranges::binary_search(turn_.named, id)) return false;
  const auto noted = turn_.noted.find(id);
  if (noted == turn_.noted.end() && MayBeLostHistory(id)) return false;
  const WallTime since = noted != turn_.noted.end() ? noted->second : turn_.answered;
  const WallTime aged_to = std::min(begun_, parts_.host.clock_watch().TimeForLimit(margin_ms_));
  if (noted != turn_.noted.end() && since <= aged_to - margin_ms_ && !MayBeInPoint(id, since) &&
      guard_.permits_deletion())
    return true;
  if (noted != turn_.noted.end() || turn_.kept.size() < kMostNotedUploads)
    turn_.kept.emplace(id, since);
  return false;
}

// Once an upload is noted it is not audited again, so it goes when the operator deletes the hold.
void ArchiveCollector::Audit() {
  if (turn_.audit == nullptr) return WriteNotes();
  turn_.audit->Run([this](const absl::StatusOr<std::string>& finding) {
    if (ReasonOf(finding.status()) == Reason::NOT_LEADER) return NextPartition();
    if (!finding.ok()) return EndTurn(finding.status());
    if (finding->empty()) return WriteNotes();
    guard_.Hold(*finding, lifetime_.Guard([this](const absl::Status& status) {
      status.ok() ? WriteNotes() : EndTurn(status);
    }));
  });
}

void ArchiveCollector::WriteNotes() {
  auto end = lifetime_.Guard([this](const absl::Status& status) { EndTurn(status); });
  if (turn_.kept.empty() && turn_.has_notes)
    return store_.Delete(GarbageKey(turn_.place), parts_.home, end);
  if (turn_.kept == turn_.noted) return EndTurn({});
  store_.Put(GarbageKey(turn_.place),
             BytesSource(SharedBytes::Take(EncodeArchiveGarbage(turn_.kept))), parts_.home, end);
}

void ArchiveCollector::EndTurn(const absl::Status& status) {
  failure_.Update(status);
  NextPartition();
}

void ArchiveCollector::Finish(const absl::Status& status) {
  failure_.Update(status);
  const absl::Status outcome = failure_;
  std::exchange(done_, nullptr)(outcome);
}

}  // namespace varve::server
