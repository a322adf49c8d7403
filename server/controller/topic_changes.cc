#include "server/controller/topic_changes.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "server/cluster/replaced_topic.h"
#include "server/cluster/tier_settings.h"
#include "server/cluster/topic_defaults.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/replica_mover.h"
#include "server/controller/retention_events.h"

namespace varve::server {
namespace {

constexpr EventKind kTopicAltered{"topic_altered", EventLevel::kInfo, "a topic was altered"};
constexpr EventKind kPartitionsAdded{"partitions_added", EventLevel::kInfo,
                                     "a topic got more partitions"};
constexpr EventKind kTopicDeleted{"topic_deleted", EventLevel::kInfo, "a topic was deleted"};

Event AlterationEvent(const v1::AlterTopicRequest& request) {
  Event event(kTopicAltered, "a request changed it");
  std::string set, unset;
  for (const v1::TopicSetting& setting : request.set())
    set += (set.empty() ? "" : ",") + setting.name();
  for (const std::string& name : request.unset()) unset += (unset.empty() ? "" : ",") + name;
  if (!set.empty()) event.Detail("set", set);
  if (!unset.empty()) event.Detail("unset", unset);
  if (request.replication_factor() != 0) event.Detail("replicas", request.replication_factor());
  return event.Topic(request.name());
}

constexpr char kBusyDetail[] = "busy";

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

absl::Status TopicChanges::MarkedBusy(absl::Status status) {
  SetErrorDetail(kBusyDetail, "topic", &status);
  return status;
}

void TopicChanges::Begin() {
  deleting_.clear();
  for (const auto& [id, done] : deletes_) deleting_.insert(id);
  replication_pending_ = true;
  ForgetForcedReplication();
}

// The state machine reports an entry that does not decode.
void TopicChanges::NoticeDeletions(const Entry& entry) {
  const absl::StatusOr<std::vector<KeyedChange>> records = DecodeKeyedEntry(entry);
  if (!records.ok()) return;
  for (const KeyedChange& record : *records) {
    if (record.value) continue;
    const absl::StatusOr<EntityKey> key = DecodeEntityKey(record.key);
    if (!key.ok() || key->type != EntityType::kTopic) continue;
    if (const TopicRef topic = parts_.catalogue.FindById(key->topic))
      deleted_.Note(*topic, parts_.view);
  }
}

void TopicChanges::Notice(const MetadataChanges& changes) {
  replication_pending_ |= changes.brokers;
  for (const TopicRef& topic : changes.put_topics)
    replication_pending_ |= topic->final_replication_factor() > topic->replication_factor;
}

void TopicChanges::Stop(const absl::Status& why) {
  for (auto& [id, done] : std::exchange(creates_, {})) done(why);
  for (auto& [id, done] : std::exchange(deletes_, {})) done(why);
  lifetime_.Renew();
}

bool TopicChanges::IsBusy(TopicId topic) const {
  return deleting_.contains(topic) || altering_.contains(topic);
}

absl::Status TopicChanges::CheckTiering(const TopicConfig& before,
                                        const TopicConfig& config) const {
  VARVE_RETURN_IF_ERROR(CheckTierSettings(before, config));
  if (!TierSettingsOf(config).enabled || TierSettingsOf(before).enabled) return absl::OkStatus();
  if (!parts_.host.has_archive())
    return MakeError(Reason::INVALID_CONFIG,
                     "remote.storage.enable requires an object store: set object_store.url on "
                     "every broker");
  return absl::OkStatus();
}

absl::Status TopicChanges::CheckSettings(const TopicConfig& config) const {
  const LevelOfSettings required = RequiredFeatureLevel(config);
  return parts_.catalogue.RequireFeatureLevel(required.level, required.setting);
}

absl::StatusOr<TopicRef> TopicChanges::FindToChange(const std::string& name,
                                                    std::string_view id) const {
  TopicRef topic = parts_.catalogue.Find(name);
  if (topic && !id.empty() && id != topic->id.view()) return ReplacedTopicError(name);
  if (!topic || deleting_.contains(topic->id))
    return MakeError(Reason::UNKNOWN_TOPIC, "topic \"", name, "\"",
                     topic ? " is being deleted" : " does not exist");
  // The next change must begin from this one.
  if (altering_.contains(topic->id) || parts_.mover.IsChanging(topic->id))
    return MarkedBusy(
        MakeError(Reason::OVERLOADED, "another change of topic \"", name, "\" is in progress"));
  return topic;
}

absl::Status TopicChanges::CheckUserTopic(std::string_view name) const {
  VARVE_RETURN_IF_ERROR(parts_.log.CheckDeciding());
  return CheckNotInternal(name);
}

void TopicChanges::AlterTopic(const ControllerCall& call, TopicDone done) {
  const v1::AlterTopicRequest& request = call.alter_topic();
  if (auto status = CheckUserTopic(request.name()); !status.ok()) return done(std::move(status));
  const auto topic = FindToChange(request.name(), request.id());
  if (!topic.ok()) return done(topic.status());
  auto altered = std::make_shared<TopicEntry>(**topic);
  std::vector<EntityChange> changes;
  absl::Status status = ApplySettings(call, &altered->config);
  const TopicConfig defaults = parts_.catalogue.topic_defaults();
  altered->config = WithDefaults(altered->config, defaults);
  if (status.ok()) status = CheckKeepsInheritedTiering(**topic, altered->config, defaults);
  if (status.ok()) status = CheckTiering((*topic)->config, altered->config);
  if (status.ok() && request.replication_factor() != 0) {
    ChooseReplication(request.replication_factor(), altered.get());
    status = ChangeReplication(request.replication_factor(), altered.get(), &changes);
  }
  if (status.ok()) status = CheckSettings(altered->config);
  if (!status.ok()) return done(std::move(status));
  const bool same = altered->config == (*topic)->config && changes.empty() &&
                    altered->promised_replication_factor == (*topic)->promised_replication_factor &&
                    altered->wanted_replication_factor == (*topic)->wanted_replication_factor;
  if (request.validate_only() || same) return done(TopicRef(altered));
  changes.insert(changes.begin(), TopicChange(*altered));
  std::vector<Event> events =
      RetentionEvents(request.name(), (*topic)->config, altered->config, AuthorOf(call));
  events.insert(events.begin(), AlterationEvent(request));
  ProposeAlteration(altered->id, changes, std::move(events), std::move(done));
}

void TopicChanges::ProposeChanges(const std::vector<TopicId>& topics,
                                  const std::vector<EntityChange>& changes, Done done) {
  altering_.insert(topics.begin(), topics.end());
  writer_.ProposeAndFold(changes, [this, alive = lifetime_.token(), topics,
                                   done = std::move(done)](absl::Status status) mutable {
    if (!alive.expired())
      for (const TopicId id : topics) altering_.erase(id);
    done(std::move(status));
  });
}

// A topic is of use when each partition has a leader and the other brokers know of it. The first
// `led` partitions had one already: they are not looked at again and again.
void TopicChanges::AnswerWhenLed(TopicRef topic, Index decided, size_t led, int attempts,
                                 TopicDone done) {
  const auto& partitions = topic->partitions;
  const auto is_led = [this](const PartitionPlacement& placement) {
    const auto leader = parts_.view.LeaderOf(placement.group);
    return leader && leader->term >= placement.recovery_term;
  };
  while (led < partitions.size() && is_led(partitions[led])) ++led;
  const auto& followers = parts_.metadata.core().followers();
  const bool known = std::all_of(followers.begin(), followers.end(), [&](const auto& follower) {
    return follower.second.known_commit >= decided || !parts_.view.IsLive(follower.first.node);
  });
  // It exists, whoever leads it and whenever.
  if ((led == partitions.size() && known) || attempts == 0) return done(topic);
  parts_.metadata.shard().RunAt(parts_.clock.Now() + kControllerRetryInterval,
                                [this, alive = lifetime_.token(), topic, decided, led, attempts,
                                 done = std::move(done)]() mutable {
                                  if (alive.expired()) return done(topic);
                                  AnswerWhenLed(topic, decided, led, attempts - 1, std::move(done));
                                });
}

// The answer is the topic as it is then.
void TopicChanges::ProposeAlteration(TopicId id, const std::vector<EntityChange>& changes,
                                     std::vector<Event> events, TopicDone done) {
  auto finish = [this, alive = lifetime_.token(), id,
                 done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status));
    if (alive.expired())
      return done(MakeError(Reason::OUTCOME_UNKNOWN, "the broker stopped meanwhile"));
    const TopicRef topic = parts_.catalogue.FindById(id);
    if (!topic) return done(MakeError(Reason::UNKNOWN_TOPIC, "the topic was deleted meanwhile"));
    place_(topic, [this, alive, topic, done = std::move(done)](absl::Status placed) mutable {
      if (!placed.ok() || alive.expired())
        return done(MakeError(Reason::OUTCOME_UNKNOWN, "the change of topic \"", topic->name,
                              "\" was committed, but not carried out: ", MessageOf(placed)));
      AnswerWhenLed(topic, parts_.fold.position().applied, 0, kLedAttempts, std::move(done));
    });
  };
  ProposeChanges({id}, changes, parts_.mover.Announcing(std::move(events), std::move(finish)));
}

