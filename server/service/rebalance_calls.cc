// LocalService: the rebalancing plan and pinned partitions. The controller answers both.
#include <utility>

#include "common/base/error.h"
#include "server/api/rebalance_messages.h"
#include "server/service/local_service.h"

namespace varve::server {

void LocalService::Rebalance(RequestContext context, RebalanceRequest request,
                             Reply<RebalanceReply> reply) {
  auto pending = Admit(context, Rpc::kRebalance, request, std::move(reply));
  if (!pending) return;
  WithController(std::move(pending), [](Controller&, auto answer) {
    answer->Answer(MakeError(Reason::UNSUPPORTED_FEATURE, "this broker does not rebalance"));
  });
}

void LocalService::PinPartitions(RequestContext context, PinPartitionsRequest request,
                                 Reply<PinPartitionsReply> reply) {
  auto pending = Admit(context, Rpc::kPinPartitions, request, std::move(reply));
  if (!pending) return;
  WithController(std::move(pending), [](Controller&, auto answer) {
    answer->Answer(MakeError(Reason::UNSUPPORTED_FEATURE, "this broker does not rebalance"));
  });
}

}  // namespace varve::server
