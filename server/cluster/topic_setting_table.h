// The table of topic settings. A row says all that varve knows about one setting: validation,
// defaults, feature levels, Kafka's DescribeConfigs and the reference page follow from it.
#ifndef VARVE_SERVER_CLUSTER_TOPIC_SETTING_TABLE_H_
#define VARVE_SERVER_CLUSTER_TOPIC_SETTING_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <string_view>

#include "server/api/messages.h"

namespace varve::server {

// "No limit", where a setting allows it.
inline constexpr int64_t kUnlimited = -1;
// A row with this maximum also accepts longer times, which mean "forever".
inline constexpr int64_t kLongestSettingMs = int64_t{10} * 366 * 24 * 3600 * 1000;
// The longest value. A list of throttled replicas has an item for each replica of the topic.
inline constexpr size_t kMaxTopicSettingBytes = 256 * 1024;

// The type of a topic setting's value, numbered as in Kafka's DescribeConfigs.
enum class TopicSettingType : int8_t {
  kBoolean = 1,
  kString = 2,
  kInt = 3,
  kLong = 5,
  kDouble = 6,
  kList = 7,
};

// Reads and writes one numeric member of TopicConfig. An empty value means that it is not set.
struct TopicConfigField {
  std::optional<int64_t> (*get)(const TopicConfig&);
  void (*put)(std::optional<int64_t>, TopicConfig*);
};

// Integers, booleans and words are all numbers here: a word is its position in `words`.
struct TopicSettingRow {
  std::string_view name;
  TopicSettingType type;
  std::span<const std::string_view> words = {};

  std::optional<int64_t> default_value = {};
  double default_ratio = 0;            // of a kDouble
  std::string_view default_from = {};  // a setting that replaces the default while it is set

  // The accepted range. The type and `words` narrow the maximum; see MaximumOf.
  int64_t least = 0;
  int64_t most = std::numeric_limits<int64_t>::max();
  bool may_be_unlimited = false;
  // Whether a Kafka client may set less than `least`, which then acts as `least`.
  bool kafka_may_set_less = false;
  // Whether a value above `most` is accepted, up to the maximum of the type. It acts as `most`.
  bool may_set_more = false;
  // An accepted value outside this range acts as the nearer end.
  int64_t acts_from = std::numeric_limits<int64_t>::min();
  int64_t acts_to = std::numeric_limits<int64_t>::max();

  // Where the value is stored; null for TopicConfig::texts. Rows with one field are aliases.
  const TopicConfigField* field = nullptr;
  uint32_t level = 0;  // the feature level that can store the setting; 0: every level

  std::string_view broker_name = {};  // Kafka's broker setting that holds the default
  bool known_to_kafka = true;
  // A setting that does not act is validated, stored and returned, because Kafka's tools expect it.
  bool acts = true;
  // For the reference page, in Markdown: the effect, or what varve does instead.
  std::string_view description;
};

// In order of name.
std::span<const TopicSettingRow> TopicSettingRows();
// Returns null for an unknown name.
const TopicSettingRow* FindTopicSetting(std::string_view name);
// The largest value that the row accepts as it is.
int64_t MaximumOf(const TopicSettingRow& row);
// Whether the row is only another name for a setting that Kafka knows.
bool IsAliasRow(const TopicSettingRow& row);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_TOPIC_SETTING_TABLE_H_
