// The settings of a group, with Kafka's names. All functions are pure.
#ifndef VARVE_SERVER_GROUPS_GROUP_SETTINGS_H_
#define VARVE_SERVER_GROUPS_GROUP_SETTINGS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/env/clock.h"

namespace varve::server {

// The settings that differ from the defaults, as text, by name.
using GroupOverrides = std::map<std::string, std::string>;

struct GroupSettingRow {
  enum class Type : uint8_t { kInt, kBoolean, kString };
  std::string_view name;
  Type type;
  std::string_view default_value;
  int64_t min;  // of a kInt
  int64_t max;
  std::string_view doc;
};
// In order of name.
std::span<const GroupSettingRow> GroupSettingRows();

inline constexpr std::string_view kDeadLetterTopic = "errors.deadletterqueue.topic.name";
inline constexpr std::string_view kDeadLetterCopies = "errors.deadletterqueue.copy.record.enable";

inline constexpr Nanos kMaxShareLockDuration = 3'600 * kSecond;
inline constexpr uint32_t kMaxShareRecordLocks = 10'000;

// What the leader of a partition needs to know of a share group's settings.
struct ShareDeliverySettings {
  Nanos lock_duration = 30 * kSecond;
  uint32_t delivery_count_limit = 5;
  uint32_t max_record_locks = 2'000;
  bool read_committed = true;
  bool renew_enabled = true;
  std::string dead_letter_topic = {};  // empty: none
  bool dead_letter_copies = false;     // A dead letter has the key and value of its record.
  bool operator==(const ShareDeliverySettings&) const = default;
};

struct MembershipSettings {
  Nanos session_timeout = 0;
  Nanos heartbeat_interval = 0;
  Nanos assignment_interval = 0;  // the least time between two computed assignments
};

// Where a share group begins to read a partition.
struct ShareOffsetReset {
  enum class Kind : uint8_t { kLatest, kEarliest, kByDuration };
  Kind kind = Kind::kLatest;
  int64_t age_ms = 0;  // of kByDuration
};

// The overrides of a group, applied to the defaults.
struct GroupSettings {
  GroupOverrides overrides;
  MembershipSettings consumer;
  MembershipSettings share;
  ShareDeliverySettings delivery;
  ShareOffsetReset offset_reset;
};
// INVALID_CONFIG for an unknown name, a value outside its bounds, or values that contradict each
// other. The result's overrides are in their canonical spelling.
absl::StatusOr<GroupSettings> ParseGroupSettings(const GroupOverrides& overrides);
const GroupSettings& DefaultGroupSettings();

struct GroupSettingsChange {
  std::map<std::string, std::optional<std::string>> values;  // absent: back to the default
  bool replaces_all = false;  // settings that `values` does not name go back to their defaults
};
// INVALID_CONFIG for a name or value that is wrong whatever the other settings are.
absl::Status CheckGroupSettingsChange(const GroupSettingsChange& change);
// Errors as ParseGroupSettings.
absl::StatusOr<GroupSettings> ChangedGroupSettings(GroupOverrides overrides,
                                                   const GroupSettingsChange& change);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_GROUP_SETTINGS_H_
