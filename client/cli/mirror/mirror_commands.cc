// varve mirror: copies topics from another cluster.
#include <array>
#include <chrono>
#include <memory>
#include <utility>

#include "client/cli/core/command_options.h"
#include "client/cli/core/consent.h"
#include "client/cli/core/quantity.h"
#include "client/cli/mirror/mirror_actions.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "varve/raw_calls.h"

namespace varve::cli {
namespace {

// A broker may need this long to find out why a source does not answer.
constexpr auto kMirrorCallTimeout = std::chrono::seconds(60);

// An unset shell variable must not select everything, and protobuf takes only UTF-8.
std::string CheckMirrorText(const std::string& text) {
  return text.empty() || !IsUtf8(text) ? "it must be UTF-8 text, and not empty" : "";
}

class MirrorCommands {
 public:
  MirrorCommands(CLI::App& group, CommandContext& context) : group_(group), context_(context) {}

  CLI::App& Add(const std::string& name, const std::string& description,
                std::initializer_list<const char*> examples, CommandEnd (MirrorCommand::*action)(),
                bool prints = true) {
    CLI::App& command = *AddCommand(group_, name, description, examples);
    if (name != "check" && name != "list")
      command.add_option("NAME", options_->name, "The mirror")->required()->check(CheckMirrorText);
    prints ? AddCommonOptions(command, context_.options, {"table", "json", "jsonl"})
           : AddCommonOptions(command, context_.options, {});
    SetAction(command, context_, [options = options_, action](const GlobalOptions& global) {
      return Run(global, *options, action);
    });
    return command;
  }

  void AddSpecOptions(CLI::App& command) {
    AddValue(command, "--from", "HOST:PORT", options_->servers,
             "Kafka listeners of the source, with commas")
        ->delimiter(',')
        ->allow_extra_args(false)
        ->required()
        ->check(CheckMirrorText);
    AddPattern(command, "--topics", options_->topics, "The topics to copy")->required();
    AddPattern(command, "--exclude", options_->exclude, "Topics to leave out");
    AddPattern(command, "--groups", options_->groups,
               "The groups whose offsets are copied; the default is all");
    AddValue(command, "--credentials", "NAME", options_->credentials,
             "Log in with NAME.properties in the brokers' mirror.credentials_dir")
        ->check(CheckMirrorText);
    command.add_flag("--no-acls", options_->no_acls, "Do not copy ACLs");
    command.add_option("--replicas", options_->replicas,
                       "Replicas of each topic; the default is this cluster's");
  }

  void AddAllowHidden(CLI::App& command) {
    command.add_flag("--allow-hidden", options_->allow_hidden,
                     "Leave behind the topics and groups that the source may hide from the mirror");
  }

  static CLI::Option* AddPattern(CLI::App& command, const std::string& name, std::string& target,
                                 const std::string& description) {
    return AddValue(command, name, "REGEX", target, description)->check(CheckMirrorText);
  }

  MirrorOptions& options() { return *options_; }

 private:
  static CommandEnd Run(GlobalOptions global, const MirrorOptions& options,
                        CommandEnd (MirrorCommand::*action)()) {
    // An unreachable cluster is reported within the usual time.
    Result<Client> client = Connect(global);
    if (!client.ok()) return client.status();
    const Result<std::string> probe =
        PerformCalls(*client, {"varve.v1.ClusterService/GetFeatures", {""}, true}).front();
    if (!probe.ok()) return probe.status();
    if (!global.timeout_given) global.timeout = kMirrorCallTimeout;
    client = Connect(global);
    if (!client.ok()) return client.status();
    MirrorCommand command(*std::move(client), global, options);
    return (command.*action)();
  }

