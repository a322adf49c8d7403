// LocalService::Produce: append each item, and answer when all are decided.
#include <algorithm>
#include <memory>
#include <mutex>
#include <utility>

#include "common/base/error.h"
#include "server/api/throttle.h"
#include "server/service/batch_append.h"
#include "server/service/local_service.h"

namespace varve::server {
namespace {

// The results of one request, filled in from several shards.
struct Gathering {
  std::mutex mutex;
  ProduceReply reply;
  size_t left = 0;
  std::shared_ptr<PendingReply<ProduceReply>> pending;
  Executor* delaying = nullptr;  // set if the caller is over its quota
  MonoTime not_before;

  void Set(size_t item, ProduceResult result) {
    std::unique_lock lock(mutex);
    reply.results[item] = std::move(result);
    if (--left > 0) return;
    ProduceReply out = std::move(reply);
    lock.unlock();
    if (delaying == nullptr) return pending->Answer(std::move(out));
    pending->ReleaseMemory();
    delaying->RunAt(not_before, [held = pending, late = std::move(out)]() mutable {
      held->Answer(std::move(late));
    });
  }
};

}  // namespace

void LocalService::Produce(RequestContext context, ProduceRequest request,
                           Reply<ProduceReply> reply) {
  auto pending = Admit(context, Rpc::kProduce, request, std::move(reply));
  if (!pending) return;
  const auto refuse = [&](absl::Status status) {
    parts_.host.requests().Post([pending, status = std::move(status)] { pending->Answer(status); });
  };
  if (absl::Status status = CheckItemCount(request.items.size()); !status.ok())
    return refuse(std::move(status));
  if (absl::Status status = CheckNotInternal(request.topic); !status.ok())
    return refuse(std::move(status));
  const TopicRef topic = parts_.catalogue.Find(request.topic);
  if (!topic) return refuse(UnknownTopic(request.topic));
  const Throttle throttle(parts_.gate, context, Traffic::kProduce);
  if (throttle.Pause() >= kMaxThrottle) return refuse(throttle.Refusal());
  const Nanos pause = throttle.rate() == 0 ? 0 : throttle.Charge(ScopeOf(request).bytes);

  const auto target = std::make_shared<const AppendTarget>(
      AppendTarget{topic, parts_.metrics.TopicsOf(pending->api()).Of(topic->name),
                   request.transactional_id, request.acks, request.verify_only});
  auto gathering = std::make_shared<Gathering>();
  gathering->pending = std::move(pending);
  if (pause > 0) {
    // The acknowledgement must still arrive in time.
    const MonoTime now = parts_.clock.Now();
    gathering->not_before = now + std::min(pause, (context.deadline - now) / 2);
    gathering->delaying = &parts_.host.requests();
  }
  gathering->left = request.items.size();
  gathering->reply.results.resize(request.items.size());
  const ClientRef client = context.client ? context.client : std::make_shared<ClientShare>();
  const uint64_t sticky = static_cast<uint64_t>(parts_.clock.Now().value()) / kMillisecond;
  for (size_t i = 0; i < request.items.size(); ++i) {
    AppendBatch(
        parts_, client,
        {.target = target,
         .item = std::move(request.items[i]),
         .sticky = sticky,
         .abandoned = [gathering] { return gathering->pending->answered(); },
         .done = [gathering, i](ProduceResult result) { gathering->Set(i, std::move(result)); }});
  }
}

}  // namespace varve::server
