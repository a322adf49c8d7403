// Controller: the brokers' dynamic settings, and the description of the metadata quorum.
#include <utility>
#include "common/base/error.h"
#include "server/cluster/broker_settings.h"
#include "server/controller/controller.h"
#include "varve/state/v1/quorum.pb.h"

namespace varve::server {

// Each setting has its own key, so concurrent changes need not wait for each other.
void Controller::AlterBrokerSettings(const AlterBrokerSettingsRequest& request, Done done) {
  absl::Status status = CheckDeciding();
  status.Update(CheckBrokerSettings(request));
  if (request.node != NodeId{} && !fold_.brokers().contains(request.node))
    status.Update(MakeError(Reason::UNKNOWN_BROKER, "the cluster has no broker ", request.node));
  const absl::Status storable =
      catalogue_.RequireFeatureLevel(kFeatureLevel6, "a replication throttle");
  if (!request.set.empty()) status.Update(storable);
  if (!status.ok() || !storable.ok() || request.validate_only) return done(std::move(status));
  std::vector<EntityChange> changes;
  changes.reserve(request.set.size() + request.unset.size());
  for (const TopicSetting& setting : request.set)
    changes.push_back({BrokerSettingKey(request.node, setting.name), setting.value});
  for (const std::string& name : request.unset)
    changes.push_back({BrokerSettingKey(request.node, name), std::nullopt});
  if (changes.empty()) return done(absl::OkStatus());
  ProposeAndFold(changes, std::move(done));
}

absl::StatusOr<std::string> Controller::DescribeQuorum() {
  VARVE_RETURN_IF_ERROR(CheckDeciding());
  const PartitionStatus status = metadata_.Describe({});
  const int64_t now_ms = clock_.Wall().value();
  varve::state::v1::QuorumResult result;
  result.set_leader(status.leader.value());
  result.set_term(status.term.value());
  result.set_commit_index(status.commit.value());
  for (const ReplicaStatus& replica : status.replicas) {
    const NodeId node = replica.replica.node;
    int64_t heard_ms = now_ms;
    if (!replica.live) {
      const std::optional<MonoTime> lost = view_.LostSince(node);
      heard_ms = lost ? now_ms - (clock_.Now() - *lost) / kMillisecond : -1;
    }
    auto* out = result.add_replicas();
    out->set_node(node.value());
    out->set_votes(replica.membership != Membership::kLearner);
    out->set_match_index((node == status.leader ? status.last : replica.match).value());
    out->set_last_heard_ms(heard_ms);
    out->set_last_caught_up_ms(std::min<int64_t>(heard_ms, now_ms - replica.behind / kMillisecond));
  }
  return result.SerializeAsString();
}

}  // namespace varve::server
