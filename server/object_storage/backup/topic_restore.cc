#include "server/object_storage/backup/topic_restore.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/tier_settings.h"
#include "server/controller/controller.h"

namespace varve::server {
namespace {

// The generation is random, and no group id is used twice within it.
TopicId RestoredTopicId(TopicId id, const DirectoryId& generation, GroupId first) {
  for (size_t i = 0; i < id.bytes.size(); ++i)
    id.bytes[i] ^= generation.bytes[i] ^ static_cast<uint8_t>(first.value() >> (8 * (i % 8)));
  return id;
}

Term ControllerTerm(const ClusterView& view) {
  return view.LeaderOf(kMetadataGroup).value_or(ClusterView::Leader{}).term;
}

absl::Status NoController() { return MakeError(Reason::SHUTTING_DOWN, "the broker is stopping"); }

}  // namespace

TopicRestore::TopicRestore(const BackupParts& parts, Manifest point, std::string topic,
                           std::string new_name)
    : parts_(parts),
      point_(std::move(point)),
      source_(std::move(topic)),
      name_(std::move(new_name)),
      jobs_(parts.home, PartitionNames(point_)) {}

void TopicRestore::Run(Reply<stored::BackupAnswer> reply) {
  reply_ = std::move(reply);
  controller_term_ = ControllerTerm(parts_.view);
  ObjectStore& store = *parts_.options.store;
  const DirectoryId generation = NameOf(point_).generation;
  jobs_.AddRead(store, generation, *FindImage(point_, kMetadataGroup), &metadata_);
  for (uint32_t i = 0; i < kTransactionsPartitions; ++i)
    if (const auto* image = FindImage(point_, kFirstTransactionsPartition + i))
      jobs_.AddRead(store, generation, *image, &transactions_);
  jobs_.Run([this](absl::Status status) {
    if (status.ok()) status = FindTopic();
    status.ok() ? ReserveGroups() : Finish(status);
  });
}

absl::Status TopicRestore::FindTopic() {
  VARVE_ASSIGN_OR_RETURN(markers_, FindPendingMarkers(transactions_));
  VARVE_ASSIGN_OR_RETURN(const std::vector<TopicEntry> topics, ReadTopics(metadata_));
  const auto at = std::find_if(topics.begin(), topics.end(),
                               [this](const TopicEntry& topic) { return topic.name == source_; });
  if (at == topics.end())
    return MakeError(Reason::UNKNOWN_TOPIC, "restore point ",
                     FormatPointTime(WallTime(point_.time_ms())), " has no topic \"", source_,
                     "\"");
  topic_ = *at;
  topic_.name = name_;
  for (const PartitionPlacement& placement : topic_.partitions) {
    const stored::LogImage* image = FindImage(point_, placement.group);
    answer_.set_bytes(answer_.bytes() + (image != nullptr ? HistoryBytes(*image) : 0));
    for (const stored::StalePartition& stale : point_.stale())
      if (GroupId(stale.group_id()) == placement.group) *answer_.add_stale() = stale;
  }
  answer_.add_times_ms(point_.time_ms());
  answer_.add_complete(answer_.stale().empty());
  answer_.set_partitions(topic_.partitions.size());
  return absl::OkStatus();
}

void TopicRestore::ReserveGroups() {
  auto next = lifetime_.GuardOn(parts_.home,
                                [this](ReplicaId broker, const absl::StatusOr<GroupId>& first) {
                                  first.ok() ? Load(broker, *first) : Finish(first.status());
                                });
  parts_.host.With(kMetadataGroup, [find = parts_.controller, topic = topic_,
                                    next = std::move(next)](Partition* metadata) mutable {
    Controller* controller = find();
    if (metadata == nullptr || controller == nullptr)
      return next(ReplicaId{}, absl::StatusOr<GroupId>(NoController()));
    controller->ReserveGroups(
        topic, [broker = metadata->self(), next = std::move(next)](
                   absl::StatusOr<GroupId> first) mutable { next(broker, std::move(first)); });
  });
}

void TopicRestore::Load(ReplicaId broker, GroupId first) {
  const DirectoryId generation = NameOf(point_).generation;
  const LoaderParts loader{*parts_.options.store, generation,           parts_.directory,
                           parts_.home,           parts_.options.store, generation};
  PlaceRestoredTopic(broker, parts_.view.brokers().size(), &topic_);
  topic_.id = RestoredTopicId(topic_.id, generation, first);
  for (size_t i = 0; i < topic_.partitions.size(); ++i) {
    PartitionPlacement& placement = topic_.partitions[i];
    const GroupId source = std::exchange(placement.group, first + i);
    LogLoad load{placement.group, placement.founders.front(), FindImage(point_, source)};
    if (load.image == nullptr) continue;
    load.add_tail = [this](LogTail& tail, const StateItems& state) {
      EndTransactions(state, markers_, &tail);
      return absl::OkStatus();
    };
    created_.push_back(placement.group);
    jobs_.Add(source, LogLoader::AsJob(loader, std::move(load)));
  }
  jobs_.Run([this](const absl::Status& status) { status.ok() ? Create() : Finish(status); });
}

void TopicRestore::Create() {
  // Another controller's collector may have taken the copied segments for those of a deleted topic.
  if (TierSettingsOf(topic_.config).enabled && ControllerTerm(parts_.view) != controller_term_)
    return Finish(MakeError(Reason::NOT_LEADER, "the controller changed during the restore"));
  Controller::TopicDone next = lifetime_.GuardOn(
      parts_.home, [this](const absl::StatusOr<TopicRef>& topic) { Finish(topic.status()); });
  parts_.host.ShardOf(kMetadataGroup)
      .Post([find = parts_.controller, topic = topic_, next = std::move(next)]() mutable {
        Controller* controller = find();
        if (controller == nullptr) return next(NoController());
        controller->AdoptTopic(topic, std::move(next));
      });
}

// If the outcome is unknown, the topic may exist and own the logs.
void TopicRestore::Finish(const absl::Status& status) {
  if (status.ok()) return std::exchange(reply_, nullptr)(std::move(answer_));
  if (ReasonOf(status) != Reason::OUTCOME_UNKNOWN)
    for (const GroupId group : created_)
      parts_.host.Remove(group, ReplicaEpoch(UINT32_MAX), [](const absl::Status&) {});
  std::exchange(reply_, nullptr)(status);
}

}  // namespace varve::server
