// varve partition recover
#include <memory>
#include <string>
#include <vector>

#include "client/cli/core/cluster_output.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/consent.h"
#include "client/cli/core/terminal.h"
#include "common/base/condition.h"
#include "common/base/table.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

struct RecoverOptions {
  std::string topic;
  bool all_topics = false;
  bool accept_loss = false;
  bool dry_run = false;
  bool yes = false;
};

std::string RecoveryLoss(const std::vector<Condition>& stopped) {
  std::string text;
  for (const Condition& condition : stopped)
    text += EscapeText(SubjectText(condition) + ": " + condition.cause) + "\n";
  return text;
}

CommandEnd RecoverPartitions(const GlobalOptions& global, const Client& client,
                             const RecoverOptions& options) {
  if (options.accept_loss && options.topic.empty() && !options.all_topics)
    return UsageError("--accept-loss needs a topic", "Name the topic, or add --all-topics.");
  Admin admin(client);
  const Result<ClusterStatus> cluster = admin.DescribeHealth();
  if (!cluster.ok()) return cluster.status();
  std::vector<Condition> stopped = cluster->conditions;
  std::erase_if(stopped, [&](const Condition& condition) {
    return condition.code != InfoOf(ConditionCode::kReplicasLost).name ||
           (!options.topic.empty() && condition.topic != options.topic);
  });
  const bool recovers = options.accept_loss && !options.dry_run;
  if (recovers) {
    const Status agreed = ConfirmNamedLoss(options.yes, "Give up those records?",
                                           [&] { return RecoveryLoss(stopped); });
    if (!agreed.ok()) return agreed;
  }
  Table table({{"PARTITION"}, {"STATE"}, {"LOSS"}});
  Status failure;
  for (const Condition& condition : stopped) {
    std::string state = "stopped";
    if (recovers) {
      const Status status = admin.RecoverPartition({condition.topic, condition.partition});
      state = status.ok() ? "recovered" : "failed";
      if (failure.ok()) failure = status;
    }
    table.AddRow({SubjectText(condition), state, condition.cause});
  }
  if (stopped.empty()) {
    Note(global,
         "no such partition is reported as replicas_lost; 'varve doctor' shows other causes");
    return Status();
  }
  if (Status written = WriteOut(table.Render(UseColour(STDOUT_FILENO))); !written.ok())
    return written;
  if (options.accept_loss && options.dry_run) Note(global, "nothing was changed");
  if (!options.accept_loss)
    Note(global, std::string("nothing was changed; ") +
                     (options.topic.empty() ? "--all-topics " : "") +
                     "--accept-loss lets these partitions continue");
  return failure;
}

}  // namespace

void AddPartitionRecover(CLI::App& partition, CommandContext& context) {
  auto options = std::make_shared<RecoverOptions>();
  CLI::App* command =
      AddCommand(partition, "recover", "Continue partitions whose replicas are lost",
                 {"varve partition recover", "varve partition recover orders --accept-loss"});
  CLI::Option* topic =
      command->add_option("TOPIC", options->topic, "Only the partitions of this topic");
  command
      ->add_flag("--all-topics", options->all_topics,
                 "With --accept-loss: the partitions of every topic")
      ->excludes(topic);
  command->add_flag("--accept-loss", options->accept_loss,
                    "Give up the records that only the lost replicas held");
  command->add_flag("--dry-run", options->dry_run, "Show what would be lost; change nothing");
  command->add_flag("-y,--yes", options->yes, kYesToNamedLoss);
  AddCommonOptions(*command, context.options, {});
  SetClientAction(*command, context, RecoverPartitions, options);
}

}  // namespace varve::cli
