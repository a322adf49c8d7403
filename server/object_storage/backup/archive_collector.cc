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
      store_(parts.store()),
      call_(std::move(call)),
      guard_(guard),
      options_(std::move(options)),
      generation_(parts.catalogue.generation()),
      begun_(parts.clock.Wall()),
      margin_ms_(std::min(parts.collection_interval(), kLongestCollectionMargin) / kMillisecond) {}

// The points are listed only if there is anything to collect.
AsyncStatus ArchiveCollector::Run() {
  absl::Status failure;
  ObjectQuery next{ArchivePrefix(generation_), "", 1};
  for (;;) {
    const absl::StatusOr<ObjectPage> page = co_await store_.List(next);
    failure.Update(page.status());
    if (!page.ok() || page->objects.empty()) co_return failure;
    next.start_after = page->objects.front().key;
    const std::optional<GroupId> group = GroupOfArchiveKey(generation_, next.start_after);
    if (!group) continue;
    turn_ = {};
    turn_.place = {generation_, *group};
    next.start_after = std::max(next.start_after, ArchivePrefix(turn_.place) + "z");
    if (!points_) {
      VARVE_CO_ASSIGN_OR_RETURN(auto points, co_await ListPoints(store_, generation_));
      // The points of a later controller, or of another copy of the cluster, may name anything.
      if (!std::ranges::all_of(points, options_.is_own, &PointName::round))
        co_return absl::OkStatus();
      if (!points.empty() && points.back().round <= options_.head)
        newest_upload_ = options_.newest_upload;
      points.insert(points.end(), options_.pending_points.begin(), options_.pending_points.end());
      points_ = SpansOfPoints(std::move(points));
    }
    failure.Update(co_await CollectPartition());
  }
}

// Once an upload is noted it is not audited again, so it goes when the operator deletes the hold.
AsyncStatus ArchiveCollector::CollectPartition() {
  bool known = false;
  if (const auto at = parts_.catalogue.FindPlacement(turn_.place.group)) {
    turn_.recovered_at = std::max(LeastTermAfterRecovery(at->placement().abandoned_through),
                                  at->placement().recovery_term);
    if (const int64_t ms = EffectiveSetting("retention.ms", at->topic->config); ms != kUnlimited)
      turn_.expired_before = parts_.host.clock_watch().TimeForLimit(ms) - ms;
    VARVE_CO_ASSIGN_OR_RETURN(known, co_await AskLeader());
  } else {
    known = co_await ConfirmDeleted();
  }
  if (!known) co_return absl::OkStatus();
  VARVE_CO_RETURN_IF_ERROR(co_await ReadNotes());
  VARVE_CO_RETURN_IF_ERROR(co_await DeleteUnneeded());
  if (turn_.audit != nullptr) {
    const absl::StatusOr<std::string> finding = co_await turn_.audit->Run();
    if (ReasonOf(finding.status()) == Reason::NOT_LEADER) co_return absl::OkStatus();
    VARVE_CO_RETURN_IF_ERROR(finding.status());
    if (!finding->empty()) VARVE_CO_RETURN_IF_ERROR(co_await guard_.Hold(*finding));
  }
  co_return co_await WriteNotes();
}

// A partition without a leader waits for the next pass; other conditions report it.
AsyncOr<bool> ArchiveCollector::AskLeader() {
  const GroupId group = turn_.place.group;
  const auto leader = parts_.view.LeaderOf(group);
  if (!leader) co_return false;
  stored::BackupCall call;
  call.set_kind(stored::BackupCall::KIND_DESCRIBE_ARCHIVE);
  call.set_group_id(group.value());
  const auto answer = co_await call_(leader->node, call, kDescribeArchiveTimeout);
  if (!answer.ok()) co_return false;
  ByteReader in(answer->archive().list());
  VARVE_CO_ASSIGN_OR_RETURN(const ArchiveList list, GetArchiveList(&in));
  turn_.first_unsettled =
      ArchiveId{Term(answer->archive().term()), answer->archive().sequence(), WallTime{}, 0};
  ArchiveCheck walk(store_, generation_, {ArchiveCheck::Reads::kPages});
  walk.AddList(group, list);
  VARVE_CO_RETURN_IF_ERROR(co_await walk.Run());
  for (const ArchiveCheck::Node& node : walk.nodes()) turn_.named.push_back(node.row.id);
  std::ranges::sort(turn_.named);
  turn_.audit = std::make_unique<UploadAudit>(parts_, call_, leader->node, turn_.place, list.start);
  turn_.audit->SetNamed(turn_.named, walk.losses());
  co_return true;
}

// Metadata that is out of date lacks new topics too.
Async<bool> ArchiveCollector::ConfirmDeleted() {
  const Future<bool> confirmed(parts_.home);
  parts_.host.With(kMetadataGroup, [done = confirmed.Setter()](Partition* metadata) {
    if (metadata == nullptr) return done(false);
    metadata->ConfirmLeading([metadata, done](const absl::Status& leads) {
      done(leads.ok() && metadata->apply_lag() == 0);
    });
  });
  const bool current = co_await confirmed;
  co_return current && !options_.restores_topic() && !parts_.catalogue.HasGroup(turn_.place.group);
}

// Notes that are lost or damaged are made again, which only delays the deletion.
AsyncStatus ArchiveCollector::ReadNotes() {
  // An earlier controller's clock may have been ahead, and all its points precede the answer.
  turn_.answered = parts_.clock.Wall();
  if (points_ && !points_->empty()) turn_.answered = std::max(turn_.answered, points_->back().to);
  const auto notes = co_await store_.Get(GarbageKey(turn_.place), 0, kMaxObjectReadBytes);
  turn_.has_notes = notes.ok();
  if (notes.ok())
    turn_.noted = DecodeArchiveGarbage(notes->bytes.view()).value_or(ArchiveGarbage());
  co_return absl::IsNotFound(notes.status()) ? absl::OkStatus() : notes.status();
}

AsyncStatus ArchiveCollector::DeleteUnneeded() {
  ObjectQuery query{ArchivePrefix(turn_.place)};
  for (;;) {
    VARVE_CO_ASSIGN_OR_RETURN(const ObjectPage page, co_await store_.List(query));
    std::vector<std::string> keys;
    for (const ObjectInfo& object : page.objects) {
      const std::optional<ArchiveId> id = IdOfArchiveKey(turn_.place, object.key);
      if (!id) continue;
      if (Judge(*id)) keys.push_back(object.key);
      // An upload without an index was never named. MayBeLostHistory judges the earlier terms.
      if (turn_.audit != nullptr && object.key.ends_with(".index") && turn_.kept.contains(*id) &&
          !turn_.noted.contains(*id) && id->term >= turn_.recovered_at)
        turn_.audit->AddUnnamed(*id);
    }
    VARVE_CO_RETURN_IF_ERROR(co_await DeleteKeys(store_, std::move(keys)));
    if (!page.more) co_return absl::OkStatus();
    query.start_after = page.objects.back().key;
  }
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
AsyncStatus ArchiveCollector::WriteNotes() {
  const std::string key = GarbageKey(turn_.place);
  if (turn_.kept.empty() && turn_.has_notes) co_return co_await store_.Delete(key);
  if (turn_.kept == turn_.noted) co_return absl::OkStatus();
  co_return co_await store_.Put(key, SharedBytes::Take(EncodeArchiveGarbage(turn_.kept)));
}

}  // namespace varve::server
