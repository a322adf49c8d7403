#include "server/grpc/queue_api.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/security.h"
#include "server/grpc/queue_calls.h"
#include "server/grpc/queue_consume_stream.h"
#include "server/grpc/unary_service.h"

namespace varve::server {
namespace {

template <class ProtoRequest>
RequestScope QueueScopeOf(const ProtoRequest& request) {
  RequestScope scope;
  if constexpr (requires { request.queue(); }) scope.AddQueue(request.queue());
  if constexpr (requires { request.exchange(); }) {
    // The service checks the right on the topic instead.
    if (!request.exchange().starts_with(kTopicExchangePrefix))
      scope.AddExchange(request.exchange());
  }
  scope.bytes = request.SpaceUsedLong();
  return scope;
}

class QueueApi final : public UnaryService {
 public:
  QueueApi(const DoorParts& door, QueueService& queues)
      : UnaryService(door), holders_(queues, door.gate, door.clock) {
    AddCall<varve::v1::CreateQueueRequest>(Rpc::kCreateQueue);
    AddCall<varve::v1::ListQueuesRequest>(Rpc::kListQueues);
    AddCall<varve::v1::DescribeQueueRequest>(Rpc::kDescribeQueue);
    AddCall<varve::v1::DeleteQueueRequest>(Rpc::kDeleteQueue);
    AddCall<varve::v1::PurgeQueueRequest>(Rpc::kPurgeQueue);
    AddCall<varve::v1::PeekQueueRequest>(Rpc::kPeekQueue);
    AddCall<varve::v1::RedriveQueueRequest>(Rpc::kRedriveQueue);
    AddCall<varve::v1::SendMessagesRequest>(Rpc::kSendMessages);
    AddCall<varve::v1::ReceiveMessagesRequest>(Rpc::kReceiveMessages);
    AddCall<varve::v1::SettleMessagesRequest>(Rpc::kSettleMessages);
    AddStream<varve::v1::ConsumeQueueReply>(RowOf(Rpc::kConsumeQueue).method, [this](auto* call) {
      return QueueConsumeStream::Begin(parts(), holders_, call);
    });
  }

 private:
  template <class ProtoRequest>
  void AddCall(Rpc rpc) {
    const auto invoke = [this, rpc](RequestContext context,
                                    const google::protobuf::Message& message, UnaryCall& call) {
      const absl::Status begun =
          Begin(rpc, std::move(context), static_cast<const ProtoRequest&>(message), call);
      if (!begun.ok()) call.Refuse(begun);
    };
    Bind({rpc, &ProtoRequest::default_instance(), invoke});
  }

  template <class ProtoRequest>
  absl::Status Begin(Rpc rpc, RequestContext context, const ProtoRequest& request,
                     UnaryCall& call) {
    VARVE_ASSIGN_OR_RETURN(MemoryPermit memory,
                           parts().gate.Admit(context, rpc, QueueScopeOf(request)));
    VARVE_RETURN_IF_ERROR(CheckFeatures(std::vector<std::string>(
        request.required_features().begin(), request.required_features().end())));
    VARVE_ASSIGN_OR_RETURN(const Nanos pause, QuotaPause(rpc, context));
    VARVE_ASSIGN_OR_RETURN(QueueWork work, WorkOf(request));
    auto begun = std::make_shared<QueueCall>(holders_, std::move(context), std::move(memory), call);
    holders_.thread()->Post([begun = std::move(begun), work = std::move(work), pause]() mutable {
      if (begun->Start()) RunAfterPause(begun, std::move(work), pause);
    });
    return absl::OkStatus();
  }

  // The service charges byte quotas and pauses the connection, but each call has a new one. So a
  // call waits here for the pause that the user's earlier calls have earned.
  absl::StatusOr<Nanos> QuotaPause(Rpc rpc, const RequestContext& context) const {
    Security* security = parts().gate.security();
    const bool sends = rpc == Rpc::kSendMessages;
    if (security == nullptr || !(sends || rpc == Rpc::kReceiveMessages || rpc == Rpc::kPeekQueue))
      return Nanos{0};
    const Nanos pause = security->quotas().Charge(context.identity,
                                                  sends ? Traffic::kProduce : Traffic::kConsume, 0);
    if (pause == 0 || (pause < kMaxThrottle && parts().clock.Now() + pause < context.deadline))
      return pause;
    return MakeError(Reason::QUOTA_EXCEEDED, "user ", QuoteText(context.identity.user),
                     " is over its ", sends ? "produce" : "consume", " quota for at least ",
                     pause / kMillisecond, " ms");
  }

  static void RunAfterPause(const std::shared_ptr<QueueCall>& call, QueueWork work, Nanos pause) {
    if (pause == 0) return work(call);
    call->holders().thread()->RunAt(call->holders().Now() + pause,
                                    [call, work = std::move(work)]() mutable {
                                      if (!call->ended()) work(call);
                                    });
  }

  QueueHolders holders_;
};

}  // namespace

std::unique_ptr<RawService> NewQueueApi(const DoorParts& parts, QueueService& queues) {
  return std::make_unique<QueueApi>(parts, queues);
}

}  // namespace varve::server
