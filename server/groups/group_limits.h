// Bounds of consumer groups, beside those of common/base/limits.h.
#ifndef VARVE_SERVER_GROUPS_GROUP_LIMITS_H_
#define VARVE_SERVER_GROUPS_GROUP_LIMITS_H_

#include "common/base/limits.h"
#include "common/env/clock.h"

namespace varve::server {

// Names of groups, and instance ids.
inline constexpr size_t kMaxGroupNameBytes = limits::kMaxResourceNameBytes;
// A member's name is a part of its keys.
inline constexpr size_t kMaxMemberNameBytes = 249;
// Each member is looked at when another joins.
inline constexpr size_t kMaxGroupMembers = 10'000;
// A join computes a new assignment. It counts as this many bytes, so that few are handled in a row.
inline constexpr size_t kJoinWeightBytes = 32 * limits::kKiB;
// Groups in memory. Idle ones are unloaded, so this limits those with members or pending offsets.
inline constexpr size_t kMaxGroupsPerCoordinator = 12'000;
// The memory of a coordinator's idle groups, and the least that one of them counts as.
inline constexpr size_t kIdleGroupCacheBytes = 4 * limits::kMiB;
inline constexpr size_t kIdleGroupBytes = 4 * limits::kKiB;
// The feature level from which groups have cursors and count their lost records.
inline constexpr uint32_t kCursorFeatureLevel = 12;
// The feature level from which groups count their dead letters and know their managed loops.
inline constexpr uint32_t kDeadLetterFeatureLevel = 13;
// The feature level from which all groups store when their last member left, and share groups have
// cursors.
inline constexpr uint32_t kAbandonmentFeatureLevel = 13;
// A group that has had neither members nor commits for this long is abandoned: it keeps its
// offsets, but has no metrics of its lag, and so raises no alerts.
inline constexpr Nanos kAbandonedAfter = 7 * 86'400 * kSecond;
// A group's id holds the number of its coordinator in so many bits.
inline constexpr int kCoordinatorBits = 16;
// Sessions before a member's own whose joins are known to be late.
inline constexpr size_t kMaxFormerSessions = 8;
// Names and pattern that a member subscribes to.
inline constexpr size_t kMaxSubscriptionBytes = 64 * limits::kKiB;
// What RE2 may take for one pattern.
inline constexpr int64_t kMaxPatternMemoryBytes = 1 * limits::kMiB;
inline constexpr size_t kMaxOffsetMetadataBytes = 4'096;
// What a committed offset takes in the log beside its metadata.
inline constexpr size_t kOffsetBytes = 96;
// One decision is one batch: every partition of a broker, each of a topic of its own, held by one
// member and meant for another, fits into it.
static_assert(limits::kMaxPartitionsPerBroker * 80 <= limits::kMaxBatchBytes);

inline constexpr Nanos kMinSessionTimeout = 1 * kSecond;
inline constexpr Nanos kDefaultSessionTimeout = 45 * kSecond;
inline constexpr Nanos kMaxSessionTimeout = 1'800 * kSecond;
inline constexpr Nanos kDefaultProgressTimeout = 300 * kSecond;
inline constexpr Nanos kMaxProgressTimeout = 86'400 * kSecond;
// A member misses a few heartbeats before its session ends.
inline constexpr Nanos kLongestHeartbeatInterval = 3 * kSecond;

// --- Kafka groups

inline constexpr size_t kMaxClassicProtocols = 32;
// The protocol metadata of one classic member.
inline constexpr size_t kMaxClassicMemberBytes = 1 * limits::kMiB;
// The members of a classic group, and separately its assignments. Either goes into one batch,
// together with the offsets that were committed at the same time.
inline constexpr size_t kMaxClassicGroupBytes = 4 * limits::kMiB;
// The members, assignments and offered member ids of all classic groups of one coordinator.
inline constexpr size_t kMaxClassicCoordinatorBytes = 32 * limits::kMiB;
// The first rebalance of an empty group waits this long after each new member for further ones.
inline constexpr Nanos kInitialRebalanceDelay = 300 * kMillisecond;
// A member of the consumer protocol sends heartbeats this often while partitions change hands.
inline constexpr Nanos kRebalancingHeartbeatInterval = 250 * kMillisecond;
// Pending offsets of one group that lie under those of later transactions.
inline constexpr size_t kMaxStackedOffsetBytes = 256 * limits::kKiB;
// By default, a group that only Kafka clients have used is kept for at least this long without
// members or commits.
inline constexpr Nanos kDefaultOffsetsRetention = 7 * 86'400 * kSecond;
// The longest such time for a group that has no offsets.
inline constexpr Nanos kBareGroupRetention = 600 * kSecond;
// The same if it has cursors, so that the alerts about a member that hung outlast a night.
inline constexpr Nanos kUncommittedGroupRetention = 86'400 * kSecond;
inline constexpr Nanos kExpiryInterval = 60 * kSecond;

// --- Share groups and group settings

// The memory of a window without its ranges, and of one setting.
inline constexpr size_t kShareWindowBytes = 160;
inline constexpr size_t kGroupSettingBytes = 192;
// A window may store this many ranges however little memory is left, so that a group that works
// nearly in order never depends on the other groups.
inline constexpr size_t kGuaranteedShareRanges = 4;
// What a coordinator has for windows and settings, however high the memory limit is. One batch can
// hold it all.
inline constexpr size_t kMaxShareCoordinatorBytes = 8 * limits::kMiB;
// How far a leader's clock can be behind the coordinator's while the leader takes records.
inline constexpr int64_t kShareStartSkewMs = 2'000;

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_GROUP_LIMITS_H_
