// /api/exchanges
#include "server/listeners/management/listing.h"
#include "server/listeners/management/nodes.h"

namespace varve::server::management {
namespace {

Json ExchangeJson(const v1::Exchange& exchange, const ExchangeStats& stats) {
  Json json = WithMessageStats(exchange, stats);
  if (!exchange.policy().empty()) json["policy"] = exchange.policy();
  return json;
}

absl::StatusOr<ExchangeStats> StatsIfWanted(const ApiCall& call) {
  if (call.Parameter("disable_stats") == "true") return ExchangeStats();
  return CollectExchangeStats(*call.cluster);
}

HttpResult GetExchanges(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(ExchangeStats collected, StatsIfWanted(call));
  const auto visit_page = [stats = std::make_shared<ExchangeStats>(std::move(collected))](
                              const v1::ListExchangesReply& page, ItemVisitor visit) {
    for (const v1::Exchange& exchange : page.exchanges())
      visit(exchange.name(), [&] { return ExchangeJson(exchange, *stats); });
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
  return ObjectAnswer(call, ExchangeJson(page.exchanges(0), stats));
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
