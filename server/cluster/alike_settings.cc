#include "server/cluster/alike_settings.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/str_join.h"
#include "common/base/strings.h"
#include "server/cluster/setting_changes.h"
#include "server/config/settings.h"

namespace varve::server {
namespace {

constexpr std::string_view kAlikeSettingNames[] = {
    "amqp.max_message_bytes",
    "external.tls.user_rules",
    "kafka.reauthenticate_after",
    kObjectStoreSetting,
    "security.oidc.audience",
    "security.oidc.clock_skew",
    "security.oidc.groups_claim",
    "security.oidc.issuer",
    "security.oidc.jwks_url",
    "security.oidc.refresh_interval",
    "security.oidc.trust_missing_groups",
    "security.oidc.user_claim",
    "tls.broker_unit",
    "tls.user_rules",
};

bool MeanTheSame(const Setting& setting, std::string_view a, std::string_view b) {
  if (a == b) return true;
  if (setting.type == SettingType::kText || setting.type == SettingType::kList) return false;
  const absl::StatusOr<SettingValue> first = ParseSetting(setting, a);
  const absl::StatusOr<SettingValue> second = ParseSetting(setting, b);
  return first.ok() && second.ok() && first->number == second->number;
}

std::vector<UnlikeSetting::Value> ValuesAmongBrokers(const Setting& setting,
                                                     const std::map<NodeId, SettingTexts>& files) {
  std::vector<UnlikeSetting::Value> values;
  for (const auto& [node, file] : files) {
    const auto given = file.find(setting.key);
    const std::string text(given != file.end() ? given->second : setting.initial);
    auto same = std::ranges::find_if(
        values, [&](const auto& value) { return MeanTheSame(setting, value.text, text); });
    if (same == values.end()) same = values.insert(same, {text, {}});
    same->nodes.push_back(node);
  }
  std::ranges::stable_sort(values, std::greater(),
                           [](const auto& value) { return value.nodes.size(); });
  return values;
}

}  // namespace

std::span<const std::string_view> AlikeSettingNames() { return kAlikeSettingNames; }

std::vector<UnlikeSetting> FindUnlikeSettings(const std::map<NodeId, SettingTexts>& files) {
  std::vector<UnlikeSetting> unlike;
  for (const std::string_view name : kAlikeSettingNames)
    if (auto values = ValuesAmongBrokers(*FindSetting(name), files); values.size() > 1)
      unlike.push_back({name, std::move(values)});
  return unlike;
}

std::string DescribeUnlikeSetting(const UnlikeSetting& setting) {
  const auto add_node = [](std::string* out, NodeId node) { *out += StrCat(node); };
  std::vector<std::string> parts;
  parts.reserve(setting.values.size());
  for (const auto& [text, nodes] : setting.values)
    parts.push_back(StrCat(ShownValue(text), nodes.size() == 1 ? " on node " : " on nodes ",
                           absl::StrJoin(nodes, ", ", add_node)));
  return StrCat(setting.name, " is ", absl::StrJoin(parts, ", but "),
                "; each broker follows its own value, so configure them alike");
}

}  // namespace varve::server
