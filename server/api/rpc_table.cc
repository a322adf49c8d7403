// The table of rights: what a caller must be allowed for each RPC.
#include <array>

#include "server/api/gate.h"

namespace varve::server {
namespace rpc_table {
namespace {

using enum Operation;
using enum RpcKind;

// Every row needs a valid identity. A listing without rights shows only what the caller may
// describe.
constexpr auto kRows = std::to_array<RpcRow>({
    {Rpc::kProduce, "varve.v1.LogService/Produce", {.topic = kWrite, .transactional_id = kWrite}},
    {Rpc::kProduceStream,
     "varve.v1.LogService/ProduceStream",
     {.topic = kWrite, .transactional_id = kWrite}},
    {Rpc::kFetch, "varve.v1.LogService/Fetch", {.topic = kRead}},
    {Rpc::kSubscribe, "varve.v1.LogService/Subscribe", {.topic = kRead}},
    {Rpc::kListOffsets, "varve.v1.LogService/ListOffsets", {.topic = kDescribe}, kLookUp},
    {Rpc::kDeleteRecords, "varve.v1.LogService/DeleteRecords", {.topic = kDelete}, kChange},
    {Rpc::kCreateTopic, "varve.v1.TopicService/CreateTopic", {.topic = kCreate}, kChange},
    {Rpc::kGetTopic, "varve.v1.TopicService/GetTopic", {.topic = kDescribe}, kLookUp},
    {Rpc::kListTopics, "varve.v1.TopicService/ListTopics", {}, kLookUp},
    {Rpc::kAlterTopic, "varve.v1.TopicService/AlterTopic", {.topic = kAlterConfigs}, kChange},
    {Rpc::kDeleteTopic, "varve.v1.TopicService/DeleteTopic", {.topic = kDelete}, kChange},
    {Rpc::kGetFeatures, "varve.v1.ClusterService/GetFeatures", {}, kData, true},
    {Rpc::kGetCluster, "varve.v1.ClusterService/GetCluster", {}, kData, true},
    {Rpc::kConfirmClock, "varve.v1.ClusterService/ConfirmClock", {.cluster = kAlter}, kChange},
    {Rpc::kDescribeBroker,
     "varve.v1.ClusterService/DescribeBroker",
     {.cluster = kDescribe},
     kLookUp,
     true},
    {Rpc::kDescribePartitions,
     "varve.v1.ClusterService/DescribePartitions",
     {.topic = kDescribe},
     kLookUp},
    {Rpc::kAddPartitions, "varve.v1.TopicService/AddPartitions", {.topic = kAlter}, kChange},
    {Rpc::kMovePartition, "varve.v1.TopicService/MovePartition", {.cluster = kAlter}, kChange},
    {Rpc::kTransferLeader, "varve.v1.TopicService/TransferLeader", {.cluster = kAlter}, kChange},
    {Rpc::kSetBrokerDuty, "varve.v1.ClusterService/SetBrokerDuty", {.cluster = kAlter}, kChange},
    {Rpc::kHeartbeat, "varve.v1.GroupService/Heartbeat", {.topic = kDescribe, .group = kRead}},
    {Rpc::kLeaveGroup, "varve.v1.GroupService/LeaveGroup", {.group = kRead}},
    {Rpc::kCommitOffsets,
     "varve.v1.GroupService/CommitOffsets",
     {.topic = kRead, .group = kRead, .transactional_id = kWrite}},
    {Rpc::kFetchOffsets,
     "varve.v1.GroupService/FetchOffsets",
     {.topic = kDescribe, .group = kDescribe},
     kLookUp},
    {Rpc::kListGroups, "varve.v1.GroupService/ListGroups", {}, kLookUp},
    {Rpc::kDescribeGroup, "varve.v1.GroupService/DescribeGroup", {.group = kDescribe}, kLookUp},
    {Rpc::kDeleteGroup, "varve.v1.GroupService/DeleteGroup", {.group = kDelete}, kChange},
    {Rpc::kInitProducer, "varve.v1.LogService/InitProducer", {.transactional_id = kWrite}},
    {Rpc::kDescribeProducer, "varve.v1.LogService/DescribeProducer", {.topic = kDescribe}, kLookUp},
    {Rpc::kResetOffsets,
     "varve.v1.GroupService/ResetOffsets",
     {.topic = kRead, .group = kRead},
     kChange},
    {Rpc::kEndTransaction,
     "varve.v1.TransactionService/EndTransaction",
     {.transactional_id = kWrite}},
    {Rpc::kAbortTransaction,
     "varve.v1.TransactionService/AbortTransaction",
     {.transactional_id = kWrite},
     kChange},
    {Rpc::kListTransactions, "varve.v1.TransactionService/ListTransactions", {}, kLookUp},
    {Rpc::kDescribeTransaction,
     "varve.v1.TransactionService/DescribeTransaction",
     {.transactional_id = kDescribe},
     kLookUp},
    {Rpc::kSession, "varve.v1.GroupService/Session", {.topic = kDescribe, .group = kRead}},
    {Rpc::kCompactTopic, "varve.v1.TopicService/CompactTopic", {.topic = kAlter}, kChange},
    {Rpc::kRebalance, "varve.v1.ClusterService/Rebalance", {.cluster = kAlter}, kChange},
    {Rpc::kPinPartitions, "varve.v1.ClusterService/PinPartitions", {.cluster = kAlter}, kChange},
    {Rpc::kGetTopicDefaults, "varve.v1.TopicService/GetTopicDefaults", {}, kLookUp},
    {Rpc::kAlterTopicDefaults,
     "varve.v1.TopicService/AlterTopicDefaults",
     {.cluster = kAlterConfigs},
     kChange},
    {Rpc::kCreateUser, "varve.v1.SecurityService/CreateUser", {.cluster = kAlter}, kChange},
    {Rpc::kAlterUser, "varve.v1.SecurityService/AlterUser", {.cluster = kAlter}, kChange},
    {Rpc::kDeleteUser, "varve.v1.SecurityService/DeleteUser", {.cluster = kAlter}, kChange},
    {Rpc::kListUsers, "varve.v1.SecurityService/ListUsers", {.cluster = kDescribe}, kLookUp},
    {Rpc::kCreateAcls, "varve.v1.SecurityService/CreateAcls", {.cluster = kAlter}, kChange},
    {Rpc::kDeleteAcls, "varve.v1.SecurityService/DeleteAcls", {.cluster = kAlter}, kChange},
    {Rpc::kListAcls, "varve.v1.SecurityService/ListAcls", {.cluster = kDescribe}, kLookUp},
    {Rpc::kAlterQuota, "varve.v1.SecurityService/AlterQuota", {.cluster = kAlterConfigs}, kChange},
    {Rpc::kListQuotas,
     "varve.v1.SecurityService/ListQuotas",
     {.cluster = kDescribeConfigs},
     kLookUp},
    {Rpc::kWhoAmI, "varve.v1.SecurityService/WhoAmI", {}, kLookUp},
    {Rpc::kCreateQueue, "varve.v1.QueueService/CreateQueue", {.queue = kCreate}, kChange},
    {Rpc::kListQueues, "varve.v1.QueueService/ListQueues", {}, kLookUp},
    {Rpc::kDescribeQueue, "varve.v1.QueueService/DescribeQueue", {.queue = kDescribe}, kLookUp},
    {Rpc::kDeleteQueue, "varve.v1.QueueService/DeleteQueue", {.queue = kDelete}, kChange},
    {Rpc::kPurgeQueue, "varve.v1.QueueService/PurgeQueue", {.queue = kRead}, kChange},
    {Rpc::kPeekQueue, "varve.v1.QueueService/Peek", {.queue = kRead}},
    {Rpc::kRedriveQueue, "varve.v1.QueueService/Redrive", {.queue = kRead}, kChange},
    {Rpc::kSendMessages, "varve.v1.QueueService/Send", {.queue = kWrite, .exchange = kWrite}},
    {Rpc::kReceiveMessages, "varve.v1.QueueService/Receive", {.queue = kRead}},
    {Rpc::kSettleMessages, "varve.v1.QueueService/Settle", {.queue = kRead}},
    {Rpc::kConsumeQueue, "varve.v1.QueueService/Consume", {.queue = kRead}},
    {Rpc::kCreateVirtualHost,
     "varve.v1.QueueAdminService/CreateVirtualHost",
     {.cluster = kAlter},
     kChange},
    {Rpc::kListVirtualHosts, "varve.v1.QueueAdminService/ListVirtualHosts", {}, kLookUp},
    {Rpc::kDeleteVirtualHost,
     "varve.v1.QueueAdminService/DeleteVirtualHost",
     {.cluster = kAlter},
     kChange},
    {Rpc::kCreateExchange,
     "varve.v1.QueueAdminService/CreateExchange",
     {.exchange = kCreate},
     kChange},
    {Rpc::kListExchanges, "varve.v1.QueueAdminService/ListExchanges", {}, kLookUp},
    {Rpc::kDeleteExchange,
     "varve.v1.QueueAdminService/DeleteExchange",
     {.exchange = kDelete},
     kChange},
    {Rpc::kCreateBinding,
     "varve.v1.QueueAdminService/CreateBinding",
     {.queue = kWrite, .exchange = kRead},
     kChange},
    {Rpc::kListBindings, "varve.v1.QueueAdminService/ListBindings", {}, kLookUp},
    {Rpc::kDeleteBinding,
     "varve.v1.QueueAdminService/DeleteBinding",
     {.queue = kWrite, .exchange = kRead},
     kChange},
    {Rpc::kSetPolicy, "varve.v1.QueueAdminService/SetPolicy", {.cluster = kAlterConfigs}, kChange},
    {Rpc::kListPolicies, "varve.v1.QueueAdminService/ListPolicies", {}, kLookUp},
    {Rpc::kDeletePolicy,
     "varve.v1.QueueAdminService/DeletePolicy",
     {.cluster = kAlterConfigs},
     kChange},
    {Rpc::kListConsumers, "varve.v1.QueueAdminService/ListConsumers", {}, kLookUp},
    {Rpc::kCreateRestorePoint,
     "varve.v1.BackupService/CreateRestorePoint",
     {.cluster = kAlter},
     kChange},
    {Rpc::kListRestorePoints,
     "varve.v1.BackupService/ListRestorePoints",
     {.cluster = kDescribe},
     kLookUp},
    {Rpc::kVerifyRestorePoint, "varve.v1.BackupService/VerifyRestorePoint", {.cluster = kAlter}},
    {Rpc::kRestoreTopic, "varve.v1.BackupService/RestoreTopic", {.cluster = kAlter}, kChange},
    {Rpc::kListConnections,
     "varve.v1.SecurityService/ListConnections",
     {.cluster = kDescribe},
     kLookUp},
    {Rpc::kCloseConnection,
     "varve.v1.SecurityService/CloseConnection",
     {.cluster = kAlter},
     kChange},
    {Rpc::kConsumeGroup, "varve.v1.GroupService/ConsumeGroup", {.topic = kRead, .group = kRead}},
});

constexpr bool RowsAreInOrder() {
  for (size_t i = 0; i < kRows.size(); ++i)
    if (kRows[i].rpc != static_cast<Rpc>(i)) return false;
  return true;
}
static_assert(kRows.size() == kRpcCount, "kRows has a row for each Rpc");
static_assert(RowsAreInOrder(), "kRows is indexed by Rpc");

}  // namespace
}  // namespace rpc_table

std::span<const RpcRow> RpcRows() { return rpc_table::kRows; }
const RpcRow& RowOf(Rpc rpc) { return rpc_table::kRows[static_cast<size_t>(rpc)]; }

Operation Rights::On(Resource::Kind kind) const {
  const std::array<Operation, kResourceKindCount> by_kind = {topic,   group, transactional_id,
                                                             cluster, queue, exchange};
  return by_kind[static_cast<size_t>(kind)];
}

}  // namespace varve::server
