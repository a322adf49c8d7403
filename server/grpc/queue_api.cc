#include "server/grpc/queue_api.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/throttle.h"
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
    const bool sends = rpc == Rpc::kSendMessages;
    const bool transfers = sends || rpc == Rpc::kReceiveMessages || rpc == Rpc::kPeekQueue;
    VARVE_ASSIGN_OR_RETURN(QueueWork work, WorkOf(request));
    if (transfers) {
      const Throttle throttle(parts().gate, context, sends ? Traffic::kProduce : Traffic::kConsume);
      if (throttle.rate() != 0) work = AfterDebt(throttle, context.deadline, std::move(work));
    }
    auto begun = std::make_shared<QueueCall>(holders_, std::move(context), std::move(memory), call);
    holders_.thread()->Post([begun = std::move(begun), work = std::move(work)]() mutable {
      if (begun->Start()) work(begun);
    });
    return absl::OkStatus();
  }

  // The service would wait for the quota too, but could not refuse the call before its deadline.
  static QueueWork AfterDebt(const Throttle& throttle, MonoTime deadline, QueueWork work) {
    return [throttle, deadline,
            work = std::move(work)](const std::shared_ptr<QueueCall>& call) mutable {
      const Nanos pause = throttle.Pause();
      if (pause == 0) return work(call);
      const MonoTime start = call->holders().Now() + pause;
      if (pause >= kMaxThrottle || start >= deadline) return call->Refuse(throttle.Refusal());
      call->holders().thread()->RunAt(
          start, [call, again = AfterDebt(throttle, deadline, std::move(work))]() mutable {
            if (!call->ended()) again(call);
          });
    };
  }

  QueueHolders holders_;
};

}  // namespace

std::unique_ptr<RawService> NewQueueApi(const DoorParts& parts, QueueService& queues) {
  return std::make_unique<QueueApi>(parts, queues);
}

}  // namespace varve::server
