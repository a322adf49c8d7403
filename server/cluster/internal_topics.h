// The names, sizes and Raft groups of the internal topics.
#ifndef VARVE_SERVER_CLUSTER_INTERNAL_TOPICS_H_
#define VARVE_SERVER_CLUSTER_INTERNAL_TOPICS_H_

#include <cstdint>
#include <string_view>

#include "absl/status/status.h"
#include "common/base/types.h"

namespace varve::server {

// Topics that varve keeps its own state in. Their names are none that a topic can be given. They
// are read like others; only their coordinators write to them, and the controller alone creates
// them.
inline constexpr std::string_view kGroupsTopic = "@groups";
inline constexpr uint32_t kGroupsPartitions = 16;
inline constexpr GroupId kFirstGroupsPartition{256};
inline constexpr std::string_view kTransactionsTopic = "@transactions";
inline constexpr uint32_t kTransactionsPartitions = 16;
inline constexpr GroupId kFirstTransactionsPartition{512};
inline constexpr std::string_view kQueuesTopic = "@queues";
inline constexpr uint32_t kQueuesPartitions = 16;
inline constexpr GroupId kFirstQueuesPartition{768};
inline constexpr std::string_view kRoutesTopic = "@routes";
inline constexpr GroupId kRoutesPartition{1024};
struct InternalTopic {
  std::string_view name;
  uint32_t partitions = 0;
  GroupId first;  // partition n is Raft group `first` + n
};
inline constexpr InternalTopic kInternalTopics[] = {
    {kGroupsTopic, kGroupsPartitions, kFirstGroupsPartition},
    {kTransactionsTopic, kTransactionsPartitions, kFirstTransactionsPartition},
    {kQueuesTopic, kQueuesPartitions, kFirstQueuesPartition},
    {kRoutesTopic, 1, kRoutesPartition},
};
static_assert(kFirstGroupsPartition + kGroupsPartitions <= kFirstTransactionsPartition);
static_assert(kFirstTransactionsPartition + kTransactionsPartitions <= kFirstQueuesPartition);
static_assert(kFirstQueuesPartition + kQueuesPartitions <= kRoutesPartition);
static_assert(kRoutesPartition < kFirstTopicGroup);
// The internal topic of that name, which must be one.
const InternalTopic& InternalTopicNamed(std::string_view name);
[[nodiscard]] inline bool IsInternalTopic(std::string_view name) { return name.starts_with('@'); }
// INVALID_TOPIC_NAME for one of these.
absl::Status CheckNotInternal(std::string_view name);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_INTERNAL_TOPICS_H_
