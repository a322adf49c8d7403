// varve cluster list | describe, varve broker list | describe, varve partition list | describe,
// varve doctor
#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <memory>

#include "absl/strings/str_split.h"
#include "client/cli/cluster/bundle.h"
#include "client/cli/cluster/doctor_output.h"
#include "client/cli/cluster/kafka_probe.h"
#include "client/cli/cluster/replication_notes.h"
#include "client/cli/cluster/security_notes.h"
#include "client/cli/core/cluster_output.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "client/cli/hosts/prepare_command.h"
#include "client/cli/queues/queue_commands.h"

namespace varve::cli {
namespace {

struct PartitionOptions {
  std::string topic;
  uint32_t partition = 0;
  bool under_replicated = false;
  bool leaderless = false;
};

// Each address is asked by itself: they may lead to different clusters.
CommandEnd ListClusters(const GlobalOptions& global) {
  std::vector<ReachedCluster> reached;
  bool answered = false;
  for (const absl::string_view server : absl::StrSplit(global.server, ',')) {
    GlobalOptions alone = global;
    alone.server = std::string(server);
    const Result<Client> client = Connect(alone);
    if (!client.ok()) return client.status();
    reached.push_back({alone.server, Admin(*client).DescribeHealth()});
    answered = answered || reached.back().cluster.ok();
  }
  if (!answered) return reached.front().cluster.status();
  return WriteOut(RenderClusterList(reached, global.output, UseColour(STDOUT_FILENO)));
}

CommandEnd DescribeCluster(const GlobalOptions& global, const Client& client) {
  Admin admin(client);
  const Result<ClusterStatus> cluster = admin.DescribeHealth();
  if (!cluster.ok()) return cluster.status();
  const Result<PartitionReport> metadata = admin.DescribeMetadata();
  if (!metadata.ok()) return metadata.status();
  const Result<std::vector<TopicDescription>> topics = admin.ListTopics(true);
  if (!topics.ok()) return topics.status();
  const Result<PartitionSurvey> survey = admin.DescribePartitions("");
  if (!survey.ok()) return survey.status();
  const Result<std::vector<BrokerRegistration>> members = PlacementAdmin(client).ListBrokers();
  if (!members.ok()) return members.status();
  return WriteOut(RenderCluster(*cluster, *metadata, JoinPartitions(*topics, *survey),
                                global.output, UseColour(STDOUT_FILENO), *members));
}

CommandEnd ListBrokers(const GlobalOptions& global, const Client& client) {
  const Result<ClusterStatus> cluster = Admin(client).DescribeHealth();
  if (!cluster.ok()) return cluster.status();
  const Result<std::vector<BrokerRegistration>> members = PlacementAdmin(client).ListBrokers();
  if (!members.ok()) return members.status();
  return WriteOut(RenderBrokerList(*cluster, global.output, UseColour(STDOUT_FILENO), *members));
}

CommandEnd DescribeBroker(const GlobalOptions& global, const Client& client, uint32_t node) {
  const Result<ClusterStatus> cluster = Admin(client).DescribeHealth();
  if (!cluster.ok()) return cluster.status();
  const Result<std::vector<BrokerRegistration>> members = PlacementAdmin(client).ListBrokers();
  if (!members.ok()) return members.status();
  for (const BrokerStatus& broker : cluster->brokers) {
    if (broker.node != node) continue;
    return WriteOut(
        RenderBroker(*cluster, broker, global.output, UseColour(STDOUT_FILENO), *members));
  }
  return UsageError("the cluster has no node " + std::to_string(node),
                    "Choose one of 'varve broker list'.");
}

// Of one topic, or of all.
Result<std::vector<PartitionView>> LookAtPartitions(const GlobalOptions& global,
                                                    const std::string& topic) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
  Result<std::vector<TopicDescription>> topics = std::vector<TopicDescription>();
  if (topic.empty()) {
    topics = admin.ListTopics(true);
    if (!topics.ok()) return topics.status();
  } else {
    Result<TopicDescription> one = admin.GetTopic(topic);
    if (!one.ok()) return one.status();
    topics->push_back(std::move(*one));
  }
  const Result<PartitionSurvey> survey = admin.DescribePartitions(topic);
  if (!survey.ok()) return survey.status();
  WarnUnanswered(global, survey->unanswered);
  return JoinPartitions(*topics, *survey);
}

CommandEnd ListPartitions(const GlobalOptions& global, const PartitionOptions& options) {
  Result<std::vector<PartitionView>> partitions = LookAtPartitions(global, options.topic);
  if (!partitions.ok()) return partitions.status();
  std::erase_if(*partitions, [&](const PartitionView& partition) {
    return (options.under_replicated && !partition.under_replicated()) ||
           (options.leaderless && !partition.leaderless());
  });
  return WriteOut(RenderPartitionList(*partitions, global.output, UseColour(STDOUT_FILENO)));
}

CommandEnd DescribePartition(const GlobalOptions& global, const PartitionOptions& options) {
  const Result<std::vector<PartitionView>> partitions = LookAtPartitions(global, options.topic);
  if (!partitions.ok()) return partitions.status();
  for (const PartitionView& partition : *partitions)
    if (partition.placed.partition == options.partition)
      return WriteOut(RenderPartition(partition, global.output, UseColour(STDOUT_FILENO)));
  return RefusalError("UNKNOWN_PARTITION",
                      "topic \"" + options.topic + "\" has " + std::to_string(partitions->size()) +
                          " partitions, and no partition " + std::to_string(options.partition),
                      "Choose one of 'varve topic describe'.");
}

// A broker that clients cannot reach is a finding, so this command forwards only when told to.
CommandEnd Doctor(GlobalOptions global, size_t shown, std::chrono::nanoseconds queue_wait,
                  const std::string& bundle, bool tunnel) {
  global.forwarding = tunnel;
  const Result<Client> connected = Connect(global);
  if (!connected.ok()) return connected.status();
  const Client& client = *connected;
  Result<ClusterHealth> cluster = Admin(client).DescribeHealth();
  if (!cluster.ok() && !bundle.empty())
    return WriteBundle(global, client, bundle, cluster.status());
  if (!cluster.ok()) return cluster.status();
  if (!tunnel)
    for (const std::string& note : ProbeKafkaAddresses(*cluster, global.security))
      std::cerr << "note: " << note << "\n";
  const auto answered = [](const BrokerStatus& broker) { return broker.status.ok(); };
  if (!tunnel && std::ranges::none_of(cluster->brokers, answered))
    std::cerr << "note: no broker answers at the address that it advertises; behind a port-forward "
                 "or a tunnel, add --tunnel\n";
  for (const std::string& line : SecurityNotes(*cluster, client)) std::cerr << line << "\n";
  // Without a controller, the listing might wait for its whole timeout.
  if (cluster->controller_node != 0 && cluster->brokers.size() >= kTolerantReplicas) {
    // Only a listing with partitions has the settings.
    if (const auto topics = Admin(client).ListTopics(true); topics.ok())
      for (const std::string& note : ReplicationNotes(*cluster, *topics))
        std::cerr << "note: " << note << "\n";
  }
  if (const auto note = UnknownMachinesNote(*cluster)) std::cerr << "note: " << *note << "\n";
  CheckQueues(global, queue_wait, *cluster);
  if (!bundle.empty())
    return WriteBundle(global, client, bundle,
                       RenderDoctor(*cluster, shown, OutputFormat::kJson, false));
  const Status written =
      WriteOut(RenderDoctor(*cluster, shown, global.output, UseColour(STDOUT_FILENO)));
  if (!written.ok()) return written;
  return {DoctorExitCode(*cluster), Status()};
}

void AddPartitionList(CLI::App& partition, CommandContext& context) {
  auto options = std::make_shared<PartitionOptions>();
  CLI::App* command =
      AddCommand(partition, "list", "List partitions with their leader, replicas and problems",
                 {"varve partition list", "varve partition list --under-replicated",
                  "varve partition list --topic orders -o jsonl"});
  AddValue(*command, "--topic", "NAME", options->topic, "Only this topic");
  command->add_flag("--under-replicated", options->under_replicated,
                    "Only partitions with fewer in-sync replicas than their replication factor");
  command->add_flag("--leaderless", options->leaderless, "Only partitions without a leader");
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetAction(*command, context, ListPartitions, options);
}

void AddPartitionDescribe(CLI::App& partition, CommandContext& context) {
  auto options = std::make_shared<PartitionOptions>();
  CLI::App* command = AddCommand(
      partition, "describe", "Show every replica of a partition, its state and its lag",
      {"varve partition describe orders 0", "varve partition describe orders 0 -o json"});
  command->add_option("TOPIC", options->topic, "Name of the topic")->required();
  command->add_option("PARTITION", options->partition, "Number of the partition")->required();
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetAction(*command, context, DescribePartition, options);
}

}  // namespace

