// varve topic create | list | describe | delete
#include <unistd.h>

#include <algorithm>
#include <map>
#include <memory>

#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "client/cli/topics/change_preview.h"
#include "client/cli/topics/topic_output.h"
#include "varve/admin.h"
#include "varve/topic_defaults.h"

namespace varve::cli {
namespace {

struct TopicOptions {
  std::vector<std::string> names;
  uint32_t partitions = 1;
  uint32_t replication = 0;
  uint64_t max_batch_bytes = 0;
  uint64_t segment_bytes = 0;
  std::vector<std::string> set;
  bool if_not_exists = false;
  bool if_exists = false;
  bool dry_run = false;
  bool yes = false;
};

// No topic name has an equals sign, so in "--set a=1 b=2" the second word is a setting too.
void MoveSettingsFromNames(TopicOptions& options) {
  if (options.set.empty()) return;
  const auto settings = std::stable_partition(
      options.names.begin(), options.names.end(),
      [](const std::string& name) { return name.find('=') == std::string::npos; });
  options.set.insert(options.set.end(), settings, options.names.end());
  options.names.erase(settings, options.names.end());
}

CommandEnd Create(const GlobalOptions& global, TopicOptions options) {
  MoveSettingsFromNames(options);
  if (options.names.empty()) return UsageError("no topic is named", "Give the topic's name.");
  if (options.max_batch_bytes > UINT32_MAX)
    return UsageError("--max-batch-bytes is larger than 4 GiB", "Choose a smaller size.");
  const Result<std::vector<TopicSetting>> settings = ParseTopicSettings(options.set);
  if (!settings.ok()) return settings.status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
  std::vector<TopicDescription> created;
  for (const std::string& name : options.names) {
    NewTopic topic{
        .name = name,
        .partitions = options.partitions,
        .replication_factor = options.replication,
        .settings = {static_cast<uint32_t>(options.max_batch_bytes), options.segment_bytes},
        .validate_only = options.dry_run,
        .named_settings = *settings};
    Result<TopicDescription> result = admin.CreateTopic(topic);
    if (!result.ok() && options.if_not_exists && HasReason(result.status(), Reason::TOPIC_EXISTS)) {
      Note(global, "topic \"" + name + "\" already exists");
      result = admin.GetTopic(name);
    }
    if (!result.ok()) return StoppedAt(name, options.names, options.dry_run, result.status());
    if (result->replication_factor == 2) Note(global, TwoReplicasWarning(name));
    created.push_back(std::move(*result));
    if (options.dry_run) Note(global, "topic \"" + name + "\" would be created");
  }
  if (options.dry_run) return Status();
  return WriteOut(RenderTopicList(created, global.output, UseColour(STDOUT_FILENO)));
}

CommandEnd List(const GlobalOptions& global, const Client& client) {
  const Result<std::vector<TopicDescription>> topics = Admin(client).ListTopics();
  if (!topics.ok()) return topics.status();
  return PrintList(global, *topics, RenderTopicList,
                   "no topics; create one: varve topic create NAME");
}

CommandEnd Describe(const GlobalOptions& global, const Client& client,
                    const TopicOptions& options) {
  Admin admin(client);
  std::vector<TopicDescription> topics;
  for (const std::string& name : options.names) {
    Result<TopicDescription> topic = admin.GetTopic(name);
    if (!topic.ok()) return topic.status();
    const auto has_two = [](const PartitionDescription& p) { return p.replica_nodes.size() == 2; };
    if (!name.starts_with('@') && std::ranges::any_of(topic->partitions, has_two))
      Note(global, TwoReplicasWarning(name));
    topics.push_back(std::move(*topic));
  }
  // Each leader knows its partitions best; what does not answer is left to those who do.
  PartitionSurvey all;
  for (const std::string& name : options.names) {
    Result<PartitionSurvey> survey = admin.DescribePartitions(name);
    if (!survey.ok()) return survey.status();
    WarnUnanswered(global, survey->unanswered);
    std::move(survey->partitions.begin(), survey->partitions.end(),
              std::back_inserter(all.partitions));
  }
  std::vector<TopicSetting> defaults;
  if (global.output == OutputFormat::kTable)
    if (auto known = TopicDefaultsAdmin(client).Get(); known.ok()) defaults = std::move(*known);
  return WriteOut(
      RenderTopicDescriptions(topics, &all, global.output, UseColour(STDOUT_FILENO), defaults));
}

// Shows what the topic holds. The result deletes only this topic, and not a later one of its name.
Result<Admin> PreviewDeletion(const GlobalOptions& global, const Client& client,
                              const std::string& name) {
  const Result<TopicDescription> topic = Admin(client).GetTopic(name);
  if (!topic.ok()) return topic.status();
  v1::PreviewTopicChangeRequest change;
  change.mutable_delete_topic()->set_name(name);
  if (const auto preview = ShowLosses(global, client, change); !preview.ok())
    return preview.status();
  return Admin(client).BoundToTopic(topic->id);
}

// Returns an Admin for each of the topics that is to be deleted.
Result<std::map<std::string, Admin>> ConfirmTopics(const GlobalOptions& global,
                                                   const Client& client,
                                                   const TopicOptions& options) {
  std::map<std::string, Admin> confirmed;
  std::vector<std::string> existing;
  const bool previews = options.dry_run || !options.yes;
  for (const std::string& name : options.names) {
    const Result<Admin> admin = previews ? PreviewDeletion(global, client, name) : Admin(client);
    if (options.if_exists && HasReason(admin.status(), Reason::UNKNOWN_TOPIC)) continue;
    if (!admin.ok()) return StoppedAt(name, options.names, /*dry_run=*/true, admin.status());
    confirmed.emplace(name, *admin);
    existing.push_back(name);
  }
  if (options.yes || options.dry_run || existing.empty()) return confirmed;
  const Status status = ConfirmDeletion("Delete " + ShellQuoteAll(existing) + " with all records?",
                                        "deleting a topic deletes its records");
  if (!status.ok()) return status;
  return confirmed;
}

CommandEnd Delete(const GlobalOptions& global, const Client& client, const TopicOptions& options) {
  Result<std::map<std::string, Admin>> confirmed = ConfirmTopics(global, client, options);
  if (!confirmed.ok()) return confirmed.status();
  size_t deleted = 0;
  for (const std::string& name : options.names) {
    const auto admin = confirmed->find(name);
    const bool absent = admin == confirmed->end();
    const Status status = absent || options.dry_run ? Status() : admin->second.DeleteTopic(name);
    if (absent || (options.if_exists && HasReason(status, Reason::UNKNOWN_TOPIC))) {
      Note(global, "topic \"" + name + "\" does not exist");
      continue;
    }
    if (!status.ok())
      return {deleted > 0 ? kExitPartial : ExitCodeOf(status),
              StoppedAt(name, options.names, options.dry_run, status)};
    ++deleted;
    Note(global, "topic \"" + name + (options.dry_run ? "\" would be deleted" : "\" deleted"));
  }
  return Status();
}

void AddCreate(CLI::App& topic, CommandContext& context) {
  auto options = std::make_shared<TopicOptions>();
  CLI::App* command = AddCommand(topic, "create", "Create topics",
                                 {"varve topic create orders --partitions 8",
                                  "varve topic create audit --config retention.ms=7d -o json"});
  AddStrings(*command, "NAME", options->names, "Names of the topics")->required();
  AddNumber(*command, "-p,--partitions", options->partitions, "Partitions of each topic");
  AddValue(*command, "-r,--replication", "N", options->replication,
           "Replicas of each partition; default: the cluster's");
  AddSize(*command, "--max-batch-bytes", options->max_batch_bytes,
          "Largest batch accepted; default 1 MiB");
  AddSize(*command, "--segment-bytes", options->segment_bytes, "Segment size; default 128 MiB");
  AddValue(*command, "--config,--set", "NAME=VALUE", options->set,
           "A setting, such as retention.ms=7d; may be repeated");
  command->add_flag("--if-not-exists", options->if_not_exists,
                    "Succeed if the topic already exists");
  command->add_flag("--dry-run", options->dry_run, "Validate the request; create nothing");
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetAction(*command, context, Create, options);
}

void AddList(CLI::App& topic, CommandContext& context) {
  CLI::App* command = AddCommand(topic, "list", "List the topics by name",
                                 {"varve topic list", "varve topic list -o jsonl | jq -r .name"});
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetClientAction(*command, context, List);
}

void AddDescribe(CLI::App& topic, CommandContext& context) {
  auto options = std::make_shared<TopicOptions>();
  CLI::App* command =
      AddCommand(topic, "describe", "Show settings, leaders and offsets of topics",
                 {"varve topic describe orders",
                  "varve topic describe orders -o json | jq '.[0].partitions[].high_watermark'"});
  AddStrings(*command, "NAME", options->names, "Names of the topics")->required();
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetClientAction(*command, context, Describe, options);
}

void AddDelete(CLI::App& topic, CommandContext& context) {
  auto options = std::make_shared<TopicOptions>();
  CLI::App* command =
      AddCommand(topic, "delete", "Delete topics with all their records",
                 {"varve topic delete orders --dry-run", "varve topic delete orders audit --yes"});
  AddStrings(*command, "NAME", options->names, "Names of the topics")->required();
  command->add_flag("-y,--yes", options->yes, "Do not ask; required without a terminal");
  command->add_flag("--dry-run", options->dry_run, "Show what would be deleted; delete nothing");
  command->add_flag("--if-exists", options->if_exists, "Succeed if the topic does not exist");
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetClientAction(*command, context, Delete, options);
}

}  // namespace

void AddTopicCommands(CLI::App& root, CommandContext& context) {
  CLI::App* topic = AddCommandGroup(root, "topic", "Create, list, describe and delete topics");
  AddCreate(*topic, context);
  AddList(*topic, context);
  AddDescribe(*topic, context);
  AddTopicAlter(*topic, context);
  AddTopicDefaults(*topic, context);
  AddTopicAddPartitions(*topic, context);
  AddTopicCompact(*topic, context);
  AddTopicDeleteRecords(*topic, context);
  AddDelete(*topic, context);
  AddTopicRestore(*topic, context);
}

}  // namespace varve::cli
