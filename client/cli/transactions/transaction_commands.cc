// varve txn list | describe | abort
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <tuple>
#include <utility>

#include "client/cli/core/command_options.h"
#include "client/cli/core/consent.h"
#include "client/cli/core/position.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/transactions/transaction_output.h"
#include "common/base/text.h"
#include "varve/admin.h"

namespace varve::cli {
namespace {

// All topics of these partitions at once, so that a silent broker is waited for once.
Result<PartitionSurvey> AskAbout(Admin& admin, const std::vector<TopicPartition>& partitions) {
  using Survey = Result<PartitionSurvey>;
  std::map<std::string, std::future<Survey>> answers;
  for (const TopicPartition& partition : partitions) {
    // A deleted topic has no name.
    if (partition.topic.empty() || answers.contains(partition.topic)) continue;
    const auto answer = std::make_shared<std::promise<Survey>>();
    answers.emplace(partition.topic, answer->get_future());
    admin.DescribePartitionsAsync(
        partition.topic, [answer](Survey survey) { answer->set_value(std::move(survey)); });
  }
  PartitionSurvey all;
  for (auto& [topic, answer] : answers) {
    Survey survey = answer.get();
    if (!survey.ok()) return survey.status();
    std::move(survey->partitions.begin(), survey->partitions.end(),
              std::back_inserter(all.partitions));
    if (survey->unanswered.size() > all.unanswered.size())
      all.unanswered = std::move(survey->unanswered);
  }
  return all;
}

CommandEnd ListAll(const GlobalOptions& global, const Client& client) {
  Admin admin(client);
  const Result<TransactionSurvey> survey = admin.ListTransactions();
  if (!survey.ok()) return survey.status();
  // DescribeTransaction alone names the topics of one, and each answer costs the cluster a write.
  const bool some_open = std::any_of(
      survey->transactions.begin(), survey->transactions.end(),
      [](const TransactionSummary& one) { return one.state != TransactionState::kEmpty; });
  const Result<PartitionSurvey> partitions =
      some_open ? admin.DescribePartitions("") : PartitionSurvey();
  if (!partitions.ok()) return partitions.status();
  WarnUnanswered(global, survey->unanswered);
  return WriteOut(RenderTransactionList(survey->transactions, *partitions, UnixTimeMs(),
                                        global.output, UseColour(STDOUT_FILENO)));
}

CommandEnd DescribeOne(const GlobalOptions& global, const Client& client, const std::string& id) {
  Admin admin(client);
  const Result<TransactionDescription> transaction = admin.DescribeTransaction(id);
  if (!transaction.ok()) return transaction.status();
  const Result<PartitionSurvey> partitions = AskAbout(admin, transaction->partitions);
  if (!partitions.ok()) return partitions.status();
  WarnUnanswered(global, partitions->unanswered);
  return WriteOut(RenderTransaction(*transaction, *partitions, UnixTimeMs(), global.output,
                                    UseColour(STDOUT_FILENO)));
}

struct AbortOptions {
  bool dry_run = false;
  bool yes = false;
};

// A transaction that has begun during the question is not the one that was shown.
Status ConfirmAbort(const Client& client, const std::string& id, bool yes) {
  std::optional<TransactionSummary> shown;
  Status agreed = ConfirmNamedLoss(yes, "Abort it?", [&]() -> Result<std::string> {
    const Result<TransactionDescription> transaction = Admin(client).DescribeTransaction(id);
    if (!transaction.ok()) return transaction.status();
    if (transaction->summary.state != TransactionState::kOngoing) return std::string();
    shown = transaction->summary;
    return "the open transaction of " + QuoteText(id) +
           " would be aborted, with its offsets and its records in " +
           CountText(transaction->partitions.size(), "partition") + "\n";
  });
  if (!agreed.ok() || !shown) return agreed;
  const Result<TransactionDescription> now = Admin(client).DescribeTransaction(id);
  if (!now.ok()) return now.status();
  const auto identity = [](const TransactionSummary& transaction) {
    return std::tuple(transaction.producer_id, transaction.producer_epoch, transaction.begun_ms);
  };
  if (identity(now->summary) == identity(*shown)) return Status();
  return ChangedAfterPreview("that transaction has ended");
}

CommandEnd AbortOne(const GlobalOptions& global, const Client& client, const std::string& id,
                    bool yes) {
  const Status agreed = ConfirmAbort(client, id, yes);
  if (!agreed.ok()) return agreed;
  if (Status status = Admin(client).AbortTransaction(id); !status.ok()) return status;
  Note(global, "the open transaction of \"" + id + "\" is aborted");
  return Status();
}

CommandEnd PreviewAbort(const GlobalOptions& global, const Client& client, const std::string& id) {
  const Result<TransactionDescription> transaction = Admin(client).DescribeTransaction(id);
  if (!transaction.ok()) return transaction.status();
  if (transaction->summary.state != TransactionState::kOngoing)
    return RefusalError("UNKNOWN_TRANSACTION", "\"" + id + "\" has no open transaction",
                        "Nothing would be aborted.");
  Note(global,
       "nothing was changed; this transaction would be aborted, with its records and offsets");
  return DescribeOne(global, client, id);
}

template <class Action>
void AddOne(CLI::App& command, CommandContext& context, Action action) {
  auto id = std::make_shared<std::string>();
  command.add_option("ID", *id, "Transactional id of the producer")->required();
  SetClientAction(command, context, action, id);
}

}  // namespace

void AddTransactionCommands(CLI::App& root, CommandContext& context) {
  CLI::App* txn = AddCommandGroup(root, "txn", "Inspect and abort transactions");
  CLI::App* list =
      AddCommand(*txn, "list", "List the transactional ids and the partitions that they block",
                 {"varve txn list", "varve txn list -o jsonl | jq 'select(.holds_back != [])'"});
  AddCommonOptions(*list, context.options, {"table", "json", "jsonl"});
  SetClientAction(*list, context, ListAll);

  CLI::App* describe = AddCommand(
      *txn, "describe", "Show a transaction's partitions, blocked records and recent outcomes",
      {"varve txn describe till-7", "varve txn describe till-7 -o json | jq '.ended[-1].outcome'"});
  AddOne(*describe, context, DescribeOne);
  AddCommonOptions(*describe, context.options, {"table", "json", "jsonl"});

  CLI::App* abort =
      AddCommand(*txn, "abort", "Abort an open transaction, which unblocks read-committed readers",
                 {"varve txn abort till-7", "varve txn abort till-7 --quiet"});
  const auto options = std::make_shared<AbortOptions>();
  AddOne(*abort, context,
         [options](const GlobalOptions& global, const Client& client, const std::string& id) {
           return options->dry_run ? PreviewAbort(global, client, id)
                                   : AbortOne(global, client, id, options->yes);
         });
  abort->add_flag("--dry-run", options->dry_run, "Show what would be aborted; change nothing");
  abort->add_flag("-y,--yes", options->yes, kYesToNamedLoss);
  AddCommonOptions(*abort, context.options, {});
}

}  // namespace varve::cli
