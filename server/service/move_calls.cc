// LocalService: where replicas are and which of them leads. Goals are the controller's.
#include <utility>

#include "common/base/error.h"
#include "server/service/local_service.h"

namespace varve::server {

void LocalService::MovePartition(RequestContext context, MovePartitionRequest request,
                                 Reply<MovePartitionReply> reply) {
  auto pending = Admit(context, Rpc::kMovePartition, request, std::move(reply));
  if (!pending) return;
  AskController(context, std::move(request), AnswerDone(std::move(pending)));
}

void LocalService::SetBrokerDuty(RequestContext context, SetBrokerDutyRequest request,
                                 Reply<SetBrokerDutyReply> reply) {
  auto pending = Admit(context, Rpc::kSetBrokerDuty, request, std::move(reply));
  if (!pending) return;
  WithController(std::move(pending),
                 [request = std::move(request)](Controller& controller, auto answer) mutable {
                   if (request.finalize_upgrade)
                     return controller.FinalizeUpgrade(std::move(request), AnswerWith(answer));
                   controller.SetBrokerDuty(std::move(request), AnswerDone(std::move(answer)));
                 });
}

void LocalService::TransferLeader(RequestContext context, TransferLeaderRequest request,
                                  Reply<TransferLeaderReply> reply) {
  auto pending = Admit(context, Rpc::kTransferLeader, request, std::move(reply));
  if (!pending) return;
  const auto group = parts_.catalogue.FindGroup(request.topic, request.partition);
  if (!group.ok()) return pending->AnswerLater(group.status());
  if (parts_.ask_to_lead)
    return parts_.ask_to_lead({*group, request.to, TransferRequest::Requester::kOperator},
                              AnswerDone(pending));
  if (request.to == parts_.self) return pending->AnswerLater(TransferLeaderReply{});
  pending->AnswerLater(MakeError(Reason::UNKNOWN_BROKER, "node ", request.to,
                                 " is not in the cluster, which has a single broker"));
}

}  // namespace varve::server
