// The cluster's defaults for topic settings. They form a TopicConfig, from which every topic except
// the internal ones inherits the settings that it does not set.
#ifndef VARVE_SERVER_CLUSTER_TOPIC_DEFAULTS_H_
#define VARVE_SERVER_CLUSTER_TOPIC_DEFAULTS_H_

#include <string>
#include <string_view>
#include <vector>

#include "server/api/messages.h"
#include "server/cluster/topic_setting_table.h"

namespace varve::server {

// Whether `config` has a value for the setting, its own or an inherited one.
bool HasSetting(const TopicSettingRow& row, const TopicConfig& config);
// `config` without what it has inherited. This is what the metadata stores for a topic.
TopicConfig OwnSettings(TopicConfig config);
// The topic's own settings, and `defaults` for the others.
TopicConfig WithDefaults(const TopicConfig& config, const TopicConfig& defaults);
// As WithDefaults, but every value that acts in `config` stays: where `defaults` would change one,
// it becomes the topic's own. For a topic that comes from a backup.
TopicConfig KeepingValues(const TopicConfig& config, const TopicConfig& defaults);

// Every setting that has a value, as a topic without settings of its own would show it.
std::vector<TopicSetting> DescribeTopicDefaults(const TopicConfig& defaults);

// One way in which new settings let a topic keep fewer records.
struct Shortening {
  // Which records it can reach: those older than `limit` milliseconds, those before the last
  // `limit` bytes, those only in the object store, or any.
  enum class Reach : uint8_t { kOlder, kBeyondSize, kRemote, kAny };
  Reach reach = Reach::kAny;
  int64_t limit = 0;
  std::string text;  // "records older than retention.ms=60000 (1m)"
};
// The records that a topic keeps with `before` and loses with `after`.
std::vector<Shortening> ShorteningsOf(const TopicConfig& before, const TopicConfig& after);
// Their texts; empty if there are none.
std::string DescribeShortening(const TopicConfig& before, const TopicConfig& after);

// The broker setting that holds the default: Kafka's, or else the row's name after "log.".
std::string BrokerNameOf(const TopicSettingRow& row);
// Returns null if no topic setting has this broker name.
const TopicSettingRow* FindByBrokerName(std::string_view name);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_TOPIC_DEFAULTS_H_
