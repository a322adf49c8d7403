// varve topic add-partitions, varve partition move | transfer, varve broker decommission | replace
#include <algorithm>
#include <chrono>
#include <memory>
#include <thread>

#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "client/cli/topics/topic_output.h"
#include "varve/placement_admin.h"

namespace varve::cli {
namespace {

using std::chrono::steady_clock;

// So often in a row a broker that is to leave may be said to stay.
constexpr int kMostKept = 20;

struct MoveOptions {
  std::string topic;
  uint32_t partition = 0;
  std::vector<uint32_t> nodes;
};

struct LeaveOptions {
  uint32_t node = 0;
  uint32_t replacement = 0;
  bool cancel = false;
  bool wait = false;
  std::chrono::nanoseconds patience = std::chrono::hours(1);
};

CommandEnd AddPartitions(const GlobalOptions& global, const std::string& name, uint32_t partitions,
                         bool dry_run) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  const Result<TopicDescription> topic = Admin(*client).AddPartitions(name, partitions, dry_run);
  if (!topic.ok()) return topic.status();
  return WriteOut(
      RenderTopicDescriptions({*topic}, nullptr, global.output, UseColour(STDOUT_FILENO)));
}

CommandEnd Move(const GlobalOptions& global, const MoveOptions& options) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Status status = Admin(*client).MovePartition({options.topic, options.partition}, options.nodes);
  if (status.ok())
    Note(global, "the move has started; 'varve partition describe " + ShellQuote(options.topic) +
                     " " + std::to_string(options.partition) +
                     "' shows its progress. Rebalancing leaves the partition alone until 'varve "
                     "partition release'");
  return status;
}

CommandEnd Transfer(const GlobalOptions& global, const MoveOptions& options) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  return Admin(*client).TransferLeader({options.topic, options.partition}, options.nodes.front());
}

// A move finishes only when all of the partition's remaining replicas are live.
void NoteOtherBrokersDown(const GlobalOptions& global, Admin& admin, uint32_t leaving) {
  const Result<ClusterStatus> cluster = admin.DescribeCluster();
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

// Until the broker is not in the cluster any more; a broker that cannot be asked is asked again.
Status AwaitLeft(const GlobalOptions& global, const Client& client, const LeaveOptions& options,
                 bool asks_only_leaver) {
  const auto end = steady_clock::now() + options.patience;
  uint64_t shown = UINT64_MAX;
  int kept = 0;
  Status last;
  while (steady_clock::now() < end) {
    const Result<ClusterDescription> cluster = Admin(client).GetCluster();
    last = cluster.status();
    if (asks_only_leaver && last.reason() == "BROKER_LEFT") return Status();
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
    if (found != nullptr && found->leaving && found->replicas != shown && !global.quiet)
      WriteErr(std::to_string(found->replicas) + " partitions remain to be moved\n");
    if (found != nullptr && found->leaving) shown = found->replicas;
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
  }
  if (!last.ok()) return last;
  return LocalError("the broker has not left yet; the decommissioning continues", 0,
                    "Look for the cause with 'varve doctor', and wait again.");
}

CommandEnd Leave(const GlobalOptions& global, const LeaveOptions& options) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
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
  if (Status status = AwaitLeft(global, *client, options, asks_only_leaver); !status.ok())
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

void AddTopicAddPartitions(CLI::App& topic, CommandContext& context) {
  struct Options {
    std::string name;
    uint32_t partitions = 0;
    bool dry_run = false;
  };
  auto options = std::make_shared<Options>();
  CLI::App* command = AddCommand(topic, "add-partitions", "Add partitions to a topic",
                                 {"varve topic add-partitions orders --partitions 12",
                                  "varve topic add-partitions orders --partitions 12 --dry-run"});
  command->add_option("NAME", options->name, "Name of the topic")->required();
  command->add_option("--partitions", options->partitions, "New total number of partitions")
      ->type_name("N")
      ->required();
  command->add_flag("--dry-run", options->dry_run, "Validate the request; change nothing");
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  command->callback([&context, options] {
    context.action = [&context, options] {
      return AddPartitions(context.options, options->name, options->partitions, options->dry_run);
    };
  });
}

void AddPartitionMoves(CLI::App& partition, CommandContext& context) {
  auto move = std::make_shared<MoveOptions>();
  CLI::App* command = AddCommand(
      partition, "move", "Move the replicas of a partition",
      {"varve partition move orders 3 --to 4,1,2", "varve partition move orders 3 --to 2,3"});
  command->add_option("TOPIC", move->topic, "Name of the topic")->required();
  command->add_option("PARTITION", move->partition, "Number of the partition")->required();
  command
      ->add_option("--to", move->nodes, "Node ids of all replicas, with the preferred leader first")
      ->delimiter(',')
      ->type_name("NODE,...")
      ->required();
  AddCommonOptions(*command, context.options, {});
  command->callback([&context, move] {
    context.action = [&context, move] { return Move(context.options, *move); };
  });
  auto transfer = std::make_shared<MoveOptions>();
  transfer->nodes.resize(1);
  command = AddCommand(partition, "transfer", "Transfer the leadership of a partition",
                       {"varve partition transfer orders 3 --to 2",
                        "varve partition transfer orders 0 --to 1 --server db2:9640"});
  command->add_option("TOPIC", transfer->topic, "Name of the topic")->required();
  command->add_option("PARTITION", transfer->partition, "Number of the partition")->required();
  command->add_option("--to", transfer->nodes.front(), "Node id of the new leader")
      ->type_name("NODE")
      ->required();
  AddCommonOptions(*command, context.options, {});
  command->callback([&context, transfer] {
    context.action = [&context, transfer] { return Transfer(context.options, *transfer); };
  });
}

void AddBrokerMoves(CLI::App& broker, CommandContext& context) {
  auto leave = std::make_shared<LeaveOptions>();
  CLI::App* command = AddCommand(
      broker, "decommission", "Move a broker's replicas to other brokers, then remove it",
      {"varve broker decommission 3 --wait", "varve broker decommission 3 --cancel"});
  command->add_option("NODE", leave->node, "Node id of the broker")->required();
  command->add_flag("--cancel", leave->cancel, "Cancel the decommissioning");
  AddWait(*command, *leave);
  AddCommonOptions(*command, context.options, {});
  command->callback([&context, leave] {
    context.action = [&context, leave] { return Leave(context.options, *leave); };
  });
  auto replace = std::make_shared<LeaveOptions>();
  command =
      AddCommand(broker, "replace", "Move a broker's replicas to one other broker, then remove it",
                 {"varve broker replace 3 --with 4", "varve broker replace 3 --with 4 --wait"});
  command->add_option("NODE", replace->node, "Node id of the broker to remove")->required();
  command->add_option("--with", replace->replacement, "Node id of its replacement")
      ->type_name("NODE")
      ->required();
  AddWait(*command, *replace);
  AddCommonOptions(*command, context.options, {});
  command->callback([&context, replace] {
    context.action = [&context, replace] { return Leave(context.options, *replace); };
  });
}

}  // namespace varve::cli
