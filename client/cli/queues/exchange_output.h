// How `varve exchange` prints exchanges and bindings. docs/reference/cli-json.md lists the JSON
// keys.
#ifndef VARVE_CLIENT_CLI_QUEUES_EXCHANGE_OUTPUT_H_
#define VARVE_CLIENT_CLI_QUEUES_EXCHANGE_OUTPUT_H_

#include <string>
#include <vector>

#include "client/cli/core/command.h"
#include "varve/exchanges.h"

namespace varve::cli {

struct DescribedExchange {
  ExchangeDescription exchange;
  std::vector<ExchangeBinding> bindings;  // from it and to it
};

// A table has a column for the virtual host if some row is not in "/".
std::string RenderExchanges(const std::vector<ExchangeDescription>& exchanges, OutputFormat format,
                            bool colour);
std::string RenderBindings(const std::vector<ExchangeBinding>& bindings, OutputFormat format,
                           bool colour);
std::string RenderExchangeDescriptions(const std::vector<DescribedExchange>& exchanges,
                                       OutputFormat format, bool colour);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_QUEUES_EXCHANGE_OUTPUT_H_