void TopicChanges::AddPartitions(const ControllerCall& call, bool by_mirror, TopicDone done) {
  const v1::AddPartitionsRequest& request = call.add_partitions();
  const std::vector<std::vector<NodeId>> assignments = AssignmentsOf(call);
  if (auto status = CheckUserTopic(request.name()); !status.ok()) return done(std::move(status));
  const auto found = FindToChange(request.name(), request.id());
  if (!found.ok()) return done(found.status());
  if ((*found)->mirrored && !by_mirror) return done(MirroredTopicError(**found));
  auto topic = std::make_shared<TopicEntry>(**found);
  const size_t now = topic->partitions.size();
  if (request.partitions() <= now)
    return done(MakeError(Reason::INVALID_PARTITIONS, "topic \"", request.name(), "\" has ", now,
                          " partitions already; the number cannot be lowered"));
  if (request.partitions() > limits::kMaxPartitionsPerTopic)
    return done(MakeError(Reason::INVALID_PARTITIONS, request.partitions(),
                          " partitions are more than ", limits::kMaxPartitionsPerTopic));
  if (PartitionsInAll() + request.partitions() - now > limits::kMaxPartitionsPerBroker)
    return done(MakeError(Reason::OVERLOADED, "the cluster would have more than ",
                          limits::kMaxPartitionsPerBroker, " partitions"));
  if (!assignments.empty() && assignments.size() != request.partitions() - now)
    return done(MakeError(Reason::INVALID_REPLICATION, "the request adds ",
                          request.partitions() - now, " partitions and assigns replicas to ",
                          assignments.size()));
  if (absl::Status status = CheckAssignments(assignments, topic->replication_factor); !status.ok())
    return done(std::move(status));
  if (request.validate_only()) {
    topic->partitions.resize(request.partitions());
    return done(TopicRef(std::move(topic)));
  }
  if (parts_.catalogue.feature_level() >= kFeatureLevel13)
    topic->earlier_partition_counts = topic->PartitionCounts();
  std::vector<EntityChange> changes;
  AddNewPartitions(request.partitions(), assignments, parts_.clock.Wall(), topic.get(), &changes);
  changes.insert(changes.begin(), TopicChange(*topic));
  Event event(kPartitionsAdded,
              by_mirror ? "the source of its mirror has more" : "a client asked for it");
  event.Topic(topic->name).Detail("from", now).Detail("to", request.partitions());
  ProposeAlteration(topic->id, changes, {event}, std::move(done));
}

