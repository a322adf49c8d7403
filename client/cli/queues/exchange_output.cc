#include "client/cli/queues/exchange_output.h"

#include "client/cli/queues/queue_output.h"

namespace varve::cli {
namespace {

Row ExchangeRow(const ExchangeDescription& exchange) {
  std::string flags = exchange.durable ? "durable" : "transient";
  if (exchange.auto_delete) flags += ", auto-delete";
  if (exchange.internal) flags += ", internal";
  return {VirtualHostColumn(exchange.virtual_host),
          {"name", "NAME", DashUnless(!exchange.name.empty(), exchange.name, "(default)")},
          {"type", "TYPE", exchange.type},
          {"durable", "FLAGS", ShownAs(exchange.durable, flags)},
          {"auto_delete", exchange.auto_delete},
          {"internal", exchange.internal},
          {"arguments", "ARGUMENTS", ArgumentsCell(exchange.arguments)}};
}

Row BindingRow(const ExchangeBinding& binding) {
  return {VirtualHostColumn(binding.virtual_host),
          {"source", "FROM EXCHANGE", binding.source},
          {"destination_type", "TO", binding.to_exchange ? "exchange" : "queue"},
          {"destination", "NAME", binding.destination},
          {"routing_key", "ROUTING KEY", binding.routing_key},
          {"arguments", "ARGUMENTS", ArgumentsCell(binding.arguments)}};
}

}  // namespace

std::string RenderExchanges(const std::vector<ExchangeDescription>& exchanges, OutputFormat format,
                            bool colour) {
  return RenderRows(exchanges, ExchangeRow, format, colour);
}

std::string RenderBindings(const std::vector<ExchangeBinding>& bindings, OutputFormat format,
                           bool colour) {
  return RenderRows(bindings, BindingRow, format, colour);
}

std::string RenderExchangeDescriptions(const std::vector<DescribedExchange>& exchanges,
                                       OutputFormat format, bool colour) {
  std::vector<Json> objects;
  std::string text;
  for (const auto& [exchange, bindings] : exchanges) {
    if (format == OutputFormat::kTable) {
      text += (text.empty() ? "" : "\n") + RenderRow(ExchangeRow(exchange), format, colour) +
              FurtherTable(bindings, BindingRow, colour);
    } else {
      objects.emplace_back(RowJson(ExchangeRow(exchange)))["bindings"] =
          RowsJson(bindings, BindingRow);
    }
  }
  return format == OutputFormat::kTable ? text : DumpJson(objects, format);
}

}  // namespace varve::cli
