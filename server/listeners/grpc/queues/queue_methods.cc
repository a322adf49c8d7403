#include "server/listeners/grpc/queues/queue_methods.h"

#include <memory>

#include "server/api/throttle.h"

namespace varve::server {
namespace {

// The service would wait for the quota too, but could not refuse the call before its deadline.
QueueWork AfterDebt(const Throttle& throttle, MonoTime deadline, QueueWork work) {
  return
      [throttle, deadline, work = std::move(work)](const std::shared_ptr<QueueCall>& call) mutable {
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

}  // namespace

void QueueMethods::Post(Rpc rpc, RequestContext context, MemoryPermit memory, QueueWork work,
                        UnaryCall& call) {
  const bool sends = rpc == Rpc::kSendMessages;
  const bool transfers = sends || rpc == Rpc::kReceiveMessages || rpc == Rpc::kPeekQueue;
  if (transfers) {
    const Throttle throttle(parts().gate, context, sends ? Traffic::kProduce : Traffic::kConsume);
    if (throttle.rate() != 0) work = AfterDebt(throttle, context.deadline, std::move(work));
  }
  auto begun = std::make_shared<QueueCall>(holders_, std::move(context), std::move(memory), call);
  holders_.thread()->Post([begun = std::move(begun), work = std::move(work)]() mutable {
    if (begun->Start()) work(begun);
  });
}

}  // namespace varve::server
