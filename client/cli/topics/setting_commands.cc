// varve topic alter | compact, varve broker confirm-clock
#include <unistd.h>

#include <memory>

#include "client/cli/core/cluster_output.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/consent.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/topics/change_preview.h"
#include "client/cli/topics/topic_output.h"
#include "common/base/condition.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

struct AlterOptions {
  std::string name;
  std::vector<std::string> set, unset;
  uint32_t replication = 0;
  Consent consent;
};

// Plain integers go as they are: the broker knows what it takes.
Result<std::string> ValueOf(const std::string& name, const std::string& text) {
  if (text == "unlimited") return std::string("-1");
  if (text == "-1" || text == "-2" || ParseCount(text).ok()) return text;
  if (name.ends_with(".bytes")) {
    const Result<uint64_t> bytes = ParseSize(text);
    if (!bytes.ok()) return bytes.status();
    return std::to_string(*bytes);
  }
  if (name.ends_with(".ms")) {
    const Result<std::chrono::nanoseconds> duration = ParseDuration(text);
    if (!duration.ok()) return duration.status();
    if (duration->count() % 1'000'000 != 0)
      return UsageError(name + " must be a whole number of milliseconds, not " + text,
                        "Write a duration such as 500ms or 7d.");
    return std::to_string(duration->count() / 1'000'000);
  }
  return text;
}

CommandEnd PrintAlteredTopic(const GlobalOptions& global, const Client& client,
                             const Result<TopicDescription>& altered) {
  if (!altered.ok()) return altered.status();
  if (altered->replication_factor == 2) Note(global, TwoReplicasWarning(altered->name));
  return PrintChangedTopic(global, client, *altered);
}

CommandEnd ChangeSettings(const GlobalOptions& global, const Client& client,
                          const AlterOptions& options, const std::vector<TopicSetting>& set) {
  const Result<TopicDescription> checked =
      Admin(client).AlterTopic(options.name, set, options.unset, /*validate_only=*/true);
  if (!checked.ok()) return checked.status();
  v1::PreviewTopicChangeRequest change;
  change.mutable_alter_topic()->set_name(options.name);
  PutSettings(set, options.unset, change.mutable_alter_topic());
  const auto confirmed =
      ConfirmLosses(global, client, change, options.consent,
                    "Change " + ShellQuote(options.name) + " and delete those records?");
  if (!confirmed.ok()) return confirmed.status();
  if (options.consent.dry_run) return PrintPreviewedTopic(global, *checked, *confirmed);
  Result<Admin> admin = Admin(client).BoundToTopic(checked->id);
  if (!admin.ok()) return admin.status();
  return PrintAlteredTopic(global, client, admin->AlterTopic(options.name, set, options.unset));
}

CommandEnd Alter(const GlobalOptions& global, const AlterOptions& options) {
  const Result<std::vector<TopicSetting>> set = ParseTopicSettings(options.set);
  if (!set.ok()) return set.status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  if (options.replication != 0 &&
      (options.consent.dry_run || !set->empty() || !options.unset.empty()))
    return UsageError("--replication cannot be combined with --set, --unset or --dry-run",
                      "Change the replication factor in a separate command.");
  if (options.replication == 0) return ChangeSettings(global, *client, options, *set);
  return PrintAlteredTopic(global, *client,
                           Admin(*client).SetReplication(options.name, options.replication));
}

struct ClockOptions {
  bool count_as_age = false;
  bool dry_run = false;
  bool yes = false;
};

Result<std::string> ClockLoss(const Client& client, bool count_as_age) {
  const Result<ClusterStatus> cluster = Admin(client).DescribeHealth();
  if (!cluster.ok()) return cluster.status();
  std::string text;
  for (const Condition& condition : cluster->conditions) {
    const std::string line = EscapeText(SubjectText(condition) + ": " + condition.cause) + "\n";
    if (condition.code == InfoOf(ConditionCode::kDeletionPaused).name)
      text += "would resume deletion by age on " + line;
    if (condition.code == InfoOf(ConditionCode::kDeletionOverdue).name && count_as_age)
      text += "would delete records of " + line;
  }
  return text;
}

CommandEnd PreviewClock(const GlobalOptions& global, const Client& client, bool count_as_age) {
  const Result<std::string> loss = ClockLoss(client, count_as_age);
  if (!loss.ok()) return loss.status();
  const std::string& text = *loss;
  const Status written = WriteOut(text);
  Note(global, text.empty()
                   ? "nothing was changed; no broker reports a deletion that this would start"
                   : "nothing was changed");
  return written;
}

