// LocalService: the rebalancing plan and pinned partitions. The controller answers both.
#include <utility>

#include "server/api/rebalance_messages.h"
#include "server/service/local_service.h"

namespace varve::server {

void LocalService::Rebalance(RequestContext context, RebalanceRequest request,
                             Reply<RebalanceReply> reply) {
  auto pending = Admit(context, Rpc::kRebalance, request, std::move(reply));
  if (!pending) return;
  WithController(std::move(pending), [request = std::move(request)](Controller& controller,
                                                                    const auto& answer) mutable {
    controller.Rebalance(std::move(request), AnswerWith(answer));
  });
}

void LocalService::PinPartitions(RequestContext context, PinPartitionsRequest request,
                                 Reply<PinPartitionsReply> reply) {
  auto pending = Admit(context, Rpc::kPinPartitions, request, std::move(reply));
  if (!pending) return;
  WithController(std::move(pending), [request = std::move(request)](Controller& controller,
                                                                    const auto& answer) mutable {
    controller.PinPartitions(std::move(request), AnswerWith(answer));
  });
}

}  // namespace varve::server
