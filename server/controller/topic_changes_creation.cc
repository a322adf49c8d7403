// TopicChanges: new topics and new partitions.
#include <algorithm>
#include <tuple>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_defaults.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/cluster_load.h"
#include "server/controller/replica_mover.h"
#include "server/controller/topic_changes.h"

namespace varve::server {
namespace {

constexpr EventKind kTopicCreated{"topic_created", EventLevel::kInfo, "a topic was created"};

TopicId RandomTopicId(Random& random) {
  TopicId id;
  do {
    for (uint8_t& byte : id.bytes) byte = static_cast<uint8_t>(random.Next());
  } while (id.empty());
  return id;
}

}  // namespace

uint64_t TopicChanges::PartitionsInAll() const {
  uint64_t partitions = parts_.catalogue.partition_count();
  for (const auto& [name, count] : creating_) partitions += count;
  return partitions;
}

absl::StatusOr<TopicEntry> TopicChanges::CheckCreate(ControllerCall* call,
                                                     TopicConfig config) const {
  v1::CreateTopicRequest* request = call->mutable_create_topic();
  const std::vector<std::vector<NodeId>> assignments = AssignmentsOf(*call);
  VARVE_RETURN_IF_ERROR(CheckTopicName(request->name()));
  if (parts_.catalogue.Find(request->name()))
    return MakeError(Reason::TOPIC_EXISTS, "topic \"", request->name(), "\" exists already");
  // Nobody is told of a topic that may never come.
  if (creating_.contains(request->name()))
    return MarkedBusy(
        MakeError(Reason::OVERLOADED, "topic \"", request->name(), "\" is being created"));
  std::string colliding;
  if (const TopicRef other = parts_.catalogue.FindColliding(request->name()))
    colliding = other->name;
  for (const auto& [name, count] : creating_) {
    if (FoldedTopicName(name) == FoldedTopicName(request->name())) colliding = name;
  }
  if (!colliding.empty())
    return MakeError(Reason::INVALID_TOPIC_NAME, "topic \"", request->name(), "\" differs from \"",
                     colliding, "\" only in '.' and '_', which metrics cannot tell apart");
  if (!assignments.empty()) {
    request->set_partitions(static_cast<uint32_t>(assignments.size()));
    request->set_replication_factor(static_cast<uint32_t>(assignments.front().size()));
  }
  if (request->partitions() == 0) request->set_partitions(1);
  const size_t brokers = brokers_.BrokersForReplicas(SIZE_MAX).size();
  TopicEntry topic;
  // Many tools must name a number, and one above the number of brokers is refused. A topic that
  // asks for every broker of a small cluster has therefore not chosen less than the default.
  const uint32_t named = request->replication_factor();
  const bool chosen = named != 0 && (named < brokers || named >= kMaxDefaultReplicas);
  ChooseReplication(chosen ? named : kMaxDefaultReplicas, &topic);
  if (request->replication_factor() == 0) {
    request->set_replication_factor(brokers_.InitialReplication());
    if (request->replication_factor() < brokers_.DefaultReplication())
      topic.promised_replication_factor = brokers_.DefaultReplication();
  }
  if (request->partitions() > limits::kMaxPartitionsPerTopic)
    return MakeError(Reason::INVALID_PARTITIONS, request->partitions(),
                     " partitions are more than ", limits::kMaxPartitionsPerTopic);
  if (PartitionsInAll() + request->partitions() > limits::kMaxPartitionsPerBroker)
    return MakeError(Reason::OVERLOADED, "the cluster would have more than ",
                     limits::kMaxPartitionsPerBroker, " partitions");
  if (parts_.catalogue.size() + creating_.size() >= limits::kMaxTopics)
    return MakeError(Reason::OVERLOADED, "the cluster has ", limits::kMaxTopics, " topics already");
  if (request->replication_factor() > brokers)
    return MakeError(Reason::INVALID_REPLICATION, "replication factor ",
                     request->replication_factor(), " needs as many brokers, and the cluster has ",
                     brokers);
  VARVE_RETURN_IF_ERROR(CheckAssignments(assignments, request->replication_factor()));
  VARVE_RETURN_IF_ERROR(ApplySettings(*call, &config));
  topic.name = request->name();
  topic.replication_factor = request->replication_factor();
  topic.config = WithDefaults(config, parts_.catalogue.topic_defaults());
  VARVE_RETURN_IF_ERROR(CheckTiering({}, topic.config));
  VARVE_RETURN_IF_ERROR(CheckSettings(topic.config));
  return topic;
}

std::vector<BrokerInfo> TopicChanges::BrokersByLoad(const TopicEntry& topic) {
  const bool nothing_in_flight =
      creating_.size() == creating_.count(topic.name) && altering_.empty();
  std::erase_if(proposed_loads_, [&](const auto& each) {
    return nothing_in_flight || parts_.catalogue.HasGroup(each.first);
  });
  std::map<NodeId, NodeLoad> loads = parts_.catalogue.Loads();
  for (const auto& [group, proposed] : proposed_loads_) {
    for (const auto& [node, load] : proposed) {
      loads[node].replicas += load.replicas;
      loads[node].preferred += load.preferred;
    }
  }
  std::vector<NodeId> nodes = brokers_.BrokersForReplicas(topic.replication_factor);
  // Among equal brokers, each topic begins at another one.
  const uint64_t turn =
      (topic.partitions.empty() ? writer_.next_group() : topic.partitions.front().group).value();
  std::rotate(nodes.begin(), nodes.begin() + static_cast<ptrdiff_t>(turn % nodes.size()),
              nodes.end());
  std::stable_sort(nodes.begin(), nodes.end(), [&](NodeId a, NodeId b) {
    return std::tie(loads[a].replicas, loads[a].preferred) <
           std::tie(loads[b].replicas, loads[b].preferred);
  });
  std::vector<BrokerInfo> brokers(nodes.size());
  for (size_t i = 0; i < nodes.size(); ++i) {
    brokers[i].node = nodes[i];
    const auto at = parts_.fold.brokers().find(nodes[i]);
    if (at != parts_.fold.brokers().end()) brokers[i].rack = at->second.info.rack;
  }
  return brokers;
}

void TopicChanges::AddNewPartitions(size_t count,
                                    const std::vector<std::vector<NodeId>>& assignments,
                                    WallTime now, TopicEntry* topic,
                                    std::vector<EntityChange>* changes) {
  const size_t old = topic->partitions.size();
  TopicSpread spread(BrokersByLoad(*topic),
                     parts_.load.LookAtDisks(parts_.mover.control().max_disk_use),
                     topic->partitions);
  std::map<NodeId, NodeLoad> added;
  const InternalTopic* internal =
      IsInternalTopic(topic->name) ? &InternalTopicNamed(topic->name) : nullptr;
  for (size_t i = old; i < count; ++i) {
    PartitionPlacement placement;
    placement.group = internal != nullptr ? internal->first + i : writer_.TakeGroups(1);
    for (const NodeId node :
         assignments.empty() ? spread.Next(topic->replication_factor) : assignments[i - old]) {
      placement.replicas.push_back({{node, brokers_.EpochOf(node)}, brokers_.EpochOf(node)});
      placement.last_epoch = std::max(placement.last_epoch, brokers_.EpochOf(node));
      ++added[node].replicas;
    }
    ++added[placement.replicas.front().replica.node].preferred;
    placement.pinned = !assignments.empty();
    placement.recovery_term = deleted_.FirstTermFor(topic->name);
    placement.created = now;
    placement.founders = placement.goal();
    topic->partitions.push_back(placement);
    changes->push_back(
        PartitionChange(topic->id, PartitionId(static_cast<uint32_t>(i)), placement));
  }
  if (internal == nullptr) proposed_loads_[topic->partitions[old].group] = std::move(added);
  changes->push_back(writer_.ClusterChange());
}

void TopicChanges::CreateTopic(ControllerCall call,
                               std::shared_ptr<const varve::state::v1::TopicMirror> mirror,
                               TopicDone done) {
  if (absl::Status status = parts_.log.CheckDeciding(); !status.ok())
    return done(std::move(status));
  absl::StatusOr<TopicEntry> topic = CheckCreate(&call, InitialConfigOf(call));
  if (!topic.ok()) return done(topic.status());
  const v1::CreateTopicRequest& request = call.create_topic();
  if (request.validate_only()) {
    topic->partitions.resize(request.partitions());
    return done(std::make_shared<const TopicEntry>(*std::move(topic)));
  }
  topic->mirror = std::move(mirror);
  ProposeTopic(*std::move(topic), request.partitions(), AssignmentsOf(call), std::move(done));
}

void TopicChanges::ProposeTopic(TopicEntry topic, uint32_t partitions,
                                const std::vector<std::vector<NodeId>>& assignments,
                                TopicDone done) {
  topic.id = RandomTopicId(parts_.random);
  topic.created = parts_.clock.Wall();
  std::vector<EntityChange> changes;
  AddNewPartitions(partitions, assignments, topic.created, &topic, &changes);
  changes.insert(changes.begin(), TopicChange(topic));
  const char* reason = topic.mirror != nullptr ? "a mirror copies it" : "a client asked for it";
  if (IsInternalTopic(topic.name)) reason = "the cluster needs it for the first time";
  ProposeCreation(topic, reason, changes, std::move(done));
}

void TopicChanges::ProposeCreation(const TopicEntry& topic, const char* reason,
                                   const std::vector<EntityChange>& changes, TopicDone done) {
  creating_.emplace(topic.name, static_cast<uint32_t>(topic.partitions.size()));
  creates_.emplace(topic.id, std::move(done));
  auto finish = lifetime_.Guard([this, id = topic.id, name = topic.name](absl::Status status) {
    if (status.ok()) return;  // OnPlaced answers.
    auto node = creates_.extract(id);
    creating_.erase(name);
    if (!node.empty()) node.mapped()(std::move(status));
  });
  Event event(kTopicCreated, reason);
  event.Topic(topic.name)
      .Detail("partitions", topic.partitions.size())
      .Detail("replicas", topic.replication_factor);
  writer_.Propose(changes, writer_.Announcing(std::move(event), std::move(finish)));
}

void TopicChanges::OnPlaced(const TopicRef& topic, const absl::Status& status) {
  auto node = creates_.extract(topic->id);
  if (node.empty()) return;
  creating_.erase(topic->name);
  if (status.ok())
    return AnswerWhenLed(topic, parts_.fold.position().applied, 0, kLedAttempts,
                         std::move(node.mapped()));
  // The decision stands: the topic is there at the next start, whatever became of its logs.
  node.mapped()(MakeError(Reason::OUTCOME_UNKNOWN, "the creation of topic \"", topic->name,
                          "\" was committed, but not carried out: ", MessageOf(status)));
}

void TopicChanges::OpenInternalTopic(const InternalTopic& internal, TopicDone done) {
  if (absl::Status status = parts_.log.CheckDeciding(); !status.ok())
    return done(std::move(status));
  if (TopicRef topic = parts_.catalogue.Find(internal.name)) return done(std::move(topic));
  std::vector<TopicDone>& opening = opening_[internal.name];
  opening.push_back(std::move(done));
  if (opening.size() > 1) return;
  TopicEntry created;
  created.name = std::string(internal.name);
  created.replication_factor = brokers_.InitialReplication();
  created.config = InternalConfig();
  // Message bodies pass through these logs.
  if (internal.name == kQueuesTopic) created.config.segment_bytes = 32 * limits::kMiB;
  ProposeTopic(std::move(created), internal.partitions, {},
               [this, name = internal.name](const absl::StatusOr<TopicRef>& topic) {
                 for (TopicDone& waiting : std::exchange(opening_[name], {})) waiting(topic);
               });
}

absl::Status TopicChanges::CheckNewTopic(const TopicEntry& topic) const {
  VARVE_RETURN_IF_ERROR(parts_.log.CheckDeciding());
  ControllerCall call;
  call.mutable_create_topic()->set_name(topic.name);
  call.mutable_create_topic()->set_partitions(static_cast<uint32_t>(topic.partitions.size()));
  return CheckCreate(&call, KeepingValues(topic.config, parts_.catalogue.topic_defaults()))
      .status();
}

void TopicChanges::ReserveGroups(const TopicEntry& topic, Reply<GroupId> reply) {
  if (absl::Status status = CheckNewTopic(topic); !status.ok()) return reply(std::move(status));
  const GroupId first = writer_.TakeGroups(topic.partitions.size());
  writer_.ProposeAndFold({writer_.ClusterChange()},
                         [first, reply = std::move(reply)](absl::Status status) mutable {
                           if (!status.ok()) return reply(std::move(status));
                           reply(first);
                         });
}

void TopicChanges::AdoptTopic(const TopicEntry& topic, TopicDone done) {
  if (absl::Status status = CheckNewTopic(topic); !status.ok()) return done(std::move(status));
  // Today's defaults may be what deleted the records that are being restored.
  TopicEntry adopted = topic;
  adopted.config = KeepingValues(topic.config, parts_.catalogue.topic_defaults());
  adopted.mirror = nullptr;  // A topic that is restored alone belongs to no mirror.
  std::vector<EntityChange> changes = {TopicChange(adopted)};
  for (uint32_t i = 0; i < topic.partitions.size(); ++i)
    changes.push_back(PartitionChange(topic.id, PartitionId(i), topic.partitions[i]));
  ProposeCreation(topic, "it was restored from a backup", changes, std::move(done));
}

}  // namespace varve::server
