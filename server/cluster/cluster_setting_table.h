// The table of the broker settings that hold for the whole cluster, and the reading of their
// values.
#ifndef VARVE_SERVER_CLUSTER_CLUSTER_SETTING_TABLE_H_
#define VARVE_SERVER_CLUSTER_CLUSTER_SETTING_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace varve::server {

// In the order of the table, which is that of the names.
enum class ClusterSetting : uint8_t {
  kArchiveCollectionInterval,
  kBackupInterval,
  kBackupRetention,
  kBackupVerifyPeriod,
  kShareGroupMaxSize,
  kAutoCreatePartitions,
  kAutoCreateTopics,
  kMaxTransactionTimeout,
  kOffsetsRetention,
  kRaiseTwoReplicas,
  kMaxClockStep,
  kProducerIdExpiration,
  kRebalanceAuto,
  kRebalanceDeadAfter,
  kRebalanceMovesPerBroker,
  kRestoreSources,
  kAllowPlaintextPasswords,
  kAuthentication,
  kTransactionalIdExpiration,
};
inline constexpr size_t kClusterSettingCount =
    static_cast<size_t>(ClusterSetting::kTransactionalIdExpiration) + 1;

// Values by the names of their settings, written as in a configuration file.
using SettingTexts = std::map<std::string, std::string, std::less<>>;

// The type, the default, the range and the description are in server/config/settings_of_cluster.cc.
struct ClusterSettingRow {
  enum class Safer : uint8_t {
    kHigher,
    kLower,
    kHigherOrNever,  // 0 stands for never, and is the highest value.
    kLowerOrNever,   // likewise
    kFewerItems,
  };
  ClusterSetting id;
  std::string_view name;
  Safer safer;
  // What a less safe value gives up, to follow "it". Such a change needs an operator's consent.
  // Empty if it gives up neither stored data nor protection.
  std::string_view risk = {};
  // The setting protects logins, so a broker whose file is stricter than the cluster obeys its
  // file.
  bool guards_logins = false;
  std::string_view kafka_name = {};  // empty: Kafka has no such setting
  int64_t kafka_unit = 1;            // of a duration: the nanoseconds in one of Kafka's units
};

std::span<const ClusterSettingRow> ClusterSettingRows();
const ClusterSettingRow& RowOf(ClusterSetting setting);
// Both return null if no row has that name.
const ClusterSettingRow* FindClusterSetting(std::string_view name);
const ClusterSettingRow* FindClusterSettingOfKafka(std::string_view kafka_name);

std::string_view DefaultTextOf(const ClusterSettingRow& row);
// Returns the value as it is stored. INVALID_CONFIG says what is allowed.
absl::StatusOr<std::string> CheckClusterSetting(const ClusterSettingRow& row,
                                                std::string_view text);
// Nanoseconds, a count, 0 or 1 for a flag, or the position of a choice. The range is not checked,
// because another version may allow more. A text that does not parse counts as the default.
int64_t NumberIn(const ClusterSettingRow& row, std::string_view text);
std::vector<std::string> ItemsIn(std::string_view list);

// Whether two texts mean the same, as 7d and 168h do.
bool IsSameValue(const ClusterSettingRow& row, std::string_view a, std::string_view b);
// Returns `a` if the two are equally safe. Of two lists, it returns the common items.
std::string SaferValue(const ClusterSettingRow& row, std::string_view a, std::string_view b);
// Whether the change runs the row's risk.
bool IsRiskyChange(const ClusterSettingRow& row, std::string_view from, std::string_view to);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CLUSTER_SETTING_TABLE_H_
