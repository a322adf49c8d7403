// varve cluster rebalance, varve partition pin | release
#include "client/cli/cluster/rebalance_commands.h"

#include <unistd.h>

#include <chrono>
#include <memory>
#include <thread>

#include "client/cli/cluster/rebalance_output.h"
#include "client/cli/core/terminal.h"

namespace varve::cli {
namespace {

struct ClusterRebalanceOptions {
  bool dry_run = false;
  bool wait = false;
  std::chrono::nanoseconds patience = std::chrono::hours(1);
  size_t shown = 50;
};

struct PinOptions {
  std::string topic;
  std::vector<uint32_t> partitions;
};

// Outlasts the election of another controller, and repeats the request to that one.
Result<RebalanceStatus> AwaitRebalanced(const GlobalOptions& global, PlacementAdmin& admin,
                                        Result<RebalanceStatus> status,
                                        std::chrono::nanoseconds patience) {
  const auto begin = std::chrono::steady_clock::now();
  std::string shown;
  while (!status.ok() || status->active_moves + status->planned_moves > 0) {
    if (status.ok() && RebalanceProgressText(*status) != shown) {
      shown = RebalanceProgressText(*status);
      Note(global, shown);
    }
    if (!status.ok() && !status.status().retryable()) return status;
    if (std::chrono::steady_clock::now() - begin >= patience) {
      if (!status.ok()) return status;
      return LocalError("the moves are not complete yet; the rebalancing continues", 0,
                        "Look for the cause with 'varve doctor', and wait again.");
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
    const bool forgotten = status.ok() && !status->running && status->planned_moves > 0;
    status = forgotten ? admin.StartRebalance() : admin.DescribeRebalance();
  }
  return status;
}

CommandEnd RebalanceCluster(const GlobalOptions& global, const ClusterRebalanceOptions& options) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  PlacementAdmin admin(*client);
  Result<RebalanceStatus> status =
      options.dry_run ? admin.DescribeRebalance() : admin.StartRebalance();
  if (status.ok() && options.wait)
    status = AwaitRebalanced(global, admin, std::move(status), options.patience);
  if (!status.ok()) return status.status();
  return WriteOut(RenderRebalance(*status, options.shown, global.output, UseColour(STDOUT_FILENO)));
}

CommandEnd ChangePins(const GlobalOptions& global, const PinOptions& options, bool release) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  PlacementAdmin admin(*client);
  const Result<uint32_t> changed = release
                                       ? admin.ReleasePartitions(options.topic, options.partitions)
                                       : admin.PinPartitions(options.topic, options.partitions);
  if (!changed.ok()) return changed.status();
  Note(global, (release ? "released " : "pinned ") + std::to_string(*changed) +
                   (*changed == 1 ? " partition" : " partitions"));
  return Status();
}

void AddPinArguments(CLI::App& command, CommandContext& context, bool release) {
  auto options = std::make_shared<PinOptions>();
  command.add_option("TOPIC", options->topic, "Name of the topic")->required();
  command.add_option("PARTITION", options->partitions,
                     "Numbers of the partitions; without any, all of the topic");
  AddCommonOptions(command, context.options, {});
  command.callback([&context, options, release] {
    context.action = [&context, options, release] {
      return ChangePins(context.options, *options, release);
    };
  });
}

}  // namespace

void AddClusterRebalance(CLI::App& cluster, CommandContext& context) {
  auto options = std::make_shared<ClusterRebalanceOptions>();
  CLI::App* command =
      AddCommand(cluster, "rebalance", "Spread replicas evenly over brokers and racks",
                 {"varve cluster rebalance --dry-run", "varve cluster rebalance --wait"});
  CLI::Option* dry_run = command->add_flag(
      "--dry-run", options->dry_run, "Show the plan and the moves in progress; start nothing");
  CLI::Option* wait =
      command->add_flag("--wait", options->wait, "Show the progress until every move is complete");
  wait->excludes(dry_run);
  AddDuration(*command, "--for", options->patience, "Time limit for --wait")->needs(wait);
  command->add_option("--limit", options->shown, "Maximum number of moves in the table")
      ->type_name("N")
      ->capture_default_str();
  AddCommonOptions(*command, context.options, {"table", "json"});
  command->callback([&context, options] {
    context.action = [&context, options] { return RebalanceCluster(context.options, *options); };
  });
}

void AddPartitionPins(CLI::App& partition, CommandContext& context) {
  AddPinArguments(*AddCommand(partition, "pin", "Keep rebalancing away from partitions",
                              {"varve partition pin orders", "varve partition pin orders 0 3"}),
                  context, /*release=*/false);
  AddPinArguments(
      *AddCommand(partition, "release", "Let rebalancing move pinned partitions again",
                  {"varve partition release orders", "varve partition release orders 3"}),
      context, /*release=*/true);
}

}  // namespace varve::cli
