// LocalService: the rebalancing plan and pinned partitions. The controller answers both.
#include "absl/strings/str_join.h"
#include "common/base/limits.h"
#include "server/service/local_service.h"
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

}  // namespace

void LocalService::AddRebalanceMethods() {
  AddControllerMethod(Rpc::kRebalance, &Controller::Rebalance, DescribeRebalance);
  AddControllerMethod(Rpc::kPinPartitions, &Controller::PinPartitions, DescribePins);
}

}  // namespace varve::server