CommandEnd ConfirmClock(const GlobalOptions& global, const Client& client,
                        const ClockOptions& options) {
  const bool count_as_age = options.count_as_age;
  if (options.dry_run) return PreviewClock(global, client, count_as_age);
  const Status agreed = ConfirmNamedLoss(options.yes, "Is the clock correct?",
                                         [&] { return ClockLoss(client, count_as_age); });
  if (!agreed.ok()) return agreed;
  const Result<std::string> paused =
      count_as_age ? Admin(client).CountClockJumpsAsAge() : Admin(client).ConfirmClock();
  if (!paused.ok()) return paused.status();
  if (count_as_age) Note(global, "the jumps of the clock count as age, so overdue data is deleted");
  Note(global, paused->empty() ? "deletion by age was not paused"
                               : "deletion by age resumes; it was paused because " + *paused);
  return Status();
}

CommandEnd Compact(const GlobalOptions& global, const Client& client, const std::string& name) {
  const Result<CompactionSurvey> asked = Admin(client).CompactTopic(name);
  if (!asked.ok()) return asked.status();
  if (!global.quiet)
    WriteErr(std::to_string(asked->replicas) +
             (asked->unanswered.empty()
                  ? " replicas are compacting"
                  : " replicas will compact, but may first wait for the missing ones") +
             "; not yet compacted: " + HumanSize(asked->waiting_bytes) + "\n");
  if (asked->unanswered.empty()) return Status();
  const BrokerStatus& first = asked->unanswered.front();
  WriteErr("no response from node " + std::to_string(first.node) +
           (asked->unanswered.size() > 1 ? " and others" : "") + "\n");
  return first.status;
}

}  // namespace

// The change has succeeded, so a failed listing only leaves some figures unknown.
CommandEnd PrintChangedTopic(const GlobalOptions& global, const Client& client,
                             const TopicDescription& topic) {
  const Result<PartitionSurvey> survey = Admin(client).DescribePartitions(topic.name);
  const bool listed = survey.ok() && !topic.partitions.empty();  // A dry run has no partitions.
  return WriteOut(RenderTopicDescriptions({topic}, listed ? &*survey : nullptr, global.output,
                                          UseColour(STDOUT_FILENO)));
}

Result<std::vector<TopicSetting>> ParseTopicSettings(const std::vector<std::string>& texts) {
  std::vector<TopicSetting> out;
  out.reserve(texts.size());
  for (const std::string& text : texts) {
    const size_t equals = text.find('=');
    if (equals == std::string::npos)
      return UsageError("setting \"" + text + "\" has no value", "Write it as NAME=VALUE.");
    std::string name = text.substr(0, equals);
    const Result<std::string> value = ValueOf(name, text.substr(equals + 1));
    if (!value.ok()) return value.status();
    out.push_back({std::move(name), *value});
  }
  return out;
}

void AddTopicAlter(CLI::App& topic, CommandContext& context) {
  auto options = std::make_shared<AlterOptions>();
  CLI::App* command = AddCommand(topic, "alter", "Change settings of a topic",
                                 {"varve topic alter orders --set retention.ms=7d",
                                  "varve topic alter orders --unset retention.bytes",
                                  "varve topic alter orders --replication 3"});
  command->add_option("NAME", options->name, "Name of the topic")->required();
  AddValue(*command, "--config,--set", "NAME=VALUE", options->set,
           "A setting, such as retention.ms=7d; may be repeated");
  AddValue(*command, "--unset", "NAME", options->unset,
           "Restore the default of a setting; may be repeated");
  AddValue(*command, "--replication", "N", options->replication, "Replicas of each partition");
  AddConsentFlags(*command, options->consent);
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetAction(*command, context, Alter, options);
}

void AddTopicCompact(CLI::App& topic, CommandContext& context) {
  auto name = std::make_shared<std::string>();
  CLI::App* command =
      AddCommand(topic, "compact", "Compact a topic now, without waiting for the usual threshold",
                 {"varve topic compact prices", "varve topic compact prices --server db2:9640"});
  command->add_option("NAME", *name, "Name of the topic")->required();
  AddCommonOptions(*command, context.options, {});
  SetClientAction(*command, context, Compact, name);
}

void AddBrokerCommands(CLI::App& root, CommandContext& context) {
  CLI::App* broker = AddCommandGroup(root, "broker", "Inspect and manage brokers");
  AddBrokerViews(*broker, context);
  AddBrokerMoves(*broker, context);
  CLI::App* command = AddCommand(
      *broker, "confirm-clock",
      "Confirm that the clock is correct, so that deletion by age resumes in the cluster",
      {"varve broker confirm-clock", "varve broker confirm-clock --count-as-age"});
  const auto options = std::make_shared<ClockOptions>();
  command->add_flag("--count-as-age", options->count_as_age,
                    "The skipped time has really passed: delete what is overdue by its date");
  command->add_flag("--dry-run", options->dry_run, "Show what would be deleted; change nothing");
  command->add_flag("-y,--yes", options->yes, kYesToNamedLoss);
  AddCommonOptions(*command, context.options, {});
  SetClientAction(*command, context, ConfirmClock, options);
}

}  // namespace varve::cli