void AddBrokerViews(CLI::App& broker, CommandContext& context) {
  CLI::App* list =
      AddCommand(broker, "list", "List the brokers with their state and replica counts",
                 {"varve broker list", "varve broker list -o jsonl | jq .leaders"});
  AddCommonOptions(*list, context.options, {"table", "json", "jsonl"});
  SetClientAction(*list, context, ListBrokers);
  auto node = std::make_shared<uint32_t>(0);
  CLI::App* describe =
      AddCommand(broker, "describe", "Show one broker and its view of its peers",
                 {"varve broker describe 2", "varve broker describe 2 -o json | jq .peers"});
  describe->add_option("NODE", *node, "Node id of the broker")->required();
  AddCommonOptions(*describe, context.options, {"table", "json"});
  SetClientAction(*describe, context, DescribeBroker, node);
  AddBrokerCanStop(broker, context);
  AddBrokerMaintenance(broker, context);
}

void AddClusterCommands(CLI::App& root, CommandContext& context) {
  CLI::App* cluster = AddCommandGroup(
      root, "cluster", "Prepare, inspect, configure, rebalance and upgrade the cluster");
  CLI::App* list = AddCommand(
      *cluster, "list", "Show the cluster behind each --server address, and its health",
      {"varve cluster list", "varve cluster list -s db1:9640,db2:9640 -o jsonl | jq .cluster_id"});
  AddCommonOptions(*list, context.options, {"table", "json", "jsonl"});
  SetAction(*list, context, ListClusters);
  CLI::App* describe =
      AddCommand(*cluster, "describe", "Show brokers, controller, metadata group and health",
                 {"varve cluster describe", "varve cluster describe -o json"});
  AddCommonOptions(*describe, context.options, {"table", "json"});
  SetClientAction(*describe, context, DescribeCluster);
  AddClusterPrepare(*cluster, context);
  AddClusterEvents(*cluster, context);
  AddClusterRebalance(*cluster, context);
  AddClusterSettings(*cluster, context);
  AddClusterFinalizeUpgrade(*cluster, context);
  CLI::App* partition = AddCommandGroup(root, "partition", "Inspect and move partitions");
  AddPartitionList(*partition, context);
  AddPartitionDescribe(*partition, context);
  AddPartitionMoves(*partition, context);
  AddPartitionPins(*partition, context);
  AddPartitionRecover(*partition, context);
}

