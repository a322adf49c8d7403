// /api/exchanges
#include "common/base/error.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/listeners/management/listing.h"
#include "server/listeners/management/nodes.h"

namespace varve::server::management {
namespace {

// The count is left out while the leader of the delay queue cannot be asked.
void AddMessagesDelayed(Backend& cluster, const v1::Exchange& exchange, Json& json) {
  v1::DescribeQueueRequest request;
  request.set_virtual_host(exchange.virtual_host());
  request.set_queue(StrCat(queues::kDelayQueuePrefix, exchange.name()));
  const auto described = cluster.Call<v1::DescribeQueueReply>(request);
  if (!described.ok() && ReasonOf(described.status()) != Reason::UNKNOWN_QUEUE) return;
  const auto now = described.ok() ? described->queue().statistics() : v1::QueueStatistics();
  json["messages_delayed"] = now.delayed() + now.ready() + now.dead_letters();
}

bool WantsExchangeStats(const ApiCall& call) { return call.Parameter("disable_stats") != "true"; }

// `cluster` is null if no statistics are wanted.
Json ExchangeJson(const v1::Exchange& exchange, const ExchangeStats& stats, Backend* cluster) {
  Json json = WithMessageStats(exchange, stats);
  if (!exchange.policy().empty()) json["policy"] = exchange.policy();
  if (cluster != nullptr && exchange.type() == "x-delayed-message")
    AddMessagesDelayed(*cluster, exchange, json);
  return json;
}

absl::StatusOr<ExchangeStats> StatsIfWanted(const ApiCall& call) {
  if (!WantsExchangeStats(call)) return ExchangeStats();
  return CollectExchangeStats(*call.cluster);
}

HttpResult GetExchanges(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(ExchangeStats collected, StatsIfWanted(call));
  const auto visit_page = [cluster = WantsExchangeStats(call) ? call.cluster : nullptr,
                           stats = std::make_shared<ExchangeStats>(std::move(collected))](
                              const v1::ListExchangesReply& page, ItemVisitor visit) {
    for (const v1::Exchange& exchange : page.exchanges())
      visit(exchange.name(), [&] { return ExchangeJson(exchange, *stats, cluster.get()); });
  };
  return ListAnswer(call,
                    PagedSource<v1::ListExchangesReply>(
                        ListingOf<v1::ListExchangesRequest>(call.virtual_host()), visit_page));
}

HttpResult GetExchange(ApiCall& call) {
  auto request = ListingOf<v1::ListExchangesRequest>(call.names[0]);
  request.set_prefix(ExchangeInPath(call.names[1]));
  request.set_page_size(1);
  // A name sorts before all others that begin with it.
  VARVE_ASSIGN_OR_RETURN(const auto page, call.cluster->Call<v1::ListExchangesReply>(request));
  if (page.exchanges().empty() || page.exchanges(0).name() != request.prefix())
    return NotFoundAnswer();
  VARVE_ASSIGN_OR_RETURN(const ExchangeStats stats, StatsIfWanted(call));
  return ObjectAnswer(call, ExchangeJson(page.exchanges(0), stats,
                                         WantsExchangeStats(call) ? call.cluster.get() : nullptr));
}

HttpResult PutExchange(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  Fields fields(body);
  const auto request = definitions::ReadExchange({call.names[0], ExchangeInPath(call.names[1])},
                                                 /*durable=*/false, fields);
  VARVE_RETURN_IF_ERROR(fields.status());
  return CreateAndAnswer<v1::CreateExchangeReply>(call, request);
}

HttpResult RemoveExchange(ApiCall& call) {
  v1::DeleteExchangeRequest request;
  request.set_virtual_host(call.names[0]);
  request.set_exchange(ExchangeInPath(call.names[1]));
  request.set_if_unused(call.Parameter("if-unused") == "true");
  return PerformAndAnswer(call, request);
}

constexpr Route kExchangeRoutes[] = {{"GET", "exchanges", GetExchanges},
                                     {"GET", "exchanges/*", GetExchanges},
                                     {"GET", "exchanges/*/*", GetExchange},
                                     {"PUT", "exchanges/*/*", PutExchange},
                                     {"DELETE", "exchanges/*/*", RemoveExchange}};

}  // namespace

std::span<const Route> ExchangeRoutes() { return kExchangeRoutes; }

}  // namespace varve::server::management
