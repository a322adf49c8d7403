// Controller: the brokers' dynamic settings, and the description of the metadata quorum.
#include <utility>
#include "common/base/error.h"
#include "server/cluster/broker_settings.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/setting_changes.h"
#include "server/cluster/topic_defaults.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/controller.h"
#include "server/controller/replica_mover.h"
#include "server/controller/retention_events.h"
#include "server/controller/settings_control.h"
#include "server/controller/topic_changes.h"

namespace varve::server {

bool Controller::WaitsForTopicDefaults(const ControllerCall& call) const {
  if (!CheckDeciding().ok()) return false;
  if (changing_defaults_) return true;
  return call.has_alter_broker_settings() && (topics_->creates_any() || topics_->alters_any()) &&
         TopicDefaultsIn(call).has_value();
}

bool Controller::WaitsForClusterSettings(const ControllerCall& call) const {
  return (call.has_report_settings() || ChangesClusterSettings(call)) && CheckDeciding().ok() &&
         settings_->changing();
}

void Controller::AddSettingConditions(std::vector<Condition>* out) const {
  if (CheckDeciding().ok()) settings_->AddConditions(out);
}

absl::StatusOr<TopicConfig> Controller::ChangedTopicDefaults(const ControllerCall& change) const {
  TopicConfig defaults = catalogue_.topic_defaults();
  VARVE_RETURN_IF_ERROR(ApplySettings(change, &defaults));
  VARVE_RETURN_IF_ERROR(topics_->CheckTiering({}, defaults));
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    if (IsInternalTopic(topic->name)) continue;
    const TopicConfig config = WithDefaults(topic->config, defaults);
    if (config == topic->config) continue;
    if (const absl::Status suits = topics_->CheckTiering(topic->config, config); !suits.ok())
      return AddContext(suits, StrCat("topic \"", topic->name, "\" cannot take the new defaults"));
  }
  return defaults;
}

// Each rate has its own key, so concurrent changes of rates need not wait for each other.
void Controller::AlterBrokerSettings(const ControllerCall& call, Done done) {
  const auto& request = call.alter_broker_settings();
  const NodeId node(request.node());
  absl::Status status = CheckDeciding();
  status.Update(CheckBrokerSettings(call));
  if (ChangesClusterSettings(call))
    status.Update(
        catalogue_.RequireFeatureLevel(kFeatureLevel13, "changing the cluster's settings"));
  if (node != NodeId{} && !fold_.brokers().contains(node))
    status.Update(MakeError(Reason::UNKNOWN_BROKER, "the cluster has no broker ", node));
  if (!status.ok()) return done(std::move(status));
  std::vector<EntityChange> changes;
  const std::optional<ControllerCall> of_topics = TopicDefaultsIn(call);
  if (of_topics) {
    const absl::StatusOr<TopicConfig> defaults = ChangedTopicDefaults(*of_topics);
    if (!defaults.ok()) return done(defaults.status());
    changes.push_back(TopicDefaultsChange(*defaults));
    if (!request.validate_only())
      done = mover_->Announcing(
          RetentionEvents("", catalogue_.topic_defaults(), *defaults, AuthorOf(call)),
          std::move(done));
  }
  for (const v1::TopicSetting& setting : request.set())
    if (IsThrottleRate(setting.name()))
      changes.push_back({BrokerSettingKey(node, setting.name()), setting.value()});
  for (const std::string& name : request.unset())
    if (IsThrottleRate(name)) changes.push_back({BrokerSettingKey(node, name), std::nullopt});
  if (of_topics && !request.validate_only()) {
    changing_defaults_ = true;
    done = [this, alive = lifetime_.token(), then = std::move(done)](absl::Status applied) mutable {
      if (!alive.expired()) changing_defaults_ = false;
      then(std::move(applied));
    };
  }
  if (ChangesClusterSettings(call))
    return settings_->Alter(call, std::move(changes), std::move(done));
  if (changes.empty() || request.validate_only()) return done(absl::OkStatus());
  writer_->ProposeAndFold(changes, std::move(done));
}

absl::StatusOr<std::string> Controller::DescribeQuorum() {
  VARVE_RETURN_IF_ERROR(CheckDeciding());
  const raft::Core& core = metadata_.core();
  const NodeId leader = core.leader().node;
  const int64_t now_ms = clock_.Wall().value();
  internal::v1::QuorumResult result;
  result.set_leader(leader.value());
  result.set_term(core.term().value());
  result.set_commit_index(core.commit_index().value());
  for (const ReplicaStatus& replica : metadata_.DescribeReplicas()) {
    const NodeId node = replica.replica.node;
    int64_t heard_ms = now_ms;
    if (!replica.live) {
      const std::optional<MonoTime> lost = view_.LostSince(node);
      heard_ms = lost ? now_ms - (clock_.Now() - *lost) / kMillisecond : -1;
    }
    auto* out = result.add_replicas();
    out->set_node(node.value());
    out->set_votes(replica.membership != Membership::kLearner);
    out->set_match_index((node == leader ? core.end().last_index : replica.match).value());
    out->set_last_heard_ms(heard_ms);
    out->set_last_caught_up_ms(std::min<int64_t>(heard_ms, now_ms - replica.behind / kMillisecond));
  }
  return result.SerializeAsString();
}

}  // namespace varve::server
