#include "server/object_storage/backup/restore/topic_offsets.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "server/controller/controller.h"
#include "server/controller/entity_key.h"
#include "server/coordinator/group_coordinator.h"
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

void TopicOffsets::Read(ObjectStore& store, const Manifest& point, const TopicEntry& topic,
                        const PendingMarkers& markers, const LossReport& report,
                        ObjectStore::Done done) {
  PartitionJobs& jobs = jobs_.emplace(parts_.home, PartitionNames(point));
  const auto shared = std::make_shared<const TopicEntry>(topic);
  for (uint32_t i = 0; i < kGroupsPartitions; ++i) {
    const GroupId group = kFirstGroupsPartition + i;
    const stored::LogImage* image = FindImage(point, group);
    if (image == nullptr) continue;
    const LossReport lost = AboutPartition(report, StrCat(kGroupsTopic, "/", i));
    jobs.Add(
        group,
        [this, &store, &point, &markers, lost, shared, group,
         image](ObjectStore::Done end) -> std::shared_ptr<void> {
          const auto reader =
              std::make_shared<ImageReader>(store, parts_.home, NameOf(point).generation, *image);
          const auto values = std::make_shared<KeyedValues>();
          if (lost)
            reader->SkipDamage([lost](const stored::LogExtent* /*extent*/,
                                      const absl::Status& why) {
              lost(StrCat("committed offsets may be missing or outdated (", MessageOf(why), ")"));
            });
          const auto keeps = [id = shared->id](std::string_view key) {
            return IsKeyForTopic(key, id);
          };
          reader->ReadEach(
              [values, keeps](const std::vector<Entry>& entries) {
                return ApplyKeyedEntries(entries, values.get(), keeps);
              },
              [this, values, shared, &markers, lost, group,
               end = std::move(end)](const absl::Status& status) mutable {
                end(status.ok()
                        ? FindOffsets(*values, *shared, markers, lost != nullptr, &found_[group])
                        : status);
              });
          return reader;
        });
  }
  jobs.Run(std::move(done));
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

void TopicOffsets::Commit(const TopicEntry& topic, const std::vector<Bounds>& bounds,
                          ObjectStore::Done done) {
  done_ = std::move(done);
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
  if (parts_.catalogue.Find(kGroupsTopic) != nullptr) return SendNext();
  groups_ == 0 ? done_(absl::OkStatus()) : OpenCoordinators();
}

void TopicOffsets::OpenCoordinators() {
  Controller::TopicDone next =
      lifetime_.GuardOn(parts_.home, [this](const absl::StatusOr<TopicRef>& opened) {
        opened.ok() ? SendNext() : done_(opened.status());
      });
  parts_.host.ShardOf(kMetadataGroup)
      .Post([find = parts_.controller, next = std::move(next)]() mutable {
        Controller* controller = find();
        if (controller == nullptr) return next(BrokerStopping());
        controller->OpenInternalTopic(InternalTopicNamed(kGroupsTopic), std::move(next));
      });
}

void TopicOffsets::SendNext() {
  if (calls_.empty()) return done_(absl::OkStatus());
  // A call may be repeated after any error, because nobody commits offsets for the topic yet.
  LeaderCallOptions options{parts_.view,         parts_.clock,
                            parts_.home,         GroupId(calls_.front().group_id()),
                            Repeat::kIdempotent, parts_.clock.Now() + kCoordinatorPatience};
  options.is_passing = [](const absl::Status& /*error*/) { return true; };
  CallLeader<stored::BackupAnswer>(
      lifetime_, std::move(options),
      [this](NodeId node, Reply<stored::BackupAnswer> reply) {
        call_(node, calls_.front(), kCoordinatorPatience / 4, std::move(reply));
      },
      [this](const absl::StatusOr<stored::BackupAnswer>& answer) { OnAnswer(answer); });
}

void TopicOffsets::OnAnswer(const absl::StatusOr<stored::BackupAnswer>& answer) {
  if (answer.ok()) {
    groups_ += answer->groups();
    skipped_.insert(answer->warnings().begin(), answer->warnings().end());
    calls_.pop_front();
    return SendNext();
  }
  const absl::Status why =
      MakeError(Reason::INVALID_REQUEST, "the topic was not restored, because ", kGroupsTopic, "/",
                GroupId(calls_.front().group_id()) - kFirstGroupsPartition,
                " does not take its offsets: ", MessageOf(answer.status()));
  done_(WithAdvice(why, "Run 'varve doctor', or restore the topic with --no-offsets."));
}

}  // namespace varve::server
