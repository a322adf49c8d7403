// LocalService::Produce: append each item, and answer when all are decided.
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/throttle.h"
#include "server/cluster/catalogue.h"
#include "server/service/batch_append.h"
#include "server/service/gathering.h"
#include "server/service/local_service.h"
#include "server/service/retry_check.h"
#include "server/service/transfer_charge.h"

namespace varve::server {
namespace {

void AppendItems(const LocalServiceParts& parts, const RequestContext& context,
                 ProduceRequest request, PendingRef<ProduceReply> pending, const TopicRef& topic) {
  const auto target = std::make_shared<const AppendTarget>(AppendTarget{
      topic, parts.metrics.TopicsOf(pending->api()).Of(topic->name), request.transactional_id,
      request.acks, request.verify_only, Requester(context)});
  const ClientRef client = context.client ? context.client : std::make_shared<ClientShare>();
  const auto retries = std::make_shared<RetryCheck>(parts, client, topic, request.items, pending);
  auto gathering = std::make_shared<Gathering<ProduceResult>>(
      request.items.size(),
      [retries](std::vector<ProduceResult> results) { retries->Answer(std::move(results)); });
  const uint64_t sticky = static_cast<uint64_t>(parts.clock.Now().value()) / kMillisecond;
  for (size_t i = 0; i < request.items.size(); ++i) {
    AppendBatch(
        parts, client,
        {.target = target,
         .item = std::move(request.items[i]),
         .sticky = sticky,
         .abandoned = [pending] { return pending->answered(); },
         .done = [gathering, i](ProduceResult result) { gathering->Set(i, std::move(result)); }});
  }
}

size_t ProducedBytesOf(const ProduceRequest& request) {
  size_t bytes = 0;
  for (const ProduceItem& item : request.items) {
    if (const auto* batch = std::get_if<FrameBuffer>(&item.data)) {
      bytes += batch->payload_bytes();
      continue;
    }
    for (const PlainRecord& record : std::get<std::vector<PlainRecord>>(item.data))
      bytes += ContentBytesOf(record);
  }
  return bytes;
}

// The wait may be long, so the caller's rights and the topic are looked up again.
void AppendInTurn(const LocalServiceParts& parts, const Throttle& throttle,
                  const RequestContext& context, ProduceRequest request,
                  const PendingRef<ProduceReply>& pending) {
  auto start = [&parts, context, request = std::move(request),
                pending](absl::Status status) mutable {
    const RequestScope scope = ScopeOf(request);
    for (const Resource& resource : scope.resources)
      if (status.ok()) status = parts.gate.AdmitResource(context, Rpc::kProduce, resource);
    if (!status.ok()) return pending->Answer(std::move(status));
    const TopicRef topic = parts.catalogue.Find(request.topic);
    if (!topic) return pending->Answer(UnknownTopic(request.topic));
    ChargeTransfer(parts.gate, context, Traffic::kProduce, ProducedBytesOf(request), scope.bytes);
    AppendItems(parts, context, std::move(request), pending, topic);
  };
  Throttle::WaitingCall call{parts.clock.Now(), context.deadline, kMaxThrottle,
                             [pending] { return pending->answered(); }, std::move(start)};
  Executor& home = parts.host.requests();
  home.Post([throttle, &clock = parts.clock, &home, call = std::move(call)]() mutable {
    throttle.AwaitTurnOfCall(clock, home, std::move(call));
  });
}

Rpc MethodOfProduce(const ProduceRequest& request) {
  if (request.items.size() != 1 || !request.items.front().options.condition) return Rpc::kProduce;
  const bool on_keys = request.items.front().options.condition->scope == ConditionScope::kKeys;
  return on_keys ? Rpc::kAppendIfKeysUnchanged : Rpc::kAppend;
}

}  // namespace

void LocalService::Produce(RequestContext context, ProduceRequest request,
                           Reply<ProduceReply> reply) {
  auto pending = Admit(context, MethodOfProduce(request), request, std::move(reply));
  if (!pending) return;
  if (absl::Status status = CheckItemCount(request.items.size()); !status.ok())
    return pending->AnswerLater(std::move(status));
  if (absl::Status status = CheckNotInternal(request.topic); !status.ok())
    return pending->AnswerLater(std::move(status));
  const TopicRef topic = parts_.catalogue.Find(request.topic);
  if (!topic) return pending->AnswerLater(UnknownTopic(request.topic));
  const Throttle throttle(parts_.gate, context, Traffic::kProduce);
  if (throttle.rate() != 0) {
    if (throttle.Pause() > 0)
      return AppendInTurn(parts_, throttle, context, std::move(request), pending);
    ChargeTransfer(parts_.gate, context, Traffic::kProduce, ProducedBytesOf(request),
                   ScopeOf(request).bytes);
  } else if (!context.listener_throttles) {
    throttle.Charge(ProducedBytesOf(request));
  }
  AppendItems(parts_, context, std::move(request), std::move(pending), topic);
}

}  // namespace varve::server
