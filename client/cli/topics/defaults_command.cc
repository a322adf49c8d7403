// varve topic defaults

#include <memory>

#include "client/cli/core/columns.h"
#include "client/cli/core/command_options.h"
#include "client/cli/topics/change_preview.h"
#include "varve/topic_defaults.h"

namespace varve::cli {
namespace {

struct DefaultsOptions {
  std::vector<std::string> set, unset;
  Consent consent;
};

CommandEnd ShowDefaults(const GlobalOptions& global,
                        const Result<std::vector<TopicSetting>>& settings) {
  if (!settings.ok()) return settings.status();
  return PrintRows(global, *settings, [](const TopicSetting& setting) -> Row {
    return {{"name", "SETTING", setting.name},
            {"value", "VALUE", DashIfEmpty(setting.value)},
            {"source", "SOURCE", setting.is_default ? "built-in" : "cluster"}};
  });
}

CommandEnd RunDefaults(const GlobalOptions& global, const DefaultsOptions& options) {
  const Result<std::vector<TopicSetting>> set = ParseTopicSettings(options.set);
  if (!set.ok()) return set.status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  TopicDefaultsAdmin admin(*client);
  if (set->empty() && options.unset.empty()) return ShowDefaults(global, admin.Get());
  const Result<TopicDefaultsPreview> checked = admin.Preview(*set, options.unset);
  if (!checked.ok()) return checked.status();
  v1::PreviewTopicChangeRequest change;
  PutSettings(*set, options.unset, change.mutable_alter_defaults());
  const auto confirmed = ConfirmLosses(global, *client, change, options.consent,
                                       "Change the defaults and delete those records?");
  if (!confirmed.ok()) return confirmed.status();
  if (options.consent.dry_run) return ShowDefaults(global, checked->settings);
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
  AddConsentFlags(*command, options->consent);
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetAction(*command, context, RunDefaults, options);
}

}  // namespace varve::cli
