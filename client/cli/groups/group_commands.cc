// varve group list | describe | lag | reset | delete | settings
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <numeric>

#include "client/cli/core/command_options.h"
#include "client/cli/core/consent.h"
#include "client/cli/core/hidden_names.h"
#include "client/cli/core/interruptible.h"
#include "client/cli/core/position.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/groups/dead_letter_commands.h"
#include "client/cli/groups/delete_offsets_command.h"
#include "client/cli/groups/group_output.h"
#include "common/base/redrive_topic.h"
#include "common/base/text.h"
#include "varve/admin.h"

namespace varve::cli {
namespace {

struct GroupOptions {
  std::string name;
  std::vector<std::string> names;
  std::vector<std::string> set, unset;
  std::string topic;
  std::vector<uint32_t> partitions;
  std::string to;
  std::optional<int64_t> shift;
  bool all_topics = false;
  bool all_partitions = false;
  bool create = false;
  bool watch = false;
  bool dry_run = false;
  bool yes = false;
};

CommandEnd ListGroups(const GlobalOptions& global, const Client& client) {
  const Result<GroupSurvey> survey = Admin(client).ListGroups();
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
  if (options.watch) {
    CatchInterrupts();
    AcceptInterrupt();
  }
  while (true) {
    const Result<GroupDescription> group =
        Interruptibly([&] { return Admin(*client).DescribeGroup(options.name); });
    if (Interrupted()) return Status();
    if (!group.ok()) return group.status();
    const Status written =
        WriteOut(RenderGroupLag(*group, global.output, UseColour(STDOUT_FILENO)));
    if (!written.ok() || !options.watch) return written;
    if (AwaitInterrupt(std::chrono::seconds(1))) return Status();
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
               std::to_string(result.partition.partition) +
               (reset.topic.empty() ? " of " + result.partition.topic : "") + " and was moved to " +
               std::to_string(result.offset) +
               (!reset.shift && reset.to.value >= kLooksLikeTime
                    ? "; for a time, write @ and the milliseconds since the epoch"
                    : ""));
}

// `reset` for its topic, or without one for each topic in which the group has a committed offset.
Result<std::vector<OffsetReset>> ResetsOfTopics(Admin& admin, const std::string& name,
                                                const OffsetReset& reset) {
  if (!reset.topic.empty()) return std::vector{reset};
  const Result<GroupDescription> group = admin.DescribeGroup(name);
  if (!group.ok()) return group.status();
  std::map<std::string, std::vector<uint32_t>> committed;
  for (const GroupPartition& each : group->partitions)
    if (each.committed >= 0 && !IsRedriveTopic(each.partition.topic))
      committed[each.partition.topic].push_back(each.partition.partition);
  if (committed.empty())
    return UsageError("group \"" + name + "\" has no committed offsets",
                      "Name a topic with --topic.");
  std::vector<OffsetReset> resets;
  for (const auto& [topic, partitions] : committed) {
    resets.push_back(reset);
    resets.back().topic = topic;
    if (reset.shift) resets.back().partitions = partitions;  // the others have nothing to shift
  }
  return resets;
}

// An offset or a shift usually concerns one partition, so it reaches several only on request.
Status CheckResetScope(Admin& admin, const GroupOptions& options,
                       const std::vector<OffsetReset>& resets) {
  const OffsetReset& first = resets.front();
  const bool needs_partition =
      first.shift ? !options.all_topics : first.to.kind == StartPosition::Kind::kOffset;
  if (!needs_partition || options.all_partitions || !options.partitions.empty()) return Status();
  std::string scope = "the group has offsets in " + CountText(resets.size(), "topic");
  if (resets.size() == 1) {
    const Result<TopicDescription> topic = admin.GetTopic(first.topic);
    if (!topic.ok() || topic->partition_count == 1) return topic.status();
    scope = "topic " + QuoteText(first.topic) + " has " +
            CountText(topic->partition_count, "partition");
  }
  return UsageError(
      (first.shift ? "--shift" : "an offset") + (" needs a partition, since " + scope),
      "Name it with --topic and --partition, or add --all-partitions.");
}

// The broker applies an offset or a shift only to partitions that are named.
Status NameResetPartitions(Admin& admin, std::vector<OffsetReset>& resets) {
  for (OffsetReset& reset : resets) {
    if (!reset.partitions.empty()) continue;
    if (!reset.shift && reset.to.kind != StartPosition::Kind::kOffset) continue;
    const Result<TopicDescription> topic = admin.GetTopic(reset.topic);
    if (!topic.ok()) return topic.status();
    reset.partitions.resize(topic->partition_count);
    std::iota(reset.partitions.begin(), reset.partitions.end(), 0U);
  }
  return Status();
}

Result<std::vector<OffsetResetResult>> ApplyResets(Admin& admin, const GroupOptions& options,
                                                   const std::vector<OffsetReset>& resets,
                                                   bool dry_run) {
  auto results = options.create ? admin.CreateOrResetOffsets(options.name, resets, dry_run)
                                : admin.ResetOffsets(options.name, resets, dry_run);
  if (!HasReason(results.status(), Reason::UNKNOWN_GROUP) || options.shift || options.create)
    return results;
  StatusParts error = results.status().parts();
  error.advice =
      "Check the name. To set the offsets of a group that has not run yet, add --create.";
  return Status(std::move(error));
}

// The lag of each partition that the group would read although it has no offset there.
using UncommittedLag = std::map<TopicPartition, int64_t>;

Result<UncommittedLag> FindUncommittedLag(Admin& admin, const std::string& name) {
  UncommittedLag lag;
  const Result<GroupDescription> group = admin.DescribeGroup(name);
  if (HasReason(group.status(), Reason::UNKNOWN_GROUP)) return lag;
  if (!group.ok()) return group.status();
  for (const GroupPartition& each : group->partitions)
    if (each.committed < 0) lag[each.partition] = each.lag_records.value_or(INT64_MAX);
  return lag;
}

// The offsets that the group's positions move over. Those below the log start hold no records.
uint64_t CountSkippedOffsets(Admin& admin, const std::string& group,
                             const UncommittedLag& uncommitted,
                             const std::vector<OffsetResetResult>& results) {
  std::vector<const OffsetResetResult*> forwards;
  std::vector<OffsetReset> to_start;
  for (const OffsetResetResult& each : results) {
    if (!each.status.ok() || each.offset <= each.former_offset) continue;
    if (each.former_offset < 0 && !uncommitted.contains(each.partition)) continue;
    forwards.push_back(&each);
    to_start.push_back({each.partition.topic, {each.partition.partition}, StartPosition::Start()});
  }
  if (forwards.empty()) return 0;
  const auto starts = admin.ResetOffsets(group, to_start, /*dry_run=*/true);
  uint64_t skipped = 0;
  for (size_t i = 0; i < forwards.size(); ++i) {
    const bool known = starts.ok() && i < starts->size() && (*starts)[i].status.ok();
    const int64_t from =
        std::max<int64_t>(forwards[i]->former_offset, known ? (*starts)[i].offset : 0);
    const int64_t most =
        forwards[i]->former_offset < 0 ? uncommitted.at(forwards[i]->partition) : INT64_MAX;
    skipped += static_cast<uint64_t>(std::clamp<int64_t>(forwards[i]->offset - from, 0, most));
  }
  return skipped;
}

// The id is empty for a topic that cannot be described.
std::vector<std::string> TopicIdsOf(Admin& admin, const std::vector<OffsetReset>& resets) {
  std::vector<std::string> ids;
  for (const OffsetReset& reset : resets) {
    const Result<TopicDescription> topic = admin.GetTopic(reset.topic);
    ids.push_back(topic.ok() ? topic->id : "");
  }
  return ids;
}

// Sets exactly the offsets of the preview, so that records which have arrived since stay unread.
Result<std::vector<OffsetResetResult>> ApplyPreviewedResets(
    Admin& admin, const GroupOptions& options, std::vector<OffsetResetResult> preview) {
  std::vector<OffsetReset> exact;
  for (const OffsetResetResult& each : preview)
    if (each.status.ok())
      exact.push_back(
          {each.partition.topic, {each.partition.partition}, StartPosition::Offset(each.offset)});
  if (exact.empty()) return preview;
  const auto applied = ApplyResets(admin, options, exact, /*dry_run=*/false);
  if (!applied.ok()) return applied.status();
  size_t next = 0;
  for (OffsetResetResult& each : preview)
    if (each.status.ok() && next < applied->size()) each = (*applied)[next++];
  return preview;
}

// Says how many unread records the resets skip, and asks if there are any.
Result<std::vector<OffsetResetResult>> ResetWithConsent(const GlobalOptions& global, Admin& admin,
                                                        const GroupOptions& options,
                                                        const std::vector<OffsetReset>& resets) {
  const bool may_ask = !options.yes && !options.dry_run;
  const Result<UncommittedLag> uncommitted = FindUncommittedLag(admin, options.name);
  if (!uncommitted.ok()) return uncommitted.status();
  const auto shown_topics = may_ask ? TopicIdsOf(admin, resets) : std::vector<std::string>();
  auto results = ApplyResets(admin, options, resets, options.dry_run || may_ask);
  if (!results.ok()) return results;
  if (const uint64_t skipped = CountSkippedOffsets(admin, options.name, *uncommitted, *results);
      skipped > 0) {
    const std::string warning = "warning: group " + QuoteText(options.name) +
                                (options.dry_run || may_ask ? " would skip" : " skips") +
                                " up to " + CountText(skipped, "unread record");
    may_ask ? WriteErrLine(warning) : Note(global, warning);
    const Status agreed =
        may_ask ? ConfirmDeletion("Skip those records?", "the reset skips records") : Status();
    if (!agreed.ok()) return agreed;
    if (may_ask && TopicIdsOf(admin, resets) != shown_topics)
      return ChangedAfterPreview("a topic was deleted or created again");
  }
  if (!may_ask) return results;
  return ApplyPreviewedResets(admin, options, std::move(*results));
}

CommandEnd Reset(const GlobalOptions& global, const GroupOptions& options) {
  if (options.topic.empty() != options.all_topics)
    return UsageError("exactly one of --topic and --all-topics is required", "Give one of them.");
  if (options.all_topics && !options.partitions.empty())
    return UsageError("--partition and --all-topics cannot be combined",
                      "Name the topic with --topic.");
  if (options.create && (options.all_topics || options.shift))
    return UsageError("a new group has no offsets for --all-topics or --shift",
                      "Use --create with --topic and --to.");
  if (options.to.empty() == !options.shift)
    return UsageError("exactly one new position is required", "Give --to or --shift.");
  OffsetReset reset{.topic = options.topic, .partitions = options.partitions, .to = {}};
  reset.shift = options.shift;
  if (!options.to.empty()) {
    const Result<FromPosition> to = ParsePosition(options.to, UnixTimeMs());
    if (!to.ok()) return to.status();
    if (to->kind == FromPosition::Kind::kBeforeEnd)
      return UsageError("\"" + options.to + "\" is not an absolute position",
                        "To move back from the committed offset, use --shift " + options.to);
    reset.to = to->position;
  }
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
  if (options.all_topics)
    WarnOfHiddenNames(*client, {AclResource::kTopic}, "", "some topics may be left out");
  Result<std::vector<OffsetReset>> resets = ResetsOfTopics(admin, options.name, reset);
  if (!resets.ok()) return resets.status();
  if (Status status = CheckResetScope(admin, options, *resets); !status.ok()) return status;
  if (Status status = NameResetPartitions(admin, *resets); !status.ok()) return status;
  const auto results = ResetWithConsent(global, admin, options, *resets);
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

// Notes what the deletion would lose, or returns why it would fail.
Status PreviewGroupDeletion(const GlobalOptions& global, Admin& admin, const std::string& name) {
  const Result<GroupDescription> group = admin.DescribeGroup(name);
  if (!group.ok()) return group.status();
  if (group->summary.members > 0)
    return RefusalError("GROUP_NOT_EMPTY", "group \"" + name + "\" has members",
                        "It would not be deleted. Stop its consumers first.");
  const auto offsets = std::ranges::count_if(
      group->partitions, [](const GroupPartition& each) { return each.committed >= 0; });
  Note(global, "group \"" + name + "\" would be deleted (" +
                   CountText(static_cast<uint64_t>(offsets), "committed offset") + ")");
  return Status();
}

CommandEnd Delete(const GlobalOptions& global, const GroupOptions& options) {
  const Status agreed =
      PreviewAndConfirm(global, options, Delete,
                        "Delete " + ShellQuoteAll(options.names) + " with all committed offsets?",
                        "deleting a group deletes its committed offsets");
  if (!agreed.ok()) return agreed;
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
  size_t deleted = 0;
  for (const std::string& name : options.names) {
    const Status status =
        options.dry_run ? PreviewGroupDeletion(global, admin, name) : admin.DeleteGroup(name);
    if (!status.ok())
      return {deleted > 0 ? kExitPartial : ExitCodeOf(status),
              StoppedAt(name, options.names, options.dry_run, status)};
    ++deleted;
    if (!options.dry_run) Note(global, "group \"" + name + "\" deleted");
  }
  return Status();
}

CommandEnd GroupSettings(const GlobalOptions& global, const GroupOptions& options) {
  const Result<std::vector<GroupSetting>> set = ParseTopicSettings(options.set);
  if (!set.ok()) return set.status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
  const Result<std::vector<GroupSetting>> settings =
      set->empty() && options.unset.empty()
          ? admin.GetGroupConfig(options.name)
          : admin.AlterGroupConfig(options.name, *set, options.unset, options.dry_run);
  if (!settings.ok()) return settings.status();
  if (options.dry_run) Note(global, "nothing was changed");
  return WriteOut(RenderGroupSettings(*settings, global.output, UseColour(STDOUT_FILENO)));
}

using Action = CommandEnd (*)(const GlobalOptions&, const GroupOptions&);

void Finish(CLI::App& command, CommandContext& context, std::shared_ptr<GroupOptions> options,
            Action action) {
  AddCommonOptions(command, context.options, {"table", "json", "jsonl"});
  SetAction(command, context, action, options);
}

void AddViews(CLI::App& group, CommandContext& context) {
  CLI::App* list = AddCommand(group, "list", "List the groups by name",
                              {"varve group list", "varve group list -o jsonl | jq -r .group"});
  AddCommonOptions(*list, context.options, {"table", "json", "jsonl"});
  SetClientAction(*list, context, ListGroups);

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
                  "varve group reset billing --all-topics --to earliest",
                  "varve group reset invoicing --topic orders --to end --create",
                  "varve group reset billing --topic orders --partition 3 --shift -100"});
  reset->add_option("NAME", options->name, "Name of the group")->required();
  AddValue(*reset, "--topic", "NAME", options->topic, "Topic whose offsets are reset");
  reset->add_flag("--all-topics", options->all_topics,
                  "Reset every topic in which the group has a committed offset");
  AddValue(*reset, "-p,--partition", "N", options->partitions,
           "Partition to reset; repeatable. An offset or --shift needs it if there are several");
  reset
      ->add_flag("--all-partitions", options->all_partitions,
                 "Apply an offset or --shift to every partition")
      ->excludes("--partition");
  AddValue(*reset, "--to", "POSITION", options->to,
           "New position: start (or earliest), end (or latest), an offset, @2h (two hours "
           "ago) or an RFC 3339 time. A time finds the first record with that or a later "
           "timestamp; 'appended:TIME' goes by the append time");
  AddValue(*reset, "--shift", "N", options->shift,
           "Move the committed offset by this many offsets; negative moves back");
  reset->add_flag("--create", options->create, "Create a consumer group that has not run yet");
  reset->add_flag("--dry-run", options->dry_run, "Show the new offsets; change nothing");
  reset->add_flag("-y,--yes", options->yes, "Do not ask if unread records would be skipped");
  Finish(*reset, context, options, Reset);
}

void AddGroupDelete(CLI::App& group, CommandContext& context) {
  auto options = std::make_shared<GroupOptions>();
  CLI::App* command = AddCommand(
      group, "delete", "Delete empty groups and their committed offsets",
      {"varve group delete billing --dry-run", "varve group delete billing audit --yes"});
  AddStrings(*command, "NAME", options->names, "Names of the groups")->required();
  command->add_flag("-y,--yes", options->yes, "Do not ask; required without a terminal");
  command->add_flag("--dry-run", options->dry_run, "Show what would be deleted; delete nothing");
  Finish(*command, context, options, Delete);
}

void AddGroupSettings(CLI::App& group, CommandContext& context) {
  auto options = std::make_shared<GroupOptions>();
  CLI::App* command =
      AddCommand(group, "settings", "Show or change the settings of a group of Kafka clients",
                 {"varve group settings jobs",
                  "varve group settings jobs --set share.record.lock.duration.ms=45s",
                  "varve group settings jobs --unset share.auto.offset.reset"});
  command->add_option("NAME", options->name, "Name of the group, which need not exist yet")
      ->required();
  AddValue(*command, "--config,--set", "NAME=VALUE", options->set,
           "A setting, such as share.auto.offset.reset=earliest; may be repeated");
  AddValue(*command, "--unset", "NAME", options->unset, "Restore a default; may be repeated");
  command->add_flag("--dry-run", options->dry_run, "Show the new settings; change nothing");
  Finish(*command, context, options, GroupSettings);
}

}  // namespace

void AddGroupCommands(CLI::App& root, CommandContext& context) {
  CLI::App* group = AddCommandGroup(root, "group", "Manage consumer groups and share groups");
  AddViews(*group, context);
  AddDeadLetterCommands(*group, context);
  AddReset(*group, context);
  AddGroupDelete(*group, context);
  AddDeleteOffsetsCommand(*group, context);
  AddGroupSettings(*group, context);
}

}  // namespace varve::cli
