// varve group list | describe | lag | reset | delete
#include <poll.h>
#include <unistd.h>

#include <chrono>
#include <memory>

#include "client/cli/command_options.h"
#include "client/cli/group_output.h"
#include "client/cli/position.h"
#include "client/cli/terminal.h"
#include "varve/admin.h"

namespace varve::cli {
namespace {

struct GroupOptions {
  std::string name;
  std::vector<std::string> names;
  std::string topic;
  std::vector<uint32_t> partitions;
  std::string to;
  std::optional<int64_t> shift;
  bool watch = false;
  bool dry_run = false;
  bool yes = false;
};

CommandEnd ListGroups(const GlobalOptions& global) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  const Result<GroupSurvey> survey = Admin(*client).ListGroups();
  if (!survey.ok()) return survey.status();
  WarnUnanswered(global, survey->unanswered);
  return WriteOut(RenderGroupList(survey->groups, global.output, UseColour(STDOUT_FILENO)));
}

CommandEnd Describe(const GlobalOptions& global, const GroupOptions& options) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  const Result<GroupDescription> group = Admin(*client).DescribeGroup(options.name);
  if (!group.ok()) return group.status();
  return WriteOut(RenderGroup(*group, global.output, UseColour(STDOUT_FILENO)));
}

CommandEnd Lag(const GlobalOptions& global, const GroupOptions& options) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  if (options.watch) CatchInterrupts();
  while (true) {
    const Result<GroupDescription> group = Admin(*client).DescribeGroup(options.name);
    if (!group.ok()) return group.status();
    const Status written =
        WriteOut(RenderGroupLag(*group, global.output, UseColour(STDOUT_FILENO)));
    if (!written.ok() || !options.watch) return written;
    pollfd interrupt{InterruptFd(), POLLIN, 0};
    if (::poll(&interrupt, 1, 1'000) != 0) return Status();
    if (global.output == OutputFormat::kTable) (void)WriteOut("\n");
  }
}

// The broker moves an offset that is outside the log to the nearest one inside. That is printed
// even with --quiet, because the group then skips or repeats records.
void WarnIfMoved(const OffsetReset& reset, const OffsetResetResult& result) {
  if (!result.status.ok()) return;
  if (reset.shift
          ? result.offset - result.former_offset == *reset.shift
          : reset.to.kind != StartPosition::Kind::kOffset || result.offset == reset.to.value)
    return;
  const std::string asked = reset.shift ? "the offset shifted by " + std::to_string(*reset.shift)
                                        : "offset " + std::to_string(reset.to.value);
  constexpr int64_t kLooksLikeTime = 1'000'000'000;
  WriteErrLine("warning: " + asked + " is outside the log of partition " +
               std::to_string(result.partition.partition) + " and was moved to " +
               std::to_string(result.offset) +
               (!reset.shift && reset.to.value >= kLooksLikeTime
                    ? "; for a time, write @ and the milliseconds since the epoch"
                    : ""));
}

CommandEnd Reset(const GlobalOptions& global, const GroupOptions& options) {
  if (options.to.empty() == !options.shift)
    return UsageError("exactly one new position is required", "Give --to or --shift.");
  OffsetReset reset{.topic = options.topic, .partitions = options.partitions, .to = {}};
  reset.shift = options.shift;
  if (!options.to.empty()) {
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    const Result<FromPosition> to = ParsePosition(
        options.to, std::chrono::duration_cast<std::chrono::milliseconds>(now).count());
    if (!to.ok()) return to.status();
    if (to->kind == FromPosition::Kind::kBeforeEnd)
      return UsageError("\"" + options.to + "\" is not an absolute position",
                        "To move back from the committed offset, use --shift " + options.to);
    reset.to = to->position;
  }
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  const Result<std::vector<OffsetResetResult>> results =
      Admin(*client).ResetOffsets(options.name, {reset}, options.dry_run);
  if (!results.ok()) return results.status();
  if (Status status = WriteOut(RenderResets(*results, global.output, UseColour(STDOUT_FILENO)));
      !status.ok())
    return status;
  for (const OffsetResetResult& result : *results) WarnIfMoved(reset, result);
  if (options.dry_run) Note(global, "nothing was changed");
  for (const OffsetResetResult& result : *results)
    if (!result.status.ok()) return {kExitPartial, result.status};
  return Status();
}

// Deletion needs a yes: typed, or --yes where nobody can type.
Status Confirm(const GroupOptions& options) {
  if (options.yes || options.dry_run) return Status();
  std::string question = "Delete";
  for (const std::string& name : options.names) question += " " + ShellQuote(name);
  return ConfirmDeletion(question + " with all committed offsets?",
                         "deleting a group deletes its committed offsets");
}

CommandEnd Delete(const GlobalOptions& global, const GroupOptions& options) {
  if (Status status = Confirm(options); !status.ok()) return status;
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
  size_t deleted = 0;
  for (const std::string& name : options.names) {
    const Status status =
        options.dry_run ? admin.DescribeGroup(name).status() : admin.DeleteGroup(name);
    if (!status.ok()) return deleted > 0 ? CommandEnd(kExitPartial, status) : CommandEnd(status);
    ++deleted;
    Note(global, "group \"" + name + (options.dry_run ? "\" would be deleted" : "\" deleted"));
  }
  return Status();
}

using Action = CommandEnd (*)(const GlobalOptions&, const GroupOptions&);

void Finish(CLI::App& command, CommandContext& context, std::shared_ptr<GroupOptions> options,
            Action action) {
  AddCommonOptions(command, context.options, {"table", "json", "jsonl"});
  command.callback([&context, options, action] {
    context.action = [&context, options, action] { return action(context.options, *options); };
  });
}

void AddViews(CLI::App& group, CommandContext& context) {
  CLI::App* list = AddCommand(group, "list", "List the consumer groups by name",
                              {"varve group list", "varve group list -o jsonl | jq -r .group"});
  AddCommonOptions(*list, context.options, {"table", "json", "jsonl"});
  list->callback([&context] { context.action = [&] { return ListGroups(context.options); }; });

  auto described = std::make_shared<GroupOptions>();
  CLI::App* describe =
      AddCommand(group, "describe", "Show a group's members, assignments and committed offsets",
                 {"varve group describe billing",
                  "varve group describe billing -o json | jq '.members[].member'"});
  describe->add_option("NAME", described->name, "Name of the group")->required();
  Finish(*describe, context, described, Describe);

  auto lagging = std::make_shared<GroupOptions>();
  CLI::App* lag = AddCommand(group, "lag", "Show a group's lag for each partition",
                             {"varve group lag billing --watch",
                              "varve group lag billing -o json | jq 'map(.lag_records) | add'"});
  lag->add_option("NAME", lagging->name, "Name of the group")->required();
  lag->add_flag("-w,--watch", lagging->watch, "Refresh every second until interrupted");
  Finish(*lag, context, lagging, Lag);
}

void AddReset(CLI::App& group, CommandContext& context) {
  auto options = std::make_shared<GroupOptions>();
  CLI::App* reset =
      AddCommand(group, "reset", "Reset the committed offsets of an empty group",
                 {"varve group reset billing --topic orders --to @2h --dry-run",
                  "varve group reset billing --topic orders --partition 3 --shift -100"});
  reset->add_option("NAME", options->name, "Name of the group")->required();
  reset->add_option("--topic", options->topic, "Topic whose offsets are reset")
      ->type_name("NAME")
      ->required();
  reset
      ->add_option("-p,--partition", options->partitions,
                   "Partition to reset; repeatable; default: all")
      ->type_name("N");
  reset
      ->add_option("--to", options->to,
                   "New position: start, end, an offset, @2h (two hours ago) or an RFC 3339 time")
      ->type_name("POSITION");
  reset
      ->add_option("--shift", options->shift,
                   "Move the committed offset by this many offsets; negative moves back")
      ->type_name("N");
  reset->add_flag("--dry-run", options->dry_run, "Show the new offsets; change nothing");
  Finish(*reset, context, options, Reset);
}

void AddGroupDelete(CLI::App& group, CommandContext& context) {
  auto options = std::make_shared<GroupOptions>();
  CLI::App* command = AddCommand(
      group, "delete", "Delete empty groups and their committed offsets",
      {"varve group delete billing --dry-run", "varve group delete billing audit --yes"});
  command->add_option("NAME", options->names, "Names of the groups")->required();
  command->add_flag("-y,--yes", options->yes, "Do not ask; required without a terminal");
  command->add_flag("--dry-run", options->dry_run, "Show what would be deleted; delete nothing");
  Finish(*command, context, options, Delete);
}

}  // namespace

void AddGroupCommands(CLI::App& root, CommandContext& context) {
  CLI::App* group = root.add_subcommand("group", "Inspect, reset and delete consumer groups");
  group->require_subcommand(1);
  AddViews(*group, context);
  AddReset(*group, context);
  AddGroupDelete(*group, context);
}

}  // namespace varve::cli
