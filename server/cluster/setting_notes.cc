#include "server/cluster/setting_notes.h"

#include <cstdint>
#include <optional>
#include <string>

#include "common/base/strings.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_settings.h"

namespace varve::server {
namespace {

std::string DescribeAdjustments(const TopicConfig& config, const TopicConfig& defaults) {
  std::string text;
  for (const auto& [name, written] : config.texts) {
    const std::optional<int64_t> acting = AdjustedValue(name, config);
    if (!acting || (config.inherited.contains(name) && acting == AdjustedValue(name, defaults)))
      continue;
    text += StrCat(text.empty() ? "" : ", ", name, "=", written, " acts as ",
                   *acting == kUnlimited ? "no limit" : StrCat(*acting));
  }
  return text;
}

}  // namespace

void AddSettingNotes(const Catalogue& catalogue, std::vector<Condition>* out) {
  const TopicConfig defaults = catalogue.topic_defaults();
  const auto add = [&](const std::string& topic, GroupId group, const TopicConfig& config) {
    const std::string adjustments = DescribeAdjustments(config, defaults);
    if (adjustments.empty()) return;
    const std::string owner =
        topic.empty() ? "the topic defaults" : StrCat("topic \"", topic, "\"");
    out->push_back({ConditionCode::kSettingAdjusted, 0, StrCat("in ", owner, ", ", adjustments),
                    NodeId{}, group, topic});
  };
  add("", GroupId{}, defaults);
  // Readers tell conditions apart by their partition, so the first one stands for the topic.
  for (const TopicRef& topic : catalogue.List("", SIZE_MAX))
    add(topic->name, topic->partitions.front().group, topic->config);
}

}  // namespace varve::server