void AddDoctorCommand(CLI::App& root, CommandContext& context) {
  auto shown = std::make_shared<size_t>(50);
  CLI::App* command = AddCommand(
      root, "doctor", "Report the cluster's problems, their age and what to do about them",
      {"varve doctor", "varve doctor -o json | jq '.conditions[] | select(.age_ms > 60000)'",
       "varve doctor --bundle bundle.json"});
  AddNumber(*command, "--limit", *shown, "Maximum number of conditions in the table");
  auto queue_wait = std::make_shared<std::chrono::nanoseconds>(std::chrono::minutes(5));
  AddDuration(*command, "--queue-wait", *queue_wait,
              "Report a queue whose messages nobody has taken for this long");
  auto bundle = std::make_shared<std::string>();
  command
      ->add_option("--bundle", *bundle,
                   "Write the conditions, events, settings and metrics of all brokers to this new "
                   "file, for a bug report; - is standard output")
      ->type_name("FILE")
      ->check([](const std::string& path) { return path.empty() ? "the name is empty" : ""; });
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  auto tunnel = std::make_shared<bool>(false);
  command->add_flag("--tunnel", *tunnel,
                    "Do not require that this machine reaches the brokers' advertised addresses");
  SetAction(*command, context, Doctor, shown, queue_wait, bundle, tunnel);
}

}  // namespace varve::cli
