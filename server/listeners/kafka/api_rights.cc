#include "server/listeners/kafka/api_rights.h"

#include <array>

namespace varve::server::kafka {
namespace rights_table {
namespace {

using enum Operation;

// These are Kafka's rules. tests/kafka/rights_test.py reads the rows and tries each of them.
constexpr auto kRows = std::to_array<ApiRights>({
    {"ApiVersions", {}, true},
    {"SaslHandshake", {}, true},
    {"SaslAuthenticate", {}, true},
    {"DescribeCluster", {}},
    {"Metadata", {.topic = kDescribe}},  // Creating a topic on first use also needs Create.
    {"DescribeTopicPartitions", {.topic = kDescribe}},
    {"FindCoordinator", {.group = kDescribe, .transactional_id = kDescribe}},

    {"Produce", {.topic = kWrite, .transactional_id = kWrite}},
    {"Fetch", {.topic = kRead}},
    {"ListOffsets", {.topic = kDescribe}},
    {"OffsetForLeaderEpoch", {.topic = kDescribe}},
    {"DeleteRecords", {.topic = kDelete}},

    {"JoinGroup", {.group = kRead}},
    {"SyncGroup", {.group = kRead}},
    {"Heartbeat", {.group = kRead}},
    {"LeaveGroup", {.group = kRead}},
    {"ConsumerGroupHeartbeat", {.topic = kDescribe, .group = kRead}},
    {"OffsetCommit", {.topic = kRead, .group = kRead}},
    {"OffsetFetch", {.topic = kDescribe, .group = kDescribe}},
    {"OffsetDelete", {.topic = kRead, .group = kDelete}},
    {"ListGroups", {.group = kDescribe}},
    {"DescribeGroups", {.group = kDescribe}},
    {"ConsumerGroupDescribe", {.topic = kDescribe, .group = kDescribe}},
    {"DeleteGroups", {.group = kDelete}},

    {"ShareGroupHeartbeat", {.topic = kDescribe, .group = kRead}},
    {"ShareGroupDescribe", {.topic = kDescribe, .group = kDescribe}},
    {"ShareFetch", {.topic = kRead, .group = kRead}},
    {"ShareAcknowledge", {.topic = kRead, .group = kRead}},
    {"DescribeShareGroupOffsets", {.topic = kDescribe, .group = kDescribe}},
    {"AlterShareGroupOffsets", {.topic = kRead, .group = kRead}},
    {"DeleteShareGroupOffsets", {.topic = kRead, .group = kDelete}},

    // Without a transactional id it needs the right on the cluster, or Write on any topic.
    {"InitProducerId", {.transactional_id = kWrite, .cluster = kIdempotentWrite}},
    {"AddPartitionsToTxn", {.topic = kWrite, .transactional_id = kWrite}},
    {"AddOffsetsToTxn", {.group = kRead, .transactional_id = kWrite}},
    {"TxnOffsetCommit", {.topic = kRead, .group = kRead, .transactional_id = kWrite}},
    {"EndTxn", {.transactional_id = kWrite}},
    {"WriteTxnMarkers", {.cluster = kAlter}},
    {"DescribeProducers", {.topic = kRead}},
    {"DescribeTransactions", {.topic = kDescribe, .transactional_id = kDescribe}},
    {"ListTransactions", {.transactional_id = kDescribe}},

    {"CreateTopics", {.topic = kCreate}},
    {"DeleteTopics", {.topic = kDelete}},
    {"CreatePartitions", {.topic = kAlter}},
    // The right on the cluster is for the settings of a broker.
    {"DescribeConfigs",
     {.topic = kDescribeConfigs, .group = kDescribeConfigs, .cluster = kDescribeConfigs}},
    {"AlterConfigs", {.topic = kAlterConfigs, .group = kAlterConfigs, .cluster = kAlterConfigs}},
    {"IncrementalAlterConfigs",
     {.topic = kAlterConfigs, .group = kAlterConfigs, .cluster = kAlterConfigs}},
    {"AlterPartitionReassignments", {.cluster = kAlter}},
    {"ListPartitionReassignments", {.cluster = kDescribe}},
    {"ElectLeaders", {.cluster = kAlter}},
    {"AlterReplicaLogDirs", {.cluster = kAlter}},
    {"DescribeLogDirs", {.cluster = kDescribe}},
    {"DescribeQuorum", {.cluster = kDescribe}},
    {"ListConfigResources", {.cluster = kDescribeConfigs}},

    {"DescribeAcls", {.cluster = kDescribe}},
    {"CreateAcls", {.cluster = kAlter}},
    {"DeleteAcls", {.cluster = kAlter}},
    {"DescribeUserScramCredentials", {.cluster = kDescribe}},
    {"AlterUserScramCredentials", {.cluster = kAlter}},
    {"DescribeClientQuotas", {.cluster = kDescribeConfigs}},
    {"AlterClientQuotas", {.cluster = kAlterConfigs}},
});

}  // namespace
}  // namespace rights_table

const ApiRights* FindApiRights(std::string_view api) {
  for (const ApiRights& row : rights_table::kRows)
    if (row.api == api) return &row;
  return nullptr;
}

}  // namespace varve::server::kafka
