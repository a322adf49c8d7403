// varve topic add-partitions, varve partition move | transfer
#include <memory>

#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "client/cli/topics/change_preview.h"
#include "client/cli/topics/topic_output.h"

namespace varve::cli {
namespace {

struct MoveOptions {
  std::string topic;
  uint32_t partition = 0;
  std::vector<uint32_t> nodes;
};

struct AddPartitionsOptions {
  std::string name;
  uint32_t partitions = 0;
  Consent consent;
};

CommandEnd AddPartitions(const GlobalOptions& global, const Client& client,
                         const AddPartitionsOptions& options) {
  const Result<TopicDescription> checked =
      Admin(client).AddPartitions(options.name, options.partitions, /*validate_only=*/true);
  if (!checked.ok()) return checked.status();
  v1::PreviewTopicChangeRequest change;
  change.mutable_add_partitions()->set_name(options.name);
  change.mutable_add_partitions()->set_partitions(options.partitions);
  const auto confirmed =
      ConfirmLosses(global, client, change, options.consent,
                    "Add partitions to " + ShellQuote(options.name) + " all the same?");
  if (!confirmed.ok()) return confirmed.status();
  if (options.consent.dry_run) return PrintPreviewedTopic(global, *checked, *confirmed);
  Result<Admin> admin = Admin(client).BoundToTopic(checked->id);
  if (!admin.ok()) return admin.status();
  const Result<TopicDescription> topic = admin->AddPartitions(options.name, options.partitions);
  if (!topic.ok()) return topic.status();
  return PrintChangedTopic(global, client, *topic);
}

CommandEnd Move(const GlobalOptions& global, const Client& client, const MoveOptions& options) {
  Status status = Admin(client).MovePartition({options.topic, options.partition}, options.nodes);
  if (status.ok())
    Note(global, "the move has started; 'varve partition describe " + ShellQuote(options.topic) +
                     " " + std::to_string(options.partition) +
                     "' shows its progress. Rebalancing leaves the partition alone until 'varve "
                     "partition release'");
  return status;
}

CommandEnd Transfer(const GlobalOptions& /*global*/, const Client& client,
                    const MoveOptions& options) {
  return Admin(client).TransferLeader({options.topic, options.partition}, options.nodes.front());
}

}  // namespace

void AddTopicAddPartitions(CLI::App& topic, CommandContext& context) {
  auto options = std::make_shared<AddPartitionsOptions>();
  CLI::App* command = AddCommand(topic, "add-partitions", "Add partitions to a topic",
                                 {"varve topic add-partitions orders --partitions 12",
                                  "varve topic add-partitions orders --partitions 12 --dry-run"});
  command->add_option("NAME", options->name, "Name of the topic")->required();
  AddValue(*command, "--partitions", "N", options->partitions, "New total number of partitions")
      ->required();
  AddConsentFlags(*command, options->consent);
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetClientAction(*command, context, AddPartitions, options);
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
  SetClientAction(*command, context, Move, move);
  auto transfer = std::make_shared<MoveOptions>();
  transfer->nodes.resize(1);
  command = AddCommand(partition, "transfer", "Transfer the leadership of a partition",
                       {"varve partition transfer orders 3 --to 2",
                        "varve partition transfer orders 0 --to 1 --server db2:9640"});
  command->add_option("TOPIC", transfer->topic, "Name of the topic")->required();
  command->add_option("PARTITION", transfer->partition, "Number of the partition")->required();
  AddValue(*command, "--to", "NODE", transfer->nodes.front(), "Node id of the new leader")
      ->required();
  AddCommonOptions(*command, context.options, {});
  SetClientAction(*command, context, Transfer, transfer);
}

}  // namespace varve::cli
