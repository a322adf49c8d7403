// varve broker decommission | replace
#include <algorithm>
#include <chrono>
#include <memory>

#include "client/cli/cluster/rebalance_output.h"
#include "client/cli/cluster/wait_loop.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "varve/placement_admin.h"

namespace varve::cli {
namespace {

// So often in a row a broker that is to leave may be said to stay.
constexpr int kMostKept = 20;

struct LeaveOptions {
  uint32_t node = 0;
  uint32_t replacement = 0;
  bool cancel = false;
  bool wait = false;
  std::chrono::nanoseconds patience = std::chrono::hours(1);
};

// A move finishes only when all of the partition's remaining replicas are live.
void NoteOtherBrokersDown(const GlobalOptions& global, Admin& admin, uint32_t leaving) {
  const Result<ClusterStatus> cluster = admin.DescribeHealth();
  if (!cluster.ok()) return;
  for (const BrokerStatus& broker : cluster->brokers)
    if (broker.node != leaving && !broker.status.ok())
      Note(global, "broker " + std::to_string(broker.node) +
                       " does not answer; partitions with a replica there wait until it is "
                       "started, replaced or decommissioned too");
}

enum class Departure { kUnknown, kLeaving, kLeft, kStays };

// Only the controller knows for certain: another broker's list may be out of date, and a broker
// that has left still lists itself. `listed` counts where the controller cannot be asked at all.
Departure ConfirmDeparture(const Client& client, uint32_t node, Departure listed) {
  const Result<RebalanceStatus> plan = PlacementAdmin(client).DescribeRebalance();
  if (!plan.ok()) return plan.status().retryable() ? Departure::kUnknown : listed;
  const auto broker = std::ranges::find(plan->brokers, node, &BrokerShare::node);
  if (broker == plan->brokers.end()) return Departure::kLeft;
  return broker->state == "leaving" ? Departure::kLeaving : Departure::kStays;
}

std::string DepartureText(const Client& client, uint64_t partitions) {
  std::string text = std::to_string(partitions) + " partitions remain to be moved";
  const Result<RebalanceStatus> progress = PlacementAdmin(client).DescribeRebalance();
  if (!progress.ok()) return text;
  if (const std::string bytes = RebalanceBytesText(*progress); !bytes.empty()) text += "; " + bytes;
  if (const Status obstacle = RebalanceObstacle(*progress); !obstacle.ok())
    text += "; " + std::string(obstacle.message());
  return text;
}

// Until the broker is not in the cluster any more; a broker that cannot be asked is asked again.
Status AwaitLeft(const GlobalOptions& global, const Client& client, const LeaveOptions& options,
                 bool asks_only_leaver) {
  WaitLoop loop(global, options.patience);
  int kept = 0;
  Status last;
  do {
    const Result<ClusterDescription> cluster = Admin(client).GetCluster();
    last = cluster.status();
    if (asks_only_leaver && HasReason(last, Reason::BROKER_LEFT)) return Status();
    const BrokerDescription* found = nullptr;
    if (cluster.ok())
      for (const BrokerDescription& broker : cluster->brokers)
        if (broker.node == options.node) found = &broker;
    Departure departure = Departure::kUnknown;
    if (cluster.ok() && (found == nullptr || !found->leaving))
      departure = ConfirmDeparture(client, options.node,
                                   found == nullptr ? Departure::kLeft : Departure::kStays);
    if (departure == Departure::kLeft) return Status();
    kept = departure == Departure::kStays ? kept + 1 : 0;
    if (kept > kMostKept)
      return LocalError("the decommissioning was cancelled, so the broker stays", 0,
                        "See 'varve broker list'.");
    if (found != nullptr && found->leaving && loop.line_due())
      loop.Show(DepartureText(client, found->replicas));
  } while (loop.Next());
  if (!last.ok()) return last;
  return LocalError("the broker has not left yet; the decommissioning continues", 0,
                    "Look for the cause with 'varve doctor', and wait again.");
}

CommandEnd Leave(const GlobalOptions& global, const Client& client, const LeaveOptions& options) {
  Admin admin(client);
  if (options.cancel) return admin.KeepBroker(options.node);
  bool asks_only_leaver = false;
  if (options.wait && global.server.find(',') == std::string::npos) {
    const Result<ClusterDescription> cluster = admin.GetCluster();
    if (!cluster.ok()) return cluster.status();
    asks_only_leaver = cluster->answering_node == options.node;
  }
  if (Status status = admin.RemoveBroker(options.node, options.replacement); !status.ok())
    return status;
  if (!options.wait) {
    if (!global.quiet)
      WriteErr(
          "decommissioning has started; keep the broker running until it is gone from 'varve "
          "broker list'\n");
    return Status();
  }
  NoteOtherBrokersDown(global, admin, options.node);
  if (Status status = AwaitLeft(global, client, options, asks_only_leaver); !status.ok())
    return status;
  if (!global.quiet)
    WriteErr("node " + std::to_string(options.node) + " has left; it can be stopped\n");
  return Status();
}

void AddWait(CLI::App& command, LeaveOptions& options) {
  command.add_flag("--wait", options.wait, "Wait until the broker has left the cluster");
  AddDuration(command, "--for", options.patience, "Time limit for --wait");
}

}  // namespace

void AddBrokerMoves(CLI::App& broker, CommandContext& context) {
  auto leave = std::make_shared<LeaveOptions>();
  CLI::App* command = AddCommand(
      broker, "decommission", "Move a broker's replicas to other brokers, then remove it",
      {"varve broker decommission 3 --wait", "varve broker decommission 3 --cancel"});
  command->add_option("NODE", leave->node, "Node id of the broker")->required();
  command->add_flag("--cancel", leave->cancel, "Cancel the decommissioning");
  AddWait(*command, *leave);
  AddCommonOptions(*command, context.options, {});
  SetClientAction(*command, context, Leave, leave);
  auto replace = std::make_shared<LeaveOptions>();
  command =
      AddCommand(broker, "replace", "Move a broker's replicas to one other broker, then remove it",
                 {"varve broker replace 3 --with 4", "varve broker replace 3 --with 4 --wait"});
  command->add_option("NODE", replace->node, "Node id of the broker to remove")->required();
  AddValue(*command, "--with", "NODE", replace->replacement, "Node id of its replacement")
      ->required();
  AddWait(*command, *replace);
  AddCommonOptions(*command, context.options, {});
  SetClientAction(*command, context, Leave, replace);
}

}  // namespace varve::cli
