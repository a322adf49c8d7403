// Controller: decisions about topics: create, alter, delete.
#include <algorithm>
#include <tuple>
#include <utility>
#include <variant>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "server/cluster/tier_settings.h"
#include "server/cluster/topic_defaults.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/controller.h"

namespace varve::server {
namespace {

TopicId RandomTopicId(Random& random) {
  TopicId id;
  do {
    for (uint8_t& byte : id.bytes) byte = static_cast<uint8_t>(random.Next());
  } while (id.empty());
  return id;
}

constexpr char kBusyDetail[] = "busy";

absl::Status MarkedBusy(absl::Status status) {
  SetErrorDetail(kBusyDetail, "topic", &status);
  return status;
}

// Empty for a request that alters no existing topic.
std::string_view AlteredTopicOf(const ForwardRequest& request) {
  if (const auto* alter = std::get_if<AlterTopicRequest>(&request)) return alter->name;
  if (const auto* add = std::get_if<AddPartitionsRequest>(&request)) return add->name;
  if (const auto* move = std::get_if<MovePartitionRequest>(&request)) return move->topic;
  return {};
}

// A compacted topic does not inherit tiering, so compaction would turn it off without being asked.
absl::Status CheckKeepsInheritedTiering(const TopicEntry& topic, const TopicConfig& config,
                                        const TopicConfig& defaults) {
  if (!TierSettingsOf(topic.config).enabled || !TierSettingsOf(defaults).enabled ||
      config.texts.contains("remote.storage.enable"))
    return absl::OkStatus();
  return MakeError(Reason::INVALID_CONFIG, "topic \"", topic.name,
                   "\" is tiered by the cluster's default, and a tiered topic cannot be compacted: "
                   "first set remote.storage.enable=false");
}

}  // namespace

bool IsTopicBusy(const absl::Status& status) { return !ErrorDetail(kBusyDetail, status).empty(); }

uint64_t Controller::PartitionsInAll() const {
  uint64_t partitions = catalogue_.partition_count();
  for (const auto& [name, count] : creating_) partitions += count;
  return partitions;
}

absl::StatusOr<TopicEntry> Controller::CheckCreate(CreateTopicRequest* request) const {
  VARVE_RETURN_IF_ERROR(CheckTopicName(request->name));
  if (catalogue_.Find(request->name))
    return MakeError(Reason::TOPIC_EXISTS, "topic \"", request->name, "\" exists already");
  // Nobody is told of a topic that may never come.
  if (creating_.contains(request->name))
    return MarkedBusy(
        MakeError(Reason::OVERLOADED, "topic \"", request->name, "\" is being created"));
  std::string colliding;
  if (const TopicRef other = catalogue_.FindColliding(request->name)) colliding = other->name;
  for (const auto& [name, count] : creating_) {
    if (FoldedTopicName(name) == FoldedTopicName(request->name)) colliding = name;
  }
  if (!colliding.empty())
    return MakeError(Reason::INVALID_TOPIC_NAME, "topic \"", request->name, "\" differs from \"",
                     colliding, "\" only in '.' and '_', which metrics cannot tell apart");
  if (!request->assignments.empty()) {
    request->partitions = static_cast<uint32_t>(request->assignments.size());
    request->replication_factor = static_cast<uint32_t>(request->assignments.front().size());
  }
  if (request->partitions == 0) request->partitions = 1;
  const size_t brokers = BrokersForReplicas(SIZE_MAX).size();
  TopicEntry topic;
  ChooseReplication(
      request->replication_factor != 0 ? request->replication_factor : kMaxDefaultReplicas, &topic);
  if (request->replication_factor == 0) {
    request->replication_factor = InitialReplication();
    if (request->replication_factor < DefaultReplication() &&
        catalogue_.feature_level() >= kKafkaFeatureLevel)
      topic.promised_replication_factor = DefaultReplication();
  }
  if (request->partitions > limits::kMaxPartitionsPerTopic)
    return MakeError(Reason::INVALID_PARTITIONS, request->partitions, " partitions are more than ",
                     limits::kMaxPartitionsPerTopic);
  if (PartitionsInAll() + request->partitions > limits::kMaxPartitionsPerBroker)
    return MakeError(Reason::OVERLOADED, "the cluster would have more than ",
                     limits::kMaxPartitionsPerBroker, " partitions");
  if (catalogue_.size() + creating_.size() >= limits::kMaxTopics)
    return MakeError(Reason::OVERLOADED, "the cluster has ", limits::kMaxTopics, " topics already");
  if (request->replication_factor > brokers)
    return MakeError(Reason::INVALID_REPLICATION, "replication factor ",
                     request->replication_factor, " needs as many brokers, and the cluster has ",
                     brokers);
  VARVE_RETURN_IF_ERROR(CheckAssignments(request->assignments, request->replication_factor));
  VARVE_RETURN_IF_ERROR(ApplySettings(*request, &request->config));
  topic.name = request->name;
  topic.replication_factor = request->replication_factor;
  topic.config = WithDefaults(request->config, catalogue_.topic_defaults());
  topic.mirror = request->mirror;
  VARVE_RETURN_IF_ERROR(CheckTiering({}, topic.config));
  VARVE_RETURN_IF_ERROR(CheckSettings(topic.config, topic.final_replication_factor()));
  return topic;
}

absl::Status Controller::CheckTiering(const TopicConfig& before, const TopicConfig& config) const {
  VARVE_RETURN_IF_ERROR(CheckTierSettings(before, config));
  if (!TierSettingsOf(config).enabled || TierSettingsOf(before).enabled) return absl::OkStatus();
  if (!host_.has_archive())
    return MakeError(Reason::INVALID_CONFIG,
                     "remote.storage.enable requires an object store: set object_store.url on "
                     "every broker");
  return absl::OkStatus();
}

absl::Status Controller::CheckSettings(const TopicConfig& config, uint32_t replicas) const {
  const LevelOfSettings required = RequiredFeatureLevel(config, replicas);
  return catalogue_.RequireFeatureLevel(required.level, required.setting);
}

std::vector<BrokerInfo> Controller::BrokersByLoad(const TopicEntry& topic) {
  const bool nothing_in_flight =
      creating_.size() == creating_.count(topic.name) && altering_.empty();
  std::erase_if(proposed_loads_, [&](const auto& each) {
    return nothing_in_flight || catalogue_.HasGroup(each.first);
  });
  std::map<NodeId, NodeLoad> loads = catalogue_.Loads();
  for (const auto& [group, proposed] : proposed_loads_) {
    for (const auto& [node, load] : proposed) {
      loads[node].replicas += load.replicas;
      loads[node].preferred += load.preferred;
    }
  }
  std::vector<NodeId> nodes = BrokersForReplicas(topic.replication_factor);
  // Among equal brokers, each topic begins at another one.
  const uint64_t turn =
      (topic.partitions.empty() ? next_group_ : topic.partitions.front().group).value();
  std::rotate(nodes.begin(), nodes.begin() + static_cast<ptrdiff_t>(turn % nodes.size()),
              nodes.end());
  std::stable_sort(nodes.begin(), nodes.end(), [&](NodeId a, NodeId b) {
    return std::tie(loads[a].replicas, loads[a].preferred) <
           std::tie(loads[b].replicas, loads[b].preferred);
  });
  std::vector<BrokerInfo> brokers(nodes.size());
  for (size_t i = 0; i < nodes.size(); ++i) {
    brokers[i].node = nodes[i];
    const auto at = fold_.brokers().find(nodes[i]);
    if (at != fold_.brokers().end()) brokers[i].rack = at->second.info.rack;
  }
  return brokers;
}

void Controller::AddNewPartitions(size_t count, const std::vector<std::vector<NodeId>>& assignments,
                                  WallTime now, TopicEntry* topic,
                                  std::vector<EntityChange>* changes) {
  const size_t old = topic->partitions.size();
  TopicSpread spread(BrokersByLoad(*topic), load_.LookAtDisks(mover_->control().max_disk_use),
                     topic->partitions);
  std::map<NodeId, NodeLoad> added;
  const InternalTopic* internal =
      IsInternalTopic(topic->name) ? &InternalTopicNamed(topic->name) : nullptr;
  for (size_t i = old; i < count; ++i) {
    PartitionPlacement placement;
    placement.group = internal != nullptr ? internal->first + i : next_group_;
    if (internal == nullptr) ++next_group_;
    for (const NodeId node :
         assignments.empty() ? spread.Next(topic->replication_factor) : assignments[i - old]) {
      placement.replicas.push_back({{node, EpochOf(node)}, EpochOf(node)});
      placement.last_epoch = std::max(placement.last_epoch, EpochOf(node));
      ++added[node].replicas;
    }
    ++added[placement.replicas.front().replica.node].preferred;
    if (catalogue_.feature_level() >= kPlacementFeatureLevel)
      placement.pinned = !assignments.empty();
    placement.created = now;
    placement.founders = placement.goal();
    topic->partitions.push_back(placement);
    changes->push_back(
        PartitionChange(topic->id, PartitionId(static_cast<uint32_t>(i)), placement));
  }
  if (internal == nullptr) proposed_loads_[topic->partitions[old].group] = std::move(added);
  changes->push_back(ClusterChange(next_group_));
}

void Controller::CreateTopic(CreateTopicRequest request, TopicDone done) {
  if (absl::Status status = CheckDeciding(); !status.ok()) return done(std::move(status));
  absl::StatusOr<TopicEntry> topic = CheckCreate(&request);
  if (!topic.ok()) return done(topic.status());
  if (request.validate_only) {
    topic->partitions.resize(request.partitions);
    topic->mirror = nullptr;
    return done(std::make_shared<const TopicEntry>(*std::move(topic)));
  }
  ProposeTopic(*std::move(topic), request.partitions, request.assignments, std::move(done));
}

void Controller::ProposeTopic(TopicEntry topic, uint32_t partitions,
                              const std::vector<std::vector<NodeId>>& assignments, TopicDone done) {
  topic.id = RandomTopicId(random_);
  topic.created = clock_.Wall();
  std::vector<EntityChange> changes;
  AddNewPartitions(partitions, assignments, topic.created, &topic, &changes);
  changes.insert(changes.begin(), TopicChange(topic));
  ProposeCreation(topic.id, topic.name, partitions, changes, std::move(done));
}

void Controller::ProposeCreation(TopicId id, const std::string& name, uint32_t partitions,
                                 const std::vector<EntityChange>& changes, TopicDone done) {
  creating_.emplace(name, partitions);
  creates_.emplace(id, std::move(done));
  Propose(changes, [self = self_, id, name](absl::Status status) {
    if (*self == nullptr || status.ok()) return;  // OK: the fold answers
    auto node = (*self)->creates_.extract(id);
    (*self)->creating_.erase(name);
    if (!node.empty()) node.mapped()(std::move(status));
  });
}

void Controller::OpenInternalTopic(const InternalTopic& internal, TopicDone done) {
  if (absl::Status status = CheckDeciding(); !status.ok()) return done(std::move(status));
  if (TopicRef topic = catalogue_.Find(internal.name)) return done(std::move(topic));
  if (absl::Status level = catalogue_.RequireFeatureLevel(internal.feature_level, internal.name);
      !level.ok())
    return done(std::move(level));
  std::vector<TopicDone>& opening = opening_[internal.name];
  opening.push_back(std::move(done));
  if (opening.size() > 1) return;
  TopicEntry created;
  created.name = std::string(internal.name);
  created.replication_factor = InitialReplication();
  created.config = InternalConfig();
  // Message bodies pass through these logs.
  if (internal.name == kQueuesTopic) created.config.segment_bytes = 32 * limits::kMiB;
  ProposeTopic(std::move(created), internal.partitions, {},
               [this, name = internal.name](const absl::StatusOr<TopicRef>& topic) {
                 for (TopicDone& waiting : std::exchange(opening_[name], {})) waiting(topic);
               });
}

absl::StatusOr<TopicRef> Controller::FindToChange(const std::string& name,
                                                  const std::optional<TopicId>& id) const {
  TopicRef topic = catalogue_.Find(name);
  if (!topic || deleting_.contains(topic->id) || (id && *id != topic->id))
    return MakeError(Reason::UNKNOWN_TOPIC, "topic \"", name, "\"",
                     topic ? " has another id, or is being deleted" : " does not exist");
  // The next change must begin from this one.
  if (altering_.contains(topic->id) || mover_->IsChanging(topic->id))
    return MarkedBusy(
        MakeError(Reason::OVERLOADED, "another change of topic \"", name, "\" is in progress"));
  return topic;
}

absl::Status Controller::CheckUserTopic(std::string_view name) const {
  VARVE_RETURN_IF_ERROR(CheckDeciding());
  return CheckNotInternal(name);
}

void Controller::AlterTopic(AlterTopicRequest request, TopicDone done) {
  if (auto status = CheckUserTopic(request.name); !status.ok()) return done(std::move(status));
  const auto topic = FindToChange(request.name, request.id);
  if (!topic.ok()) return done(topic.status());
  auto altered = std::make_shared<TopicEntry>(**topic);
  std::vector<EntityChange> changes;
  absl::Status status = ApplySettings(request, &altered->config);
  const TopicConfig defaults = catalogue_.topic_defaults();
  altered->config = WithDefaults(altered->config, defaults);
  if (status.ok()) status = CheckKeepsInheritedTiering(**topic, altered->config, defaults);
  if (status.ok()) status = CheckTiering((*topic)->config, altered->config);
  if (status.ok() && request.replication_factor != 0) {
    ChooseReplication(request.replication_factor, altered.get());
    status = ChangeReplication(request.replication_factor, altered.get(), &changes);
  }
  if (status.ok()) status = CheckSettings(altered->config, altered->final_replication_factor());
  if (!status.ok()) return done(std::move(status));
  const bool same = altered->config == (*topic)->config && changes.empty() &&
                    altered->promised_replication_factor == (*topic)->promised_replication_factor &&
                    altered->wanted_replication_factor == (*topic)->wanted_replication_factor;
  if (request.validate_only || same) return done(TopicRef(altered));
  changes.insert(changes.begin(), TopicChange(*altered));
  ProposeAlteration(altered->id, std::move(changes), std::move(done));
}

// The answer is the topic as it is then.
void Controller::ProposeAlteration(TopicId id, std::vector<EntityChange> changes, TopicDone done) {
  altering_.insert(id);
  ProposeAndFold(std::move(changes), [self = self_, id,
                                      done = std::move(done)](absl::Status status) mutable {
    if (*self != nullptr) (*self)->altering_.erase(id);
    if (!status.ok()) return done(std::move(status));
    if (*self == nullptr)
      return done(MakeError(Reason::OUTCOME_UNKNOWN, "the broker stopped meanwhile"));
    const TopicRef topic = (*self)->catalogue_.FindById(id);
    if (!topic) return done(MakeError(Reason::UNKNOWN_TOPIC, "the topic was deleted meanwhile"));
    (*self)->PlaceTopic(topic, [self, topic, done = std::move(done)](absl::Status placed) mutable {
      if (!placed.ok() || *self == nullptr)
        return done(MakeError(Reason::OUTCOME_UNKNOWN, "the change of topic \"", topic->name,
                              "\" was committed, but not carried out: ", MessageOf(placed)));
      (*self)->AnswerWhenLed(topic, (*self)->fold_.position().applied, 0, kLedAttempts,
                             std::move(done));
    });
  });
}

void Controller::AddPartitions(AddPartitionsRequest request, TopicDone done) {
  if (auto status = CheckUserTopic(request.name); !status.ok()) return done(std::move(status));
  const auto found = FindToChange(request.name, request.id);
  if (!found.ok()) return done(found.status());
  if ((*found)->mirrored && !request.by_mirror) return done(MirroredTopicError(**found));
  auto topic = std::make_shared<TopicEntry>(**found);
  const size_t now = topic->partitions.size();
  if (request.partitions <= now)
    return done(MakeError(Reason::INVALID_PARTITIONS, "topic \"", request.name, "\" has ", now,
                          " partitions already; the number cannot be lowered"));
  if (request.partitions > limits::kMaxPartitionsPerTopic)
    return done(MakeError(Reason::INVALID_PARTITIONS, request.partitions,
                          " partitions are more than ", limits::kMaxPartitionsPerTopic));
  if (PartitionsInAll() + request.partitions - now > limits::kMaxPartitionsPerBroker)
    return done(MakeError(Reason::OVERLOADED, "the cluster would have more than ",
                          limits::kMaxPartitionsPerBroker, " partitions"));
  if (!request.assignments.empty() && request.assignments.size() != request.partitions - now)
    return done(MakeError(Reason::INVALID_REPLICATION, "the request adds ",
                          request.partitions - now, " partitions and assigns replicas to ",
                          request.assignments.size()));
  if (absl::Status status = CheckAssignments(request.assignments, topic->replication_factor);
      !status.ok())
    return done(std::move(status));
  if (request.validate_only) {
    topic->partitions.resize(request.partitions);
    return done(TopicRef(std::move(topic)));
  }
  std::vector<EntityChange> changes;
  AddNewPartitions(request.partitions, request.assignments, clock_.Wall(), topic.get(), &changes);
  changes.insert(changes.begin(), TopicChange(*topic));
  ProposeAlteration(topic->id, std::move(changes), std::move(done));
}

void Controller::DeleteTopic(DeleteTopicRequest request, Done done) {
  if (auto status = CheckUserTopic(request.name); !status.ok()) return done(std::move(status));
  const TopicRef topic = catalogue_.Find(request.name);
  if (!topic || (request.id && *request.id != topic->id))
    return done(MakeError(Reason::UNKNOWN_TOPIC, "topic \"", request.name, "\"",
                          topic ? " has another id" : " does not exist"));
  // What is under way may place replicas of which this decision knows nothing.
  if (altering_.contains(topic->id) || mover_->IsChanging(topic->id))
    return RetrySoon(&Controller::DeleteTopic, std::move(request), std::move(done));
  deleting_.insert(topic->id);
  std::vector<EntityChange> changes;
  const WallTime now = clock_.Wall();
  changes.push_back({TopicKey(std::string(kNamespace), topic->id), std::nullopt});
  for (size_t i = 0; i < topic->partitions.size(); ++i) {
    const PartitionPlacement& placement = topic->partitions[i];
    const PartitionId number(static_cast<uint32_t>(i));
    changes.push_back({PartitionKey(std::string(kNamespace), topic->id, number), std::nullopt});
    std::vector<ReplicaId> removed = placement.goal();
    for (const PlacedReplica& placed : placement.leaving) removed.push_back(placed.replica);
    const auto earlier = fold_.removed_groups().find(placement.group);
    if (earlier != fold_.removed_groups().end())
      removed.insert(removed.end(), earlier->second.begin(), earlier->second.end());
    changes.push_back(RemovedGroupChange(placement.group, removed, now));
  }
  Propose(std::move(changes),
          [self = self_, id = topic->id, done = std::move(done)](absl::Status status) mutable {
            if (*self != nullptr && InfoOf(ReasonOf(status)).outcome == Outcome::NOT_APPLIED &&
                !status.ok())
              (*self)->deleting_.erase(id);
            if (!status.ok()) return done(std::move(status));
            // Decided, but this fold applies no more: nobody would answer.
            if (*self == nullptr || (*self)->stopped_)
              return done(MakeError(Reason::OUTCOME_UNKNOWN,
                                    "the broker stopped before the deletion was carried out"));
            (*self)->deletes_.emplace(id, std::move(done));
            (*self)->ResolveDeletes();
          });
}

void Controller::Execute(ForwardRequest request, TopicDone done) {
  if (IsBeingMoved(AlteredTopicOf(request)) || WaitsForTopicDefaults(request) ||
      WaitsForLoads(request))
    return RetrySoon(&Controller::Execute, std::move(request), std::move(done));
  if (auto* create = std::get_if<CreateTopicRequest>(&request))
    return CreateTopic(std::move(*create), std::move(done));
  if (auto* alter = std::get_if<AlterTopicRequest>(&request))
    return AlterTopic(std::move(*alter), std::move(done));
  if (auto* add = std::get_if<AddPartitionsRequest>(&request))
    return AddPartitions(std::move(*add), std::move(done));
  if (auto* ensure = std::get_if<EnsureTopicRequest>(&request)) {
    for (const InternalTopic& internal : kInternalTopics)
      if (internal.name == ensure->name) return OpenInternalTopic(internal, std::move(done));
    if (TopicRef topic = catalogue_.Find(ensure->name)) return done(std::move(topic));
    CreateTopicRequest create;
    create.name = std::move(ensure->name);
    create.partitions = ensure->partitions;
    return CreateTopic(std::move(create), std::move(done));
  }
  Done without_topic = [done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status));
    done(TopicRef());
  };
  if (const auto* settings = std::get_if<AlterBrokerSettingsRequest>(&request))
    return AlterBrokerSettings(*settings, std::move(without_topic));
  if (auto* remove = std::get_if<DeleteTopicRequest>(&request))
    return DeleteTopic(std::move(*remove), std::move(without_topic));
  MovePartition(std::get<MovePartitionRequest>(std::move(request)), std::move(without_topic));
}

void Controller::ResolveDeletes() {
  for (auto at = deletes_.begin(); at != deletes_.end();) {
    if (catalogue_.FindById(at->first)) {
      ++at;
      continue;
    }
    Done done = std::move(at->second);
    deleting_.erase(at->first);
    at = deletes_.erase(at);
    done(absl::OkStatus());
  }
}

}  // namespace varve::server
