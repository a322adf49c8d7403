#include "client/cli/groups/delete_offsets_command.h"

#include <memory>
#include <string>

#include "client/cli/core/consent.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "common/base/text.h"
#include "varve/admin.h"

namespace varve::cli {
namespace {

struct DeleteOffsetsOptions {
  std::string name;
  std::string topic;
  bool dry_run = false;
  bool yes = false;
};

// Such as "3 unread records".
Result<std::string> UnreadRecordsText(Admin& admin, const DeleteOffsetsOptions& options) {
  const Result<GroupDescription> group = admin.DescribeGroup(options.name);
  if (!group.ok()) return group.status();
  uint64_t unread = 0;
  bool is_known = true;
  for (const GroupPartition& each : group->partitions) {
    if (each.partition.topic != options.topic) continue;
    unread += static_cast<uint64_t>(each.lag_records.value_or(0));
    is_known = is_known && each.lag_records.has_value();
  }
  return (is_known ? "" : "at least ") + CountText(unread, "unread record");
}

CommandEnd DeleteGroupOffsets(const GlobalOptions& global, const DeleteOffsetsOptions& options) {
  const Status agreed = PreviewAndConfirm(
      global, options, DeleteGroupOffsets,
      "Delete the offsets of " + QuoteText(options.name) + " in " + QuoteText(options.topic) + "?",
      "the group loses its position in the topic");
  if (!agreed.ok()) return agreed;
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
  const Result<uint32_t> partitions =
      admin.DeleteGroupOffsets(options.name, options.topic, options.dry_run);
  if (!partitions.ok()) return partitions.status();
  const std::string group = "group " + QuoteText(options.name);
  const std::string topic = "topic " + QuoteText(options.topic);
  const std::string offsets = " (offsets in " + CountText(*partitions, "partition");
  if (*partitions == 0) {
    Note(global, group + " has no offsets in " + topic);
  } else if (options.dry_run) {
    const Result<std::string> unread = UnreadRecordsText(admin, options);
    if (!unread.ok()) return unread.status();
    Note(global, group + " would give up " + topic + offsets + ", " + *unread + ")");
  } else {
    Note(global, group + " has given up " + topic + offsets + ")");
  }
  return Status();
}

}  // namespace

void AddDeleteOffsetsCommand(CLI::App& group, CommandContext& context) {
  auto options = std::make_shared<DeleteOffsetsOptions>();
  CLI::App* command = AddCommand(group, "delete-offsets",
                                 "Delete a group's offsets in a topic that it no longer reads",
                                 {"varve group delete-offsets billing --topic refunds --dry-run",
                                  "varve group delete-offsets billing --topic refunds --yes"});
  command->add_option("NAME", options->name, "Name of the group")->required();
  AddValue(*command, "--topic", "NAME", options->topic,
           "Topic to give up. Consumers of other topics may go on running")
      ->required();
  command->add_flag("-y,--yes", options->yes, "Do not ask; required without a terminal");
  command->add_flag("--dry-run", options->dry_run, "Show what would be deleted; delete nothing");
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetAction(*command, context, DeleteGroupOffsets, options);
}

}  // namespace varve::cli
