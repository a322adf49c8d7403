// varve topic add-partitions, varve partition move | transfer
#include <memory>

#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "client/cli/topics/topic_output.h"

namespace varve::cli {
namespace {

struct MoveOptions {
  std::string topic;
  uint32_t partition = 0;
  std::vector<uint32_t> nodes;
};

CommandEnd AddPartitions(const GlobalOptions& global, const std::string& name, uint32_t partitions,
                         bool dry_run) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  const Result<TopicDescription> topic = Admin(*client).AddPartitions(name, partitions, dry_run);
  if (!topic.ok()) return topic.status();
  return PrintChangedTopic(global, *client, *topic);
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

}  // namespace varve::cli
