#include "client/cli/queues/exchange_output.h"

#include <algorithm>
#include <utility>

#include "client/cli/queues/queue_output.h"
#include "common/base/table.h"

namespace varve::cli {
namespace {

Json ExchangeJson(const ExchangeDescription& exchange) {
  return Json::object({{"virtual_host", exchange.virtual_host},
                       {"name", exchange.name},
                       {"type", exchange.type},
                       {"durable", exchange.durable},
                       {"auto_delete", exchange.auto_delete},
                       {"internal", exchange.internal},
                       {"arguments", QueueTableJson(exchange.arguments)}});
}

Json BindingJson(const ExchangeBinding& binding) {
  return Json::object({{"virtual_host", binding.virtual_host},
                       {"source", binding.source},
                       {"destination", binding.destination},
                       {"destination_type", binding.to_exchange ? "exchange" : "queue"},
                       {"routing_key", binding.routing_key},
                       {"arguments", QueueTableJson(binding.arguments)}});
}

std::string RouteArgumentsText(const QueueTable& arguments) {
  return arguments.empty() ? "" : QueueTableJson(arguments).dump();
}

std::vector<std::string> ExchangeCells(const ExchangeDescription& exchange) {
  std::string flags = exchange.durable ? "durable" : "transient";
  if (exchange.auto_delete) flags += ", auto-delete";
  if (exchange.internal) flags += ", internal";
  return {exchange.name.empty() ? "(default)" : exchange.name, exchange.type, flags,
          RouteArgumentsText(exchange.arguments)};
}

std::vector<std::string> BindingCells(const ExchangeBinding& binding) {
  return {binding.source, binding.to_exchange ? "exchange" : "queue", binding.destination,
          binding.routing_key, RouteArgumentsText(binding.arguments)};
}

template <class Item>
std::string RouteTableText(const std::vector<Item>& items, std::vector<Table::Column> columns,
                           std::vector<std::string> (*cells)(const Item&), bool colour) {
  const bool with_host =
      std::ranges::any_of(items, [](const Item& item) { return item.virtual_host != "/"; });
  if (with_host) columns.insert(columns.begin(), {"VHOST"});
  Table table(std::move(columns));
  for (const Item& item : items) {
    std::vector<std::string> row = cells(item);
    if (with_host) row.insert(row.begin(), item.virtual_host);
    table.AddRow(std::move(row));
  }
  return table.Render(colour);
}

}  // namespace

std::string RenderExchanges(const std::vector<ExchangeDescription>& exchanges, OutputFormat format,
                            bool colour) {
  if (format != OutputFormat::kTable) return DumpJson(EachAsJson(exchanges, ExchangeJson), format);
  return RouteTableText(exchanges, {{"NAME"}, {"TYPE"}, {"FLAGS"}, {"ARGUMENTS"}}, ExchangeCells,
                        colour);
}

std::string RenderBindings(const std::vector<ExchangeBinding>& bindings, OutputFormat format,
                           bool colour) {
  if (format != OutputFormat::kTable) return DumpJson(EachAsJson(bindings, BindingJson), format);
  return RouteTableText(bindings,
                        {{"FROM EXCHANGE"}, {"TO"}, {"NAME"}, {"ROUTING KEY"}, {"ARGUMENTS"}},
                        BindingCells, colour);
}

std::string RenderExchangeDescriptions(const std::vector<DescribedExchange>& exchanges,
                                       OutputFormat format, bool colour) {
  std::vector<Json> objects;
  std::string text;
  for (const auto& [exchange, bindings] : exchanges) {
    if (format == OutputFormat::kTable) {
      text += (text.empty() ? "" : "\n") + RenderExchanges({exchange}, format, colour);
      if (!bindings.empty()) text += "\n" + RenderBindings(bindings, format, colour);
    } else {
      objects.emplace_back(ExchangeJson(exchange))["bindings"] = EachAsJson(bindings, BindingJson);
    }
  }
  return format == OutputFormat::kTable ? text : DumpJson(objects, format);
}

}  // namespace varve::cli