  CLI::App& group_;
  CommandContext& context_;
  const std::shared_ptr<MirrorOptions> options_ = std::make_shared<MirrorOptions>();
};

void AddLossFlags(CLI::App& command, MirrorOptions& options) {
  command.add_flag("--dry-run", options.dry_run,
                   "Show which records the copy would lack; change nothing");
  command.add_flag("-y,--yes", options.yes, kYesToNamedLoss);
}

void AddMirrorAlter(MirrorCommands& commands) {
  MirrorOptions& options = commands.options();
  CLI::App& alter =
      commands.Add("alter", "Change the given options of a mirror, and keep what it has copied",
                   {"varve mirror alter old --max-rate 0 --all-groups",
                    "varve mirror alter old --from kafka4:9093 --credentials kafka"},
                   &MirrorCommand::Alter, false);
  commands.AddSpecOptions(alter);
  AddSize(alter, "--max-rate", options.max_rate,
          "Bytes that each broker fetches per second; 0: no limit");
  const auto changes = [&options](CLI::Option* option, const char* field) {
    option->required(false)->default_str("")->each(
        [&options, field](const std::string&) { options.changed.emplace_back(field); });
  };
  // The option, its field, and the flag that resets it.
  constexpr std::array<const char*, 3> kFields[] = {
      {"--from", "servers"},
      {"--topics", "topics"},
      {"--exclude", "exclude_topics", "--no-exclude"},
      {"--groups", "groups", "--all-groups"},
      {"--credentials", "credentials", "--no-credentials"},
      {"--no-acls", "skip_acls", "--acls"},
      {"--replicas", "replicas"},
      {"--max-rate", "max_bytes_per_second"}};
  for (const auto& [name, field, reset] : kFields) {
    changes(alter.get_option(name), field);
    if (reset != nullptr)
      changes(alter.add_flag(reset)
                  ->description(StrCat("Undo ", name))
                  ->disable_flag_override()
                  ->excludes(name),
              field);
  }
  alter.add_flag("--keep-topics", options.keep_topics,
                 "Let the patterns leave out unpromoted topics whose copies are complete");
  AddLossFlags(alter, options);
}

void AddMirrorChanges(MirrorCommands& commands) {
  MirrorOptions& options = commands.options();
  commands.Add("pause", "Stop all contact with the source",
               {"varve mirror pause old", "varve mirror pause standby --server standby1:9640"},
               &MirrorCommand::Pause, false);
  CLI::App& resume =
      commands.Add("resume", "Continue a paused mirror, and its stopped partitions",
                   {"varve mirror resume old", "varve mirror resume old --accept-loss"},
                   &MirrorCommand::Resume, false);
  resume.add_flag("--accept-loss", options.accept_loss,
                  "Continue behind records that the source deleted before they were copied");
  CLI::App& promote =
      commands.Add("promote", "Wait until the copy is complete, and make the topics writable",
                   {"varve mirror promote old --topics 'orders.*'",
                    "varve mirror promote standby --force --offset-gap random"},
                   &MirrorCommand::Promote);
  MirrorCommands::AddPattern(promote, "--topics", options.topics, "Promote only these topics");
  MirrorCommands::AddPattern(promote, "--exclude", options.exclude, "Keep copying these topics");
  promote.add_flag("--force", options.force,
                   "Do not contact the source; records that are not yet copied are lost");
  commands.AddAllowHidden(promote);
  AddOffsetGap(promote, options.offset_gap);
  AddDuration(promote, "--wait", options.promote_wait,
              "How long to wait for the source to stand still");
  CLI::App& remove =
      commands.Add("delete", "Delete a mirror; its topics stay",
                   {"varve mirror delete old", "varve mirror delete trial --keep-topics"},
                   &MirrorCommand::Delete, false);
  remove.add_flag("--keep-topics", options.keep_topics,
                  "Also if topics are not promoted, provided that their copies are complete");
  for (CLI::App* command : {&resume, &promote, &remove}) AddLossFlags(*command, options);
}

}  // namespace

void AddMirrorCommands(CLI::App& root, CommandContext& context) {
  CLI::App* group = AddCommandGroup(
      root, "mirror", "Copy topics from a Kafka or varve cluster, with their offsets");
  MirrorCommands commands(*group, context);
  MirrorOptions& options = commands.options();
  CLI::App& check = commands.Add(
      "check", "List what a mirror would copy, and every obstacle",
      {"varve mirror check --from kafka1:9092 --topics '.*'",
       "varve mirror check --from kafka1:9093 --topics 'orders.*' --credentials kafka"},
      &MirrorCommand::Check);
  commands.AddSpecOptions(check);
  commands.AddAllowHidden(check);
  CLI::App& create = commands.Add(
      "create", "Begin to copy topics, group offsets, settings and ACLs",
      {"varve mirror create old --from kafka1:9092 --topics '.*' --wait",
       "varve mirror create standby --from a:9092,b:9092 --topics '.*' --exclude 'tmp-.*'"},
      &MirrorCommand::Create);
  commands.AddSpecOptions(create);
  AddSize(create, "--max-rate", options.max_rate,
          "Bytes that each broker fetches per second; 0: no limit");
  create.add_flag("--wait", options.wait, "Show the progress until the copy has caught up");
  AddMirrorAlter(commands);
  commands.Add("list", "List the mirrors with their state and lag",
               {"varve mirror list", "varve mirror list -o json"}, &MirrorCommand::List);
  CLI::App& describe =
      commands.Add("describe", "Show a mirror's topics, lag and problems",
                   {"varve mirror describe old --partitions", "varve mirror describe old --wait"},
                   &MirrorCommand::Describe);
  describe.add_flag("--partitions", options.partitions, "Show each partition");
  describe.add_flag("--wait", options.wait, "First show the progress until the copy has caught up");
  commands.AddAllowHidden(commands.Add(
      "verify", "Compare the copy with the source, record by record",
      {"varve mirror verify old", "varve mirror verify old -o json"}, &MirrorCommand::Verify));
  AddMirrorChanges(commands);
}

}  // namespace varve::cli
