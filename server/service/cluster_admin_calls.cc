// LocalService: the brokers' dynamic settings, and the description of the metadata quorum.
#include <utility>
#include "common/base/error.h"
#include "server/api/request_scope.h"
#include "server/cluster/broker_settings.h"
#include "server/service/local_service.h"
#include "varve/state/v1/quorum.pb.h"

namespace varve::server {

static RequestScope ScopeOf(const DescribeQuorumRequest& /*request*/) {
  static constexpr Rights kRights = {.cluster = Operation::kDescribe};
  RequestScope scope;
  scope.rights = &kRights;
  return scope;
}

static RequestScope ScopeOf(const AlterBrokerSettingsRequest& /*request*/) {
  static constexpr Rights kRights = {.cluster = Operation::kAlterConfigs};
  RequestScope scope;
  scope.rights = &kRights;
  return scope;
}

static absl::StatusOr<DescribeQuorumReply> ReadQuorumResult(
    const absl::StatusOr<std::string>& encoded, const ClusterView& view) {
  VARVE_RETURN_IF_ERROR(encoded.status());
  varve::state::v1::QuorumResult in;
  if (!in.ParseFromString(*encoded))
    return MakeError(Reason::INTERNAL, "the controller's description of the quorum does not parse");
  DescribeQuorumReply out{NodeId(in.leader()), Term(in.term()), Index(in.commit_index())};
  for (const auto& replica : in.replicas()) {
    const NodeId node(replica.node());
    const BrokerInfo broker = view.FindBroker(node).value_or(BrokerInfo{});
    out.replicas.push_back({node, broker.directory, broker.peer_address, replica.votes(),
                            Index(replica.match_index()), WallTime(replica.last_heard_ms()),
                            WallTime(replica.last_caught_up_ms())});
  }
  return out;
}

void LocalService::DescribeQuorum(RequestContext context, DescribeQuorumRequest request,
                                  Reply<DescribeQuorumReply> reply) {
  auto pending = Admit(context, Rpc::kDescribePartitions, request, std::move(reply));
  if (!pending) return;
  parts_.host.ShardOf(kMetadataGroup).Post([this, pending, deadline = context.deadline] {
    parts_.controller_client.SubmitForResult(
        DescribeQuorumRequest{}, deadline,
        [this, pending](const absl::StatusOr<std::string>& result) {
          pending->Answer(ReadQuorumResult(result, parts_.view));
        });
  });
}

// The gate, the metrics and the audit log count this call as an AlterTopic of the cluster.
void LocalService::AlterBrokerSettings(RequestContext context, AlterBrokerSettingsRequest request,
                                       Reply<AlterBrokerSettingsReply> reply) {
  auto pending = Admit(context, Rpc::kAlterTopic, request, std::move(reply));
  if (!pending) return;
  const auto answer = [pending](const absl::Status& status) {
    if (!status.ok()) return pending->Answer(status);
    pending->Answer(AlterBrokerSettingsReply{});
  };
  absl::Status valid = CheckBrokerSettings(request);
  // Below this level there is nothing to remove, and the controller may not know the request.
  const absl::Status storable =
      parts_.catalogue.RequireFeatureLevel(kFeatureLevel6, "a replication throttle");
  if (!request.set.empty()) valid.Update(storable);
  if (!valid.ok() || !storable.ok())
    return parts_.host.ShardOf(kMetadataGroup).Post([answer, valid] { answer(valid); });
  context.forward = true;
  AskController(context, std::move(request),
                [answer](const absl::StatusOr<TopicRef>& result) { answer(result.status()); });
}

std::optional<std::string> LocalService::FindBrokerSetting(NodeId node,
                                                           std::string_view name) const {
  return parts_.host.throttle().settings().Find(node, name);
}

}  // namespace varve::server
