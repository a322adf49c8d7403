// varve topic restore, and varve queue restore.

#include <memory>
#include <string>
#include <vector>

#include "client/cli/core/columns.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "client/cli/topics/backup_commands.h"
#include "common/base/text.h"
#include "varve/admin.h"
#include "varve/backup_admin.h"

namespace varve::cli {
namespace {

struct RestoreArguments {
  std::string name;
  std::string new_name;
  std::string point;
  RestoreSource source;
  std::vector<std::string> set;
  bool accept_loss = false;
  bool offsets = false;
  bool no_offsets = false;
  std::optional<int64_t> offset_gap;
};

// `contents` and `attached` count what was restored. Losses and warnings are printed even with
// --quiet.
CommandEnd ShowRestored(const GlobalOptions& global, const RestorePoint& point,
                        const Column& contents, const Column& attached,
                        const std::vector<std::string>& losses,
                        const std::vector<std::string>& warnings) {
  const bool complete = point.complete && losses.empty();
  Row row = RestorePointRow(point, complete);
  AppendColumns(row, {contents,
                      {"bytes", "SIZE", SizeCell(point.bytes)},
                      attached,
                      {"stale_partitions", point.stale_partitions},
                      {"losses", losses},
                      {"warnings", warnings}});
  const Status written = PrintRow(global, std::move(row));
  for (const std::string& warning : warnings) WriteErr("warning: " + EscapeText(warning) + "\n");
  if (!written.ok() || complete) return written;
  for (const std::string& loss : losses) WriteErr(EscapeText(loss) + "\n");
  for (const std::string& stale : point.stale_partitions)
    WriteErr("lacks records: " + EscapeText(stale) + "\n");
  return {kExitPartial, Status()};
}

CommandEnd RestoreOneTopic(const GlobalOptions& global, const RestoreArguments& arguments) {
  const Result<int64_t> time = ParsePoint(arguments.point);
  if (!time.ok()) return time.status();
  const Result<std::vector<TopicSetting>> settings = ParseTopicSettings(arguments.set);
  if (!settings.ok()) return settings.status();
  TopicRestoreOptions options{.source = arguments.source,
                              .accept_loss = arguments.accept_loss,
                              .offset_gap = arguments.offset_gap};
  for (const TopicSetting& setting : *settings)
    options.settings.emplace_back(setting.name, setting.value);
  if (arguments.offsets || arguments.no_offsets) options.offsets = arguments.offsets;
  const Result<Client> client = ConnectPatiently(global);
  if (!client.ok()) return client.status();
  const Result<RestoredTopic> topic =
      BackupAdmin(*client).RestoreTopic({arguments.name, arguments.new_name, *time}, options);
  if (!topic.ok()) return topic.status();
  return ShowRestored(global, topic->point, {"partitions", "PARTITIONS", topic->point.partitions},
                      {"groups", "GROUPS", topic->groups}, topic->losses, topic->warnings);
}

CommandEnd RestoreOneQueue(const GlobalOptions& global, const RestoreArguments& arguments) {
  const Result<int64_t> time = ParsePoint(arguments.point);
  if (!time.ok()) return time.status();
  const Result<Client> client = ConnectPatiently(global);
  if (!client.ok()) return client.status();
  const Result<RestoredQueue> queue = BackupAdmin(*client).RestoreQueue(
      {arguments.name, arguments.new_name, global.virtual_host, *time, arguments.source});
  if (!queue.ok()) return queue.status();
  return ShowRestored(global, queue->point, {"messages", "MESSAGES", queue->messages},
                      {"bindings", "BINDINGS", queue->bindings}, {}, queue->warnings);
}

RestoreArguments& AddRestoreArguments(CLI::App& command, CommandContext& context,
                                      const std::string& default_point,
                                      CommandEnd (*restore)(const GlobalOptions&,
                                                            const RestoreArguments&)) {
  const auto arguments = std::make_shared<RestoreArguments>();
  command.add_option("NAME", arguments->name, "Its name in the backup")->required();
  command.add_option("--as", arguments->new_name, "Restore it under this name");
  command.add_option("--point", arguments->point,
                     "The newest point at or before this time (default: " + default_point + ")");
  AddValue(command, "--store", "URL", arguments->source.store_url,
           "Read another store, which restore.sources must list");
  AddValue(command, "--generation", "ID", arguments->source.generation,
           "Read the backup of another cluster, if --point does not choose it");
  AddValue(command, "--branch", "ID", arguments->source.branch,
           "Choose among the copies of that cluster");
  AddCommonOptions(command, context.options, {"table", "json"});
  SetAction(command, context, restore, arguments);
  return *arguments;
}

}  // namespace

void AddTopicRestore(CLI::App& topic, CommandContext& context) {
  CLI::App* command =
      AddCommand(topic, "restore", "Bring a topic back from the backup",
                 {"varve topic restore orders --offset-gap 0",
                  "varve topic restore orders --as orders-old --point 2026-03-01T12:00:00Z",
                  "varve topic restore orders --as rescued --set retention.ms=unlimited"});
  RestoreArguments& arguments =
      AddRestoreArguments(*command, context, "the last before its deletion", RestoreOneTopic);
  AddValue(*command, "--set", "NAME=VALUE", arguments.set,
           "Replace a setting, such as retention.ms=7d; may be repeated");
  command->add_flag(
      "--offsets", arguments.offsets,
      "Restore the groups' offsets also under a new name or from an unrelated cluster");
  command->add_flag("--no-offsets", arguments.no_offsets, "Give no group an offset")
      ->excludes("--offsets");
  AddOffsetGap(*command, arguments.offset_gap);
  command->add_flag("--accept-loss", arguments.accept_loss,
                    "Leave out the records whose objects are missing or damaged, and list them");
}

void AddQueueRestore(CLI::App& queue, CommandContext& context) {
  CLI::App* command = AddCommand(queue, "restore", "Bring a queue back from the backup",
                                 {"varve queue restore jobs --point 2026-03-01T12:00:00Z",
                                  "varve queue restore jobs --as jobs-old"});
  AddRestoreArguments(*command, context, "the newest", RestoreOneQueue);
}

}  // namespace varve::cli
