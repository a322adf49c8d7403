// The operations on the rebalancing plan, pinned partitions and leaders.
#include "absl/strings/str_join.h"
#include "common/base/limits.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/service/admin_handlers.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {
namespace {

absl::StatusOr<AdminRequest> DescribeRebalance(const v1::RebalanceRequest& request) {
  if (!v1::RebalanceAction_IsValid(request.action()))
    return MakeError(Reason::INVALID_REQUEST, "action ", static_cast<int>(request.action()),
                     " is not known");
  static constexpr Rights kOfDryRun = {.cluster = Operation::kDescribe};
  static constexpr const char* kActions[] = {"", ", pause", ", resume", ", cancel"};
  return AdminRequest(
      request, {.bytes = 256 * limits::kKiB, .rights = request.dry_run() ? &kOfDryRun : nullptr},
      StrCat(kActions[request.action()],
             request.has_rate() ? StrCat(", rate ", request.rate()) : "",
             request.has_max_disk_use() ? StrCat(", max disk use ", request.max_disk_use()) : ""));
}

absl::StatusOr<AdminRequest> DescribePins(const v1::PinPartitionsRequest& request) {
  const auto count = static_cast<size_t>(request.partitions_size());
  if (count > limits::kMaxPartitionsPerTopic)
    return MakeError(Reason::REQUEST_TOO_LARGE, "partitions has ", count, " items, more than ",
                     limits::kMaxPartitionsPerTopic);
  return AdminRequest(
      request, RequestScope{.bytes = count * sizeof(PartitionId)}.AddTopic(request.topic()),
      StrCat(request.release() ? ", release" : ", pin", count > 0 ? ", partitions " : "",
             absl::StrJoin(request.partitions(), " ")));
}

void TransferLeader(const LocalServiceParts& parts, const RequestContext& /*context*/,
                    const v1::TransferLeaderRequest& request,
                    const PendingRef<v1::TransferLeaderReply>& pending) {
  const auto group = parts.catalogue.FindGroup(request.topic(), PartitionId(request.partition()));
  if (!group.ok()) return pending->AnswerLater(group.status());
  const NodeId to(request.to_node());
  if (parts.ask_to_lead)
    return parts.ask_to_lead({*group, to, TransferRequest::Requester::kOperator},
                             AnswerDone(pending));
  if (to == parts.self) return pending->AnswerLater(v1::TransferLeaderReply());
  pending->AnswerLater(MakeError(Reason::UNKNOWN_BROKER, "node ", to,
                                 " is not in the cluster, which has a single broker"));
}

AdminRequest DescribeTransfer(const v1::TransferLeaderRequest& request) {
  return {
      request, RequestScope().AddTopic(request.topic()),
      StrCat(", partition ", request.partition(), AuditedNumber("to broker", request.to_node()))};
}

}  // namespace

void AddPlacementCalls(AdminHandlers& handlers) {
  handlers.Add(Rpc::kRebalance, &Controller::Rebalance, DescribeRebalance);
  handlers.Add(Rpc::kPinPartitions, &Controller::PinPartitions, DescribePins);
  handlers.Add(Rpc::kTransferLeader, TransferLeader, DescribeTransfer);
}

}  // namespace varve::server
