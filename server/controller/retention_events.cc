#include "server/controller/retention_events.h"

#include <string>
#include <utility>

#include "server/cluster/topic_settings.h"

namespace varve::server {
namespace {

constexpr EventKind kRetentionChanged{"retention_changed", EventLevel::kInfo,
                                      "the retention was changed", EventAudience::kOperators};

std::string ValueOfSetting(std::string_view name, const TopicConfig& config) {
  return DescribeSetting(*FindTopicSetting(name), config).value_or(TopicSetting{}).value;
}

}  // namespace

std::vector<Event> RetentionEvents(std::string_view topic, const TopicConfig& before,
                                   const TopicConfig& after, const Author& author) {
  std::vector<Event> events;
  for (const std::string_view name :
       {"cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms",
        "min.compaction.lag.ms", "max.compaction.lag.ms", "remote.storage.enable",
        "local.retention.ms", "local.retention.bytes"}) {
    const std::string from = ValueOfSetting(name, before), to = ValueOfSetting(name, after);
    if (from == to) continue;
    Event event = EventBy(author, kRetentionChanged,
                          topic.empty() ? "a request changed the cluster's default"
                                        : "a request changed the topic's settings");
    event.Field("setting", name).Field("from", from).Field("to", to);
    if (!topic.empty()) event.Topic(topic);
    events.push_back(std::move(event));
  }
  return events;
}

}  // namespace varve::server
