#include "server/listeners/grpc/queues/queue_methods.h"

#include <memory>

#include "server/api/rpc_table.h"
#include "server/api/throttle.h"

namespace varve::server {
namespace {

// The service would wait for the quota too, but could not refuse the call before its deadline.
QueueWork AfterDebt(const Throttle& throttle, const Clock& clock, QueueWork work) {
  return [throttle, &clock, work = std::move(work)](const QueueCallRef& call) mutable {
    if (throttle.Pause() == 0) return work(call);
    auto start = [call, work = std::move(work)](const absl::Status& status) mutable {
      status.ok() ? work(call) : call->Refuse(status);
    };
    throttle.AwaitTurnOfCall(clock, *call->holders().thread(),
                             {clock.Now(), call->context().deadline, 0,
                              [call] { return call->ended(); }, std::move(start)});
  };
}

}  // namespace

void QueueMethods::Post(Rpc rpc, RequestContext context, MemoryPermit memory, QueueWork work,
                        UnaryCall& call) {
  if (const std::optional<Traffic> traffic = RowOf(rpc).policy.traffic) {
    const Throttle throttle(parts().gate, context, *traffic);
    if (throttle.rate() != 0) work = AfterDebt(throttle, parts().clock, std::move(work));
  }
  auto begun = std::make_shared<QueueCall>(holders_, parts().gate.metrics(), rpc,
                                           std::move(context), std::move(memory), call);
  holders_.thread()->Post([begun = std::move(begun), work = std::move(work)]() mutable {
    if (begun->Start()) work(begun);
  });
}

}  // namespace varve::server
