// Conditions: the closed list of what can be wrong or stuck in a cluster. Brokers state them, with
// cause and age; 'varve doctor' shows them.
#ifndef VARVE_COMMON_BASE_CONDITION_H_
#define VARVE_COMMON_BASE_CONDITION_H_

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace varve {

// In the order in which they are shown, which is that of condition_table.inc. This header does not
// include the table, so that rewording a sentence there rebuilds little.
enum class ConditionCode : uint8_t {
  kLeaderless,
  kSuspect,
  kFoldFailed,
  kDiskFailed,
  kDiskFull,
  kBrokerUnreachable,
  kDamaged,
  kDamageFound,
  kRecordsLost,
  kUnderReplicated,
  kCatchingUp,
  kLeaderUnknown,
  kPlannedCopy,
  kPlannedRestart,
  kNotJoined,
  kClockOff,
  kDeletionPaused,
  kFutureAppendTimes,
  kDiskNearlyFull,
  kDiskFilling,
  kNotReady,
  kDiskSlow,
  kBelowDefaultReplication,
  kKafkaUnreachable,
  kQueueNotDrained,
  kCertificateExpiresToday,
  kCertificateExpiring,
  kCertificateNotReloaded,
  kAdminPasswordDiffers,
  kSharedRack,
  kEssentialRack,
  kTwoRacks,
  kEssentialMachine,
  kExternalListenerMissing,
  kQueueFeedStopped,
  kQueuePublishersBlocked,
  kQueueUnacknowledgedLimit,
  kQueueMessagesUnreadable,
  kQueueLostRecords,
  kQueueRedeliveryLoop,
  kQueuesUnavailable,
  kLinkRelayed,
  kReplicasLost,
  kTransactionHanging,
  kClientLimitReached,
  kBackupFailing,
  kBackupLate,
  kBackupDamaged,
  kBackupUnverified,
  kArchiveFailing,
  kArchiveBehind,
  kTwoReplicas,
  kMirrorStopped,
  kMirrorBehind,
  kMirrorIncomplete,
  kSingleReplica,
  kRebalancePaused,
  kBrokerUnstable,
  kRepairWaiting,
  kInMaintenance,
  kUpgradeHeld,
  kDeletionOverdue,
  kDeadLettersBlocked,
  kSettingAdjusted,
  kSettingDiffers,
};

enum class Severity : uint8_t {
  kCritical,  // something does not work
  kWarning,   // less is left than wanted
  // Worth knowing, but the cluster is healthy and no alert fires. A broker states a note like any
  // other condition. DescribeBroker returns it in `notes`, which older clients ignore.
  kNote,
};

struct ConditionInfo {
  ConditionCode code;
  std::string_view name;  // "under_replicated"; never changes
  Severity severity;
  std::string_view meaning;
  std::string_view advice;  // what to do next
};

const ConditionInfo& InfoOf(ConditionCode code);
std::span<const ConditionInfo> AllConditions();
std::optional<ConditionCode> ConditionNamed(std::string_view name);
// "critical", "warning" or "note".
std::string_view NameOf(Severity severity);

}  // namespace varve

#endif  // VARVE_COMMON_BASE_CONDITION_H_