std::vector<EntityChange> TopicChanges::DeletionOf(const TopicEntry& topic) const {
  std::vector<EntityChange> changes;
  const WallTime now = parts_.clock.Wall();
  changes.push_back({TopicKey(std::string(kNamespace), topic.id), std::nullopt});
  for (size_t i = 0; i < topic.partitions.size(); ++i) {
    const PartitionPlacement& placement = topic.partitions[i];
    const PartitionId number(static_cast<uint32_t>(i));
    changes.push_back({PartitionKey(std::string(kNamespace), topic.id, number), std::nullopt});
    std::vector<ReplicaId> removed = placement.goal();
    for (const PlacedReplica& placed : placement.leaving) removed.push_back(placed.replica);
    const auto earlier = parts_.fold.removed_groups().find(placement.group);
    if (earlier != parts_.fold.removed_groups().end())
      removed.insert(removed.end(), earlier->second.begin(), earlier->second.end());
    changes.push_back(RemovedGroupChange(placement.group, removed, now));
  }
  return changes;
}

void TopicChanges::DeleteTopic(v1::DeleteTopicRequest request, Done done) {
  if (auto status = CheckUserTopic(request.name()); !status.ok()) return done(std::move(status));
  const TopicRef topic = parts_.catalogue.Find(request.name());
  if (!topic)
    return done(MakeError(Reason::UNKNOWN_TOPIC, "topic \"", request.name(), "\" does not exist"));
  if (!request.id().empty() && request.id() != topic->id.view())
    return done(ReplacedTopicError(request.name()));
  // What is under way may place replicas of which this decision knows nothing.
  if (altering_.contains(topic->id) || parts_.mover.IsChanging(topic->id))
    return parts_.RetrySoon(this, lifetime_, &TopicChanges::DeleteTopic, std::move(request),
                            std::move(done));
  deleting_.insert(topic->id);
  done = writer_.Announcing(Event(kTopicDeleted, "a client asked for it").Topic(topic->name),
                            std::move(done));
  writer_.Propose(DeletionOf(*topic), [this, alive = lifetime_.token(), id = topic->id,
                                       done = std::move(done)](absl::Status status) mutable {
    if (!alive.expired() && InfoOf(ReasonOf(status)).outcome == Outcome::NOT_APPLIED &&
        !status.ok())
      deleting_.erase(id);
    if (!status.ok()) return done(std::move(status));
    // Decided, but this fold applies no more: nobody would answer.
    if (alive.expired())
      return done(MakeError(Reason::OUTCOME_UNKNOWN,
                            "the broker stopped before the deletion was carried out"));
    deletes_.emplace(id, std::move(done));
    ResolveDeletes();
  });
}

void TopicChanges::ResolveDeletes() {
  for (auto at = deletes_.begin(); at != deletes_.end();) {
    if (parts_.catalogue.FindById(at->first)) {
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
