// How transactions are printed. docs/reference/cli-json.md lists the JSON fields; they only grow.
#ifndef VARVE_CLIENT_CLI_TRANSACTIONS_TRANSACTION_OUTPUT_H_
#define VARVE_CLIENT_CLI_TRANSACTIONS_TRANSACTION_OUTPUT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "client/cli/core/command.h"
#include "varve/transaction_status.h"

namespace varve::cli {

// `partitions` tell by their leaders whom readers of committed records wait for; `now_ms` is the
// time, for ages.
std::string RenderTransactionList(const std::vector<TransactionSummary>& transactions,
                                  const PartitionSurvey& partitions, int64_t now_ms,
                                  OutputFormat format, bool bold);
std::string RenderTransaction(const TransactionDescription& transaction,
                              const PartitionSurvey& partitions, int64_t now_ms,
                              OutputFormat format, bool bold);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_TRANSACTIONS_TRANSACTION_OUTPUT_H_
