// varve topic defaults
#include <unistd.h>

#include <map>
#include <memory>

#include "client/cli/core/command_options.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"
#include "common/base/table.h"
#include "varve/topic_defaults.h"

namespace varve::cli {
namespace {

struct DefaultsOptions {
  std::vector<std::string> set, unset;
  bool dry_run = false;
  bool yes = false;
};

CommandEnd ShowDefaults(const GlobalOptions& global,
                        const Result<std::vector<TopicSetting>>& settings) {
  if (!settings.ok()) return settings.status();
  Table table({{"SETTING"}, {"VALUE"}, {"SOURCE"}});
  std::vector<Json> objects;
  for (const TopicSetting& setting : *settings) {
    const std::string source = setting.is_default ? "built-in" : "cluster";
    table.AddRow({setting.name, setting.value.empty() ? "-" : setting.value, source});
    objects.push_back({{"name", setting.name}, {"value", setting.value}, {"source", source}});
  }
  return WriteOut(global.output == OutputFormat::kTable ? table.Render(UseColour(STDOUT_FILENO))
                                                        : DumpJson(objects, global.output));
}

// A topic stays on the list unless the leaders of all its partitions say that they have no records.
void DropEmptyTopics(const Client& client, TopicDefaultsPreview* preview) {
  if (preview->shortened.empty()) return;
  const Result<PartitionSurvey> survey = Admin(client).DescribePartitions("");
  if (!survey.ok() || !survey->unanswered.empty()) return;
  std::map<std::string, bool> empty;
  for (const PartitionReport& partition : survey->partitions) {
    const PartitionStatus* leader = partition.leader();
    bool& all = empty.try_emplace(partition.topic, true).first->second;
    all = all && leader != nullptr && leader->log_end == leader->log_start;
  }
  preview->shortened_total -= std::erase_if(
      preview->shortened, [&empty](const ShortenedTopic& each) { return empty[each.topic]; });
}

void WarnOfDeletion(const TopicDefaultsPreview& preview) {
  constexpr size_t kMostShown = 20;
  size_t shown = 0;
  for (; shown < preview.shortened.size() && shown < kMostShown; ++shown)
    WriteErrLine("warning: topic \"" + preview.shortened[shown].topic + "\" would lose " +
                 preview.shortened[shown].effect);
  if (shown < preview.shortened_total)
    WriteErrLine("warning: " + std::to_string(preview.shortened_total - shown) +
                 " further topics would lose records");
}

CommandEnd RunDefaults(const GlobalOptions& global, const DefaultsOptions& options) {
  const Result<std::vector<TopicSetting>> set = ParseTopicSettings(options.set);
  if (!set.ok()) return set.status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  TopicDefaultsAdmin admin(*client);
  if (set->empty() && options.unset.empty()) return ShowDefaults(global, admin.Get());
  Result<TopicDefaultsPreview> preview = admin.Preview(*set, options.unset);
  if (!preview.ok()) return preview.status();
  DropEmptyTopics(*client, &*preview);
  WarnOfDeletion(*preview);
  if (options.dry_run) return ShowDefaults(global, preview->settings);
  if (preview->shortened_total > 0 && !options.yes) {
    const Status confirmed = ConfirmDeletion("Change the defaults and delete those records?",
                                             "the new defaults delete records");
    if (!confirmed.ok()) return confirmed;
  }
  return ShowDefaults(global, admin.Alter(*set, options.unset));
}

}  // namespace

void AddTopicDefaults(CLI::App& topic, CommandContext& context) {
  auto options = std::make_shared<DefaultsOptions>();
  CLI::App* command =
      AddCommand(topic, "defaults", "Show or change the settings that all topics inherit",
                 {"varve topic defaults", "varve topic defaults --set retention.ms=7d --dry-run",
                  "varve topic defaults --unset retention.ms"});
  AddValue(*command, "--config,--set", "NAME=VALUE", options->set,
           "A default, such as retention.ms=7d; may be repeated");
  AddValue(*command, "--unset", "NAME", options->unset,
           "Restore a built-in default; may be repeated");
  command->add_flag("--dry-run", options->dry_run,
                    "Show which topics would lose records; change nothing");
  command->add_flag("-y,--yes", options->yes, "Do not ask if topics would lose records");
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetAction(*command, context, RunDefaults, options);
}

}  // namespace varve::cli
