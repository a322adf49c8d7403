// varve txn list | describe | abort
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <iterator>
#include <map>
#include <memory>
#include <utility>

#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "client/cli/transactions/transaction_output.h"
#include "varve/admin.h"

namespace varve::cli {
namespace {

int64_t NowMs() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
}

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

CommandEnd ListAll(const GlobalOptions& global) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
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
  return WriteOut(RenderTransactionList(survey->transactions, *partitions, NowMs(), global.output,
                                        UseColour(STDOUT_FILENO)));
}

CommandEnd DescribeOne(const GlobalOptions& global, const std::string& id) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
  const Result<TransactionDescription> transaction = admin.DescribeTransaction(id);
  if (!transaction.ok()) return transaction.status();
  const Result<PartitionSurvey> partitions = AskAbout(admin, transaction->partitions);
  if (!partitions.ok()) return partitions.status();
  WarnUnanswered(global, partitions->unanswered);
  return WriteOut(RenderTransaction(*transaction, *partitions, NowMs(), global.output,
                                    UseColour(STDOUT_FILENO)));
}

CommandEnd AbortOne(const GlobalOptions& global, const std::string& id) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  if (Status status = Admin(*client).AbortTransaction(id); !status.ok()) return status;
  Note(global, "the open transaction of \"" + id + "\" is aborted");
  return Status();
}

void AddOne(CLI::App& command, CommandContext& context,
            CommandEnd (*action)(const GlobalOptions&, const std::string&)) {
  auto id = std::make_shared<std::string>();
  command.add_option("ID", *id, "Transactional id of the producer")->required();
  command.callback([&context, id, action] {
    context.action = [&context, id, action] { return action(context.options, *id); };
  });
}

}  // namespace

void AddTransactionCommands(CLI::App& root, CommandContext& context) {
  CLI::App* txn = root.add_subcommand("txn", "Inspect and abort transactions");
  txn->require_subcommand(1);
  CLI::App* list =
      AddCommand(*txn, "list", "List the transactional ids and the partitions that they block",
                 {"varve txn list", "varve txn list -o jsonl | jq 'select(.holds_back != [])'"});
  AddCommonOptions(*list, context.options, {"table", "json", "jsonl"});
  list->callback([&context] { context.action = [&] { return ListAll(context.options); }; });

  CLI::App* describe = AddCommand(
      *txn, "describe", "Show a transaction's partitions, blocked records and recent outcomes",
      {"varve txn describe till-7", "varve txn describe till-7 -o json | jq '.ended[-1].outcome'"});
  AddOne(*describe, context, DescribeOne);
  AddCommonOptions(*describe, context.options, {"table", "json", "jsonl"});

  CLI::App* abort =
      AddCommand(*txn, "abort", "Abort an open transaction, which unblocks read-committed readers",
                 {"varve txn abort till-7", "varve txn abort till-7 --quiet"});
  AddOne(*abort, context, AbortOne);
  AddCommonOptions(*abort, context.options, {});
}

}  // namespace varve::cli
