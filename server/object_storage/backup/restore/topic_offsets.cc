#include "server/object_storage/backup/restore/topic_offsets.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/controller/entity_key.h"
#include "server/coordinator/group_coordinator.h"
#include "server/groups/group_state.h"
#include "server/object_storage/backup/controller_call.h"
#include "server/object_storage/backup/restore/point_source.h"
#include "server/partition/leader_call.h"

namespace varve::server {
namespace {

// With the largest metadata, they still fit one batch.
constexpr int kOffsetsPerCall = 200;
constexpr size_t kRestoredOffsetBytes = 128;
constexpr Nanos kCoordinatorPatience = 30 * kSecond;

bool IsKeyForTopic(std::string_view key, TopicId topic) {
  const absl::StatusOr<GroupKey> entity = DecodeGroupKey(key);
  return entity.ok() && (entity->type == GroupEntity::kGroup ||
                         entity->type == GroupEntity::kMember || entity->partition.topic == topic);
}

// The offsets of a transaction count if the point has its commit.
void ApplyPending(const PendingOffset& pending, const PendingMarkers& markers,
                  TopicPartition partition, Group* group) {
  for (const PendingOffset& earlier : pending.earlier)
    ApplyPending(earlier, markers, partition, group);
  const auto marker = markers.find(pending.transaction.pair);
  if (marker != markers.end() && marker->second.outcome == TransactionOutcome::kCommitted)
    group->offsets[partition] = pending.offset;
}

void AddRestoredGroup(const std::string& name, const Group& group, const PendingMarkers& markers,
                      std::vector<stored::RestoredGroup>* out) {
  Group decided;
  decided.offsets = group.offsets;
  for (const auto& [partition, pending] : group.pending)
    ApplyPending(pending, markers, partition, &decided);
  // A share group restarts at its start offsets, and gets the records above them again.
  for (const auto& [partition, window] : group.windows) {
    decided.offsets[partition].offset = window.progress.start;
    decided.offsets[partition].leader_epoch = static_cast<uint32_t>(window.written_in.value());
  }
  if (decided.offsets.empty()) return;
  stored::RestoredGroup& restored = out->emplace_back();
  restored.set_name(name);
  restored.set_expires(group.idle_since.has_value());
  restored.set_share(group.type == GroupType::kShare);
  for (const auto& [partition, committed] : decided.offsets) {
    stored::RestoredGroup::Partition& offset = *restored.add_offsets();
    offset.set_partition(partition.partition.value());
    offset.set_offset(committed.offset.value());
    offset.set_leader_epoch(committed.leader_epoch);
    offset.set_metadata(committed.metadata);
  }
}

// The subscribers of the point count too, because librdkafka leaves a deleted topic out of its
// subscription. After a lost extent, a record may lack its group.
absl::Status FindOffsets(const KeyedValues& values, const TopicEntry& topic,
                         const PendingMarkers& markers, bool accepts_loss,
                         std::vector<stored::RestoredGroup>* out) {
  GroupCore core(0);
  for (const auto& [key, value] : values)
    if (absl::Status loaded = core.Load(key, value); !loaded.ok() && !accepts_loss) return loaded;
  std::vector<OffsetToCommit> starts(topic.partitions.size());
  for (uint32_t i = 0; i < starts.size(); ++i) starts[i].partition = {topic.id, PartitionId(i)};
  core.StartSubscribers({}, topic.name, starts);
  for (const auto& [name, group] : core.groups()) AddRestoredGroup(name, group, markers, out);
  return absl::OkStatus();
}

// A reset policy would otherwise decide about an offset outside the restored log.
void ClampOffsets(const std::vector<TopicOffsets::Bounds>& bounds, stored::RestoredGroup* group) {
  for (stored::RestoredGroup::Partition& offset : *group->mutable_offsets()) {
    if (offset.partition() >= bounds.size()) continue;
    const TopicOffsets::Bounds& within = bounds[offset.partition()];
    Offset clamped = std::max(Offset(offset.offset()), within.start);
    if (clamped >= within.end) clamped = within.end + within.gap;
    // A share group's epoch still says which of the records before the offset it has seen.
    if (clamped != Offset(offset.offset()) && !group->share()) offset.clear_leader_epoch();
    offset.set_offset(clamped.value());
  }
}

absl::StatusOr<stored::BackupAnswer> ApplyOffsets(const stored::BackupCall& call, GroupCore& core,
                                                  const GroupTimes& times) {
  TopicId topic;
  topic.Read(call.topic_id());
  stored::BackupAnswer answer;
  for (const stored::RestoredGroup& group : call.groups()) {
    std::vector<OffsetToCommit> offsets;
    for (const stored::RestoredGroup::Partition& offset : group.offsets())
      offsets.push_back({{topic, PartitionId(offset.partition())},
                         Offset(offset.offset()),
                         offset.metadata(),
                         offset.leader_epoch()});
    if (!group.name().empty()) {
      absl::Status stored =
          core.RestoreOffsets(times, group.name(), group.expires(), offsets, group.share());
      if (ReasonOf(stored) == Reason::INCONSISTENT_GROUP_PROTOCOL)
        answer.add_warnings(StrCat(MessageOf(stored), ", so it did not get its former offsets; ",
                                   "set them with 'varve group reset'"));
      else if (!stored.ok())
        return stored;
      continue;
    }
    const size_t started = core.StartSubscribers(times, call.new_name(), offsets);
    if (!offsets.empty() && offsets.front().partition.partition == PartitionId(0))
      answer.set_groups(started);
  }
  return answer;
}

}  // namespace

void StoreRestoredOffsets(PartitionHost& host, const stored::BackupCall& call,
                          Reply<stored::BackupAnswer> reply) {
  const GroupId group(call.group_id());
  if (group < kFirstGroupsPartition || group >= kFirstGroupsPartition + kGroupsPartitions)
    return reply(
        MakeError(Reason::INVALID_REQUEST, "group ", group, " is no partition of ", kGroupsTopic));
  host.With(group,
            [&host, group, call, reply = std::move(reply)](Partition* /*partition*/) mutable {
              auto* coordinator = static_cast<GroupCoordinator*>(host.FindCoordinator(group));
              if (coordinator == nullptr) return reply(host.WhyMissing(group));
              coordinator->Ask<stored::BackupAnswer>(
                  call.ByteSizeLong() + kOffsetsPerCall * kRestoredOffsetBytes,
                  [call](GroupCore& core, const GroupTimes& times) {
                    return ApplyOffsets(call, core, times);
                  },
                  std::move(reply));
            });
}

AsyncStatus TopicOffsets::Read(const Source& from) {
  PartitionJobs jobs(parts_.home, PartitionNames(from.point));
  for (uint32_t i = 0; i < kGroupsPartitions; ++i)
    if (const stored::LogImage* image = FindImage(from.point, kFirstGroupsPartition + i))
      jobs.Add(kFirstGroupsPartition + i,
               [this, &from, image] { return ReadPartition(from, *image); });
  co_return co_await jobs.Run();
}

AsyncStatus TopicOffsets::ReadPartition(const Source& from, const stored::LogImage& image) {
  const GroupId group(image.cut().group_id());
  const LossReport lost =
      AboutPartition(from.report, StrCat(kGroupsTopic, "/", group - kFirstGroupsPartition));
  ImageReader reader(from.store, NameOf(from.point).generation, image);
  if (lost)
    reader.SkipDamage([&lost](const stored::LogExtent* /*extent*/, const absl::Status& why) {
      lost(StrCat("committed offsets may be missing or outdated (", MessageOf(why), ")"));
    });
  KeyedValues values;
  const auto keeps = [id = from.topic.id](std::string_view key) { return IsKeyForTopic(key, id); };
  const auto apply = [&](const std::vector<Entry>& entries) {
    return ApplyKeyedEntries(entries, &values, keeps);
  };
  VARVE_CO_RETURN_IF_ERROR(co_await reader.ReadEach(apply));
  co_return FindOffsets(values, from.topic, from.markers, lost != nullptr, &found_[group]);
}

void TopicOffsets::AddCalls(const TopicEntry& topic, GroupId coordinator,
                            const stored::RestoredGroup& group) {
  stored::RestoredGroup* part = nullptr;
  for (const stored::RestoredGroup::Partition& offset : group.offsets()) {
    if (calls_.empty() || GroupId(calls_.back().group_id()) != coordinator ||
        offsets_in_last_call_ == kOffsetsPerCall) {
      stored::BackupCall& call = calls_.emplace_back();
      call.set_kind(stored::BackupCall::KIND_RESTORE_OFFSETS);
      call.set_group_id(coordinator.value());
      call.set_topic_id(StoredId(topic.id));
      call.set_new_name(topic.name);
      offsets_in_last_call_ = 0;
      part = nullptr;
    }
    if (part == nullptr) {
      part = calls_.back().add_groups();
      part->set_name(group.name());
      part->set_expires(group.expires());
      part->set_share(group.share());
    }
    *part->add_offsets() = offset;
    ++offsets_in_last_call_;
  }
}

AsyncStatus TopicOffsets::Commit(const TopicEntry& topic, const std::vector<Bounds>& bounds) {
  stored::RestoredGroup subscribers;
  for (uint32_t i = 0; i < bounds.size(); ++i) {
    stored::RestoredGroup::Partition& offset = *subscribers.add_offsets();
    offset.set_partition(i);
    offset.set_offset(bounds[i].start.value());
  }
  for (uint32_t i = 0; i < kGroupsPartitions; ++i) {
    const GroupId coordinator = kFirstGroupsPartition + i;
    for (stored::RestoredGroup& group : found_[coordinator]) {
      ClampOffsets(bounds, &group);
      AddCalls(topic, coordinator, group);
      ++groups_;
    }
    AddCalls(topic, coordinator, subscribers);
  }
  if (parts_.catalogue.Find(kGroupsTopic) == nullptr) {
    if (groups_ == 0) co_return absl::OkStatus();
    const auto open = [](Controller& controller, auto done) {
      controller.OpenInternalTopic(InternalTopicNamed(kGroupsTopic), done);
    };
    VARVE_CO_RETURN_IF_ERROR(
        (co_await CallController<absl::StatusOr<TopicRef>>(parts_, open)).status());
  }
  for (; !calls_.empty(); calls_.pop_front())
    VARVE_CO_RETURN_IF_ERROR(co_await Send(calls_.front()));
  co_return absl::OkStatus();
}

AsyncStatus TopicOffsets::Send(const stored::BackupCall& call) {
  const GroupId coordinator(call.group_id());
  // A call may be repeated after any error, because nobody commits offsets for the topic yet.
  LeaderCallOptions options{parts_.view,         parts_.clock,
                            parts_.home,         coordinator,
                            Repeat::kIdempotent, parts_.clock.Now() + kCoordinatorPatience};
  options.is_passing = [](const absl::Status& /*error*/) { return true; };
  const Lifetime lifetime;
  AsyncScope attempts;
  const auto send = [&](NodeId node, Reply<stored::BackupAnswer> reply) {
    attempts.Start(call_(node, call, kCoordinatorPatience / 4), std::move(reply));
  };
  const Future<absl::StatusOr<stored::BackupAnswer>> answered(parts_.home);
  CallLeader<stored::BackupAnswer>(lifetime, std::move(options), send, answered.Setter());
  const absl::StatusOr<stored::BackupAnswer> answer = co_await answered;
  if (!answer.ok())
    co_return WithAdvice(MakeError(Reason::INVALID_REQUEST, "the topic was not restored, because ",
                                   kGroupsTopic, "/", coordinator - kFirstGroupsPartition,
                                   " does not take its offsets: ", MessageOf(answer.status())),
                         "Run 'varve doctor', or restore the topic with --no-offsets.");
  groups_ += answer->groups();
  skipped_.insert(answer->warnings().begin(), answer->warnings().end());
  co_return absl::OkStatus();
}

}  // namespace varve::server
