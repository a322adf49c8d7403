// The subscriptions and assignments that members of protocol type "consumer" exchange in a classic
// group. The coordinator passes them on untouched, and reads them only to describe a group, to
// know which topics it uses, and to migrate it.
#ifndef VARVE_SERVER_GROUPS_CONSUMER_BLOBS_H_
#define VARVE_SERVER_GROUPS_CONSUMER_BLOBS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace varve::server {

inline constexpr std::string_view kConsumerProtocolType = "consumer";

using PartitionsByTopic = std::map<std::string, std::set<uint32_t>>;

// Every version begins with the same fields; the rest is ignored. Absent if the bytes are
// malformed, or name something that cannot be a topic.
std::optional<std::set<std::string>> ReadSubscribedTopics(std::string_view subscription);
std::optional<PartitionsByTopic> ReadAssignedPartitions(std::string_view assignment);
// The partitions that a cooperative member keeps while it joins; none in version 0.
std::optional<PartitionsByTopic> ReadOwnedPartitions(std::string_view subscription);
// Whether the assignor has sent more than partitions.
bool HasAssignorData(std::string_view assignment);

// Version 0, without user data.
std::string WriteSubscribedTopics(const std::set<std::string>& topics);
std::string WriteAssignedPartitions(const PartitionsByTopic& partitions);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_CONSUMER_BLOBS_H_
