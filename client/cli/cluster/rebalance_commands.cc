// varve cluster rebalance, varve partition pin | release
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <memory>

#include "client/cli/cluster/rebalance_output.h"
#include "client/cli/cluster/wait_loop.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"

namespace varve::cli {
namespace {

struct ClusterRebalanceOptions {
  RebalanceOrder order;
  bool dry_run = false;
  bool wait = false;
  std::chrono::nanoseconds patience = std::chrono::hours(1);
  size_t shown = 50;
};

struct PinOptions {
  std::string topic;
  std::vector<uint32_t> partitions;
  bool release = false;
};

bool RebalanceStalled(const RebalanceStatus& progress) {
  return progress.paused || (progress.waiting_repairs > 0 && progress.active_moves == 0);
}

// The plan omits the moves that need a broker that is down. They follow when it returns or is dead.
// Returns what the empty `plan` is waiting for, or nothing if the work is done.
std::optional<std::string> PostponedMoves(const RebalanceStatus& plan) {
  if (plan.obstacles.empty() || std::ranges::count(plan.brokers, "down", &BrokerShare::state) == 0)
    return std::nullopt;
  return plan.obstacles.front();
}

// Returns when all moves are complete or have stalled. It outlasts the election of another
// controller, and repeats the request to that one.
Result<RebalanceStatus> AwaitRebalanced(WaitLoop loop, PlacementAdmin& admin,
                                        Result<RebalanceStatus> progress) {
  // After an order, the controller may need a moment to plan again.
  constexpr int kStalledPolls = 4;
  int stalled = 0;
  while (progress.ok() || progress.status().retryable()) {
    bool forgotten = false;
    if (progress.ok()) {
      const RebalanceStatus& plan = *progress;
      stalled = RebalanceStalled(*progress) ? stalled + 1 : 0;
      if (stalled > kStalledPolls) break;
      if (plan.active_moves + plan.planned_moves > 0) {
        loop.Show(RebalanceProgressText(*progress));
      } else if (stalled == 0) {
        const std::optional<std::string> postponed = PostponedMoves(plan);
        if (!postponed) break;
        loop.Show(*postponed);
      }
      forgotten = !plan.running && !progress->paused && plan.planned_moves > 0;
    }
    if (!loop.Next()) {
      if (!progress.ok() || stalled > 0) break;
      return LocalError("the moves are not complete yet; the rebalancing continues", 0,
                        "Look for the cause with 'varve doctor', and wait again.");
    }
    progress = forgotten ? admin.StartRebalance() : admin.DescribeRebalance();
  }
  return progress;
}

CommandEnd RebalanceCluster(const GlobalOptions& global, const Client& client,
                            const ClusterRebalanceOptions& options) {
  PlacementAdmin admin(client);
  Result<RebalanceStatus> progress =
      options.dry_run ? admin.DescribeRebalance() : admin.StartRebalance(options.order);
  if (progress.ok() && options.wait)
    progress = AwaitRebalanced(WaitLoop(global, options.patience), admin, std::move(progress));
  if (!progress.ok()) return progress.status();
  const Status written =
      WriteOut(RenderRebalance(*progress, options.shown, global.output, UseColour(STDOUT_FILENO)));
  const bool wants_moves = options.wait || (!options.dry_run && options.order.only_starts());
  return written.ok() && wants_moves ? RebalanceObstacle(*progress) : written;
}

// None of these options goes with `dry_run`, and those that pause do not go with `wait`.
void AddRebalanceOrder(CLI::App& command, RebalanceOrder& order, CLI::Option* dry_run,
                       CLI::Option* wait) {
  using Action = RebalanceOrder::Action;
  const auto add = [&](const char* name, Action action, const char* description) {
    const auto choose = [&order, action] { order.action = action; };
    return command.add_flag_callback(name, choose, description)->excludes(dry_run);
  };
  CLI::Option* pause = add("--pause", Action::kPause, "Start no move, and halt those in progress");
  CLI::Option* resume = add("--resume", Action::kResume, "End a pause");
  CLI::Option* cancel = add("--cancel", Action::kCancel, "Pause, and undo the moves in progress");
  pause->excludes(resume, cancel, wait);
  cancel->excludes(resume, wait);
  const auto set_rate = [&order](const std::string& text) {
    const Result<uint64_t> rate = ParseSize(text == "off" ? "0" : text);
    if (!rate.ok()) throw CLI::ValidationError("--rate", std::string(rate.status().message()));
    order.rate = *rate;
  };
  command
      .add_option_function<std::string>(
          "--rate", set_rate,
          "Bytes per second that a broker receives for moves; 0 or off: no limit")
      ->type_name("SIZE")
      ->excludes(dry_run);
  AddOptional(command, "--max-disk-use", "PERCENT", order.max_disk_use,
              "No move or repair fills a disk beyond this; 0 restores the default")
      ->check(CLI::Range(0, 99).description(""))
      ->excludes(dry_run);
}

CommandEnd ChangePins(const GlobalOptions& global, const Client& client,
                      const PinOptions& options) {
  PlacementAdmin admin(client);
  const auto change =
      options.release ? &PlacementAdmin::ReleasePartitions : &PlacementAdmin::PinPartitions;
  const Result<uint32_t> changed = (admin.*change)(options.topic, options.partitions);
  if (!changed.ok()) return changed.status();
  Note(global, (options.release ? "released " : "pinned ") + CountText(*changed, "partition"));
  return Status();
}

void AddPinArguments(CLI::App& command, CommandContext& context, bool release) {
  auto options = std::make_shared<PinOptions>();
  options->release = release;
  command.add_option("TOPIC", options->topic, "Name of the topic")->required();
  command.add_option("PARTITION", options->partitions,
                     "Numbers of the partitions; without any, all of the topic");
  AddCommonOptions(command, context.options, {});
  SetClientAction(command, context, ChangePins, options);
}

}  // namespace

void AddClusterRebalance(CLI::App& cluster, CommandContext& context) {
  auto options = std::make_shared<ClusterRebalanceOptions>();
  CLI::App* command =
      AddCommand(cluster, "rebalance", "Spread replicas evenly over brokers, disks and racks",
                 {"varve cluster rebalance --dry-run", "varve cluster rebalance --wait",
                  "varve cluster rebalance --rate 50MiB", "varve cluster rebalance --pause"});
  CLI::Option* dry_run = command->add_flag(
      "--dry-run", options->dry_run, "Show the plan and the moves in progress; start nothing");
  CLI::Option* wait =
      command->add_flag("--wait", options->wait, "Show the progress until every move is complete");
  wait->excludes(dry_run);
  AddDuration(*command, "--for", options->patience, "Time limit for --wait")->needs(wait);
  AddRebalanceOrder(*command, options->order, dry_run, wait);
  AddNumber(*command, "--limit", options->shown, "Maximum number of moves in the table");
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetClientAction(*command, context, RebalanceCluster, options);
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
