// Kafka's topic settings that varve checks, stores as text and returns. They have no effect, except
// for those that the functions of topic_settings.h and tier_settings.h read.
#ifndef VARVE_SERVER_CLUSTER_INERT_SETTINGS_H_
#define VARVE_SERVER_CLUSTER_INERT_SETTINGS_H_

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"

namespace varve::server {

// The type of a topic setting's value, numbered as in Kafka's DescribeConfigs.
enum class TopicSettingType : int8_t {
  kBoolean = 1,
  kString = 2,
  kInt = 3,
  kLong = 5,
  kDouble = 6,
  kList = 7,
};

// The longest value. A list of throttled replicas has an item for each replica of the topic.
inline constexpr size_t kMaxTopicSettingBytes = 256 * 1024;

struct InertSetting {
  std::string_view name;
  TopicSettingType type;
  std::string_view
      default_text;   // empty for a string or number: the setting is not listed unless set
  int64_t least = 0;  // of an integer
};
// In order of name.
std::span<const InertSetting> InertSettings();
const InertSetting* FindInertSetting(std::string_view name);
// INVALID_CONFIG for a value that Kafka refuses.
absl::Status CheckInertSetting(const InertSetting& setting, std::string_view value);

// The items of a comma-separated list, without surrounding spaces; none for an empty text.
std::vector<std::string_view> SettingListItems(std::string_view text);
// A user's name or value for an error message: quoted, escaped and shortened.
std::string QuotedSetting(std::string_view text);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_INERT_SETTINGS_H_
