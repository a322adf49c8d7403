#include "server/api/rpc_table.h"

#include <algorithm>
#include <array>

#include "server/api/security.h"

namespace varve::server {
namespace rpc_table {
namespace {

using enum Operation;
using enum RpcRoute;
using enum Rpc;
using enum RpcKind;
using enum Served;

constexpr Nanos kLongestBackupCall = kSecond * 24 * 3600;

// Every row needs a valid identity. A listing without rights shows only what the caller may
// describe.
// clang-format off
constexpr auto kRows = std::to_array<RpcRow>({
  {kProduce, "varve.v1.LogService/Produce", kLeadersOfRecords, kData,
   {.topic = kWrite, .transactional_id = kWrite},
   {.traffic = Traffic::kProduce, .report_name = "produce", .writes_items = true}},
  {kProduceStream, "varve.v1.LogService/ProduceStream", kStream, kData,
   {.topic = kWrite, .transactional_id = kWrite}},
  {kFetch, "varve.v1.LogService/Fetch", kLeadersOfFetch, kData, {.topic = kRead},
   {.traffic = Traffic::kConsume, .long_poll = LongPoll::kForRecords, .report_name = "consume"}},
  {kSubscribe, "varve.v1.LogService/Subscribe", kStream, kData, {.topic = kRead}},
  {kListOffsets, "varve.v1.LogService/ListOffsets", kLeadersOfOffsets, kLookUp,
   {.topic = kDescribe}},
  {kDeleteRecords, "varve.v1.LogService/DeleteRecords", kLeadersOfDeletion, kChange,
   {.topic = kDelete}, {.writes_items = true}},
  {kCreateTopic, "varve.v1.TopicService/CreateTopic", kLocal, kChange, {.topic = kCreate}},
  {kGetTopic, "varve.v1.TopicService/GetTopic", kLocal, kLookUp, {.topic = kDescribe}},
  {kListTopics, "varve.v1.TopicService/ListTopics", kLocal, kLookUp},
  {kAlterTopic, "varve.v1.TopicService/AlterTopic", kLocal, kChange, {.topic = kAlterConfigs}},
  {kDeleteTopic, "varve.v1.TopicService/DeleteTopic", kLocal, kChange, {.topic = kDelete}},
  {kGetFeatures, "varve.v1.ClusterService/GetFeatures", kLocal, kData, {},
   {.served = kAfterRemoval}},
  {kGetCluster, "varve.v1.ClusterService/GetCluster", kControllerIfAsked, kData, {},
   {.served = kBeforeReady, .for_timeline = true}},
  {kConfirmClock, "varve.v1.ClusterService/ConfirmClock", kLocal, kChange, {.cluster = kAlter}},
  {kDescribeBroker, "varve.v1.ClusterService/DescribeBroker", kLocal, kLookUp,
   {.cluster = kDescribe}, {.served = kAfterRemoval}},
  {kDescribePartitions, "varve.v1.ClusterService/DescribePartitions", kLocal, kLookUp,
   {.topic = kDescribe}, {.served = kWhileSuspended}},
  {kAddPartitions, "varve.v1.TopicService/AddPartitions", kLocal, kChange, {.topic = kAlter}},
  {kMovePartition, "varve.v1.TopicService/MovePartition", kLocal, kChange, {.cluster = kAlter}},
  {kTransferLeader, "varve.v1.TopicService/TransferLeader", kLocal, kChange, {.cluster = kAlter}},
  {kSetBrokerDuty, "varve.v1.ClusterService/SetBrokerDuty", kController, kChange,
   {.cluster = kAlter}},
  {kHeartbeat, "varve.v1.GroupService/Heartbeat", kGroupCoordinator, kData,
   {.topic = kDescribe, .group = kRead},
   {.long_poll = LongPoll::kForAssignment, .idempotent = true}},
  {kLeaveGroup, "varve.v1.GroupService/LeaveGroup", kGroupCoordinator, kData, {.group = kRead},
   {.idempotent = true, .confirmed_by = Reason::UNKNOWN_MEMBER}},
  {kCommitOffsets, "varve.v1.GroupService/CommitOffsets", kCoordinatorOfCommit, kData,
   {.topic = kRead, .group = kRead, .transactional_id = kWrite},
   {.report_name = "commit_offsets", .idempotent = true, .writes_items = true}},
  {kFetchOffsets, "varve.v1.GroupService/FetchOffsets", kGroupCoordinator, kLookUp,
   {.topic = kDescribe, .group = kDescribe}},
  {kListGroups, "varve.v1.GroupService/ListGroups", kAllGroupCoordinators, kLookUp},
  {kDescribeGroup, "varve.v1.GroupService/DescribeGroup", kGroupCoordinator, kLookUp,
   {.group = kDescribe}},
  {kDeleteGroup, "varve.v1.GroupService/DeleteGroup", kGroupCoordinator, kChange,
   {.group = kDelete}},
  {kInitProducer, "varve.v1.LogService/InitProducer", kSourceOfProducerId, kData,
   {.transactional_id = kWrite}},
  {kDescribeProducer, "varve.v1.LogService/DescribeProducer", kPartitionLeader, kLookUp,
   {.topic = kDescribe}},
  {kResetOffsets, "varve.v1.GroupService/ResetOffsets", kGroupCoordinator, kChange,
   {.topic = kRead, .group = kRead}, {.writes_items = true}},
  {kEndTransaction, "varve.v1.TransactionService/EndTransaction", kTransactionCoordinator, kData,
   {.transactional_id = kWrite}, {.report_name = "end_transaction", .idempotent = true}},
  {kAbortTransaction, "varve.v1.TransactionService/AbortTransaction", kTransactionCoordinator,
   kChange, {.transactional_id = kWrite}},
  {kListTransactions, "varve.v1.TransactionService/ListTransactions", kAllTransactionCoordinators,
   kLookUp},
  {kDescribeTransaction, "varve.v1.TransactionService/DescribeTransaction", kTransactionCoordinator,
   kLookUp, {.transactional_id = kDescribe}},
  {kCompactTopic, "varve.v1.TopicService/CompactTopic", kBrokersOfCompaction, kChange,
   {.topic = kAlter}},
  {kRebalance, "varve.v1.ClusterService/Rebalance", kController, kChange, {.cluster = kAlter}},
  {kPinPartitions, "varve.v1.ClusterService/PinPartitions", kController, kChange,
   {.cluster = kAlter}},
  {kGetClusterSettings, "varve.v1.ClusterService/GetClusterSettings", kLocal, kLookUp,
   {.cluster = kDescribeConfigs}},
  // The settings security.* and restore.sources also need Alter.
  {kAlterClusterSettings, "varve.v1.ClusterService/AlterClusterSettings", kLocal, kChange,
   {.cluster = kAlterConfigs}},
  {kGetTopicDefaults, "varve.v1.TopicService/GetTopicDefaults", kLocal, kLookUp},
  {kAlterTopicDefaults, "varve.v1.TopicService/AlterTopicDefaults", kLocal, kChange,
   {.cluster = kAlterConfigs}},
  // Each request needs the rights of its change instead.
  {kPreviewTopicChange, "varve.v1.TopicService/PreviewTopicChange", kLocal, kLookUp,
   {.topic = kDescribe}},
  {kCreateUser, "varve.v1.SecurityService/CreateUser", kLocalOnly, kChange, {.cluster = kAlter}},
  {kAlterUser, "varve.v1.SecurityService/AlterUser", kLocalOnly, kChange, {.cluster = kAlter}},
  {kDeleteUser, "varve.v1.SecurityService/DeleteUser", kLocal, kChange, {.cluster = kAlter}},
  {kListUsers, "varve.v1.SecurityService/ListUsers", kLocal, kLookUp, {.cluster = kDescribeAccess}},
  {kCreateAcls, "varve.v1.SecurityService/CreateAcls", kLocal, kChange, {.cluster = kAlter}},
  {kDeleteAcls, "varve.v1.SecurityService/DeleteAcls", kLocal, kChange, {.cluster = kAlter}},
  {kListAcls, "varve.v1.SecurityService/ListAcls", kLocal, kLookUp, {.cluster = kDescribeAccess}},
  {kAlterQuota, "varve.v1.SecurityService/AlterQuota", kLocal, kChange, {.cluster = kAlterConfigs}},
  {kListQuotas, "varve.v1.SecurityService/ListQuotas", kLocal, kLookUp,
   {.cluster = kDescribeConfigs}},
  {kAlterPermission, "varve.v1.SecurityService/AlterPermission", kLocal, kChange,
   {.cluster = kAlter}},
  {kListPermissions, "varve.v1.SecurityService/ListPermissions", kLocal, kLookUp,
   {.cluster = kDescribeAccess}},
  {kAlterLimit, "varve.v1.SecurityService/AlterLimit", kLocal, kChange, {.cluster = kAlter}},
  {kListLimits, "varve.v1.SecurityService/ListLimits", kLocal, kLookUp},
  {kWhoAmI, "varve.v1.SecurityService/WhoAmI", kLocal, kLookUp, {},
   {.served = kWhileSuspended, .for_timeline = true}},
  {kCreateQueue, "varve.v1.QueueService/CreateQueue", kLocal, kChange, {.queue = kCreate}},
  {kListQueues, "varve.v1.QueueService/ListQueues", kLocal, kLookUp},
  {kDescribeQueue, "varve.v1.QueueService/DescribeQueue", kLocal, kLookUp, {.queue = kDescribe}},
  {kDeleteQueue, "varve.v1.QueueService/DeleteQueue", kLocal, kChange, {.queue = kDelete}},
  {kPurgeQueue, "varve.v1.QueueService/PurgeQueue", kLocal, kChange, {.queue = kRead}},
  {kPeekQueue, "varve.v1.QueueService/Peek", kLocal, kData, {.queue = kRead},
   {.traffic = Traffic::kConsume}},
  {kRedriveQueue, "varve.v1.QueueService/Redrive", kLocal, kChange, {.queue = kRead},
   {.writes_items = true}},
  {kSendMessages, "varve.v1.QueueService/Send", kLocal, kData,
   {.queue = kSendByName, .exchange = kWrite},
   {.traffic = Traffic::kProduce, .writes_items = true}},
  {kReceiveMessages, "varve.v1.QueueService/Receive", kLocalWithReceipts, kData, {.queue = kRead},
   {.traffic = Traffic::kConsume, .ends_on_hangup = true}},
  {kSettleMessages, "varve.v1.QueueService/Settle", kBrokersOfReceipts, kData, {.queue = kRead},
   {.writes_items = true}},
  // This is a stream, but TestCluster has always accepted a planned fault for it.
  {kConsumeQueue, "varve.v1.QueueService/Consume", kLocal, kData, {.queue = kRead}},
  {kCreateVirtualHost, "varve.v1.QueueAdminService/CreateVirtualHost", kLocal, kChange,
   {.cluster = kAlter}},
  {kListVirtualHosts, "varve.v1.QueueAdminService/ListVirtualHosts", kLocal, kLookUp},
  {kDeleteVirtualHost, "varve.v1.QueueAdminService/DeleteVirtualHost", kLocal, kChange,
   {.cluster = kAlter}},
  {kCreateExchange, "varve.v1.QueueAdminService/CreateExchange", kLocal, kChange,
   {.exchange = kCreate}},
  {kListExchanges, "varve.v1.QueueAdminService/ListExchanges", kLocal, kLookUp},
  {kDeleteExchange, "varve.v1.QueueAdminService/DeleteExchange", kLocal, kChange,
   {.exchange = kDelete}},
  {kCreateBinding, "varve.v1.QueueAdminService/CreateBinding", kLocal, kChange,
   {.queue = kWrite, .exchange = kRead}},
  {kListBindings, "varve.v1.QueueAdminService/ListBindings", kLocal, kLookUp},
  {kDeleteBinding, "varve.v1.QueueAdminService/DeleteBinding", kLocal, kChange,
   {.queue = kWrite, .exchange = kRead}},
  {kSetPolicy, "varve.v1.QueueAdminService/SetPolicy", kLocal, kChange,
   {.cluster = kAlterPolicies}},
  {kListPolicies, "varve.v1.QueueAdminService/ListPolicies", kLocal, kLookUp},
  {kDeletePolicy, "varve.v1.QueueAdminService/DeletePolicy", kLocal, kChange,
   {.cluster = kAlterPolicies}},
  {kPreviewPolicies, "varve.v1.QueueAdminService/PreviewPolicies", kLocal, kLookUp,
   {.cluster = kAlterPolicies}},
  {kListDeadLetterSources, "varve.v1.QueueAdminService/ListDeadLetterSources", kLocal, kLookUp,
   {.queue = kDescribe}},
  {kListConsumers, "varve.v1.QueueAdminService/ListConsumers", kLocal, kLookUp},
  {kCreateRestorePoint, "varve.v1.BackupService/CreateRestorePoint", kLocal, kChange,
   {.cluster = kAlter}, {.longest = kLongestBackupCall}},
  {kListRestorePoints, "varve.v1.BackupService/ListRestorePoints", kLocal, kLookUp,
   {.cluster = kDescribe}},
  {kVerifyRestorePoint, "varve.v1.BackupService/VerifyRestorePoint", kLocal, kData,
   {.cluster = kAlter}, {.longest = kLongestBackupCall}},
  {kRestoreTopic, "varve.v1.BackupService/RestoreTopic", kLocal, kChange, {.cluster = kAlter},
   {.longest = kLongestBackupCall}},
  {kRestoreQueue, "varve.v1.BackupService/RestoreQueue", kLocal, kChange, {.cluster = kAlter},
   {.longest = kLongestBackupCall}},
  {kListConnections, "varve.v1.SecurityService/ListConnections", kLocal, kLookUp},
  {kCloseConnection, "varve.v1.SecurityService/CloseConnection", kBrokerOfConnection, kChange,
   {.cluster = kAlter}},
  {kCheckMirror, "varve.v1.MirrorService/CheckMirror", kLocal, kData, {.cluster = kAlter}},
  {kCreateMirror, "varve.v1.MirrorService/CreateMirror", kLocal, kChange, {.cluster = kAlter}},
  {kListMirrors, "varve.v1.MirrorService/ListMirrors", kLocal, kLookUp, {.cluster = kDescribe}},
  {kDescribeMirror, "varve.v1.MirrorService/DescribeMirror", kLocal, kLookUp,
   {.cluster = kDescribe}},
  {kVerifyMirror, "varve.v1.MirrorService/VerifyMirror", kLocal, kData, {.cluster = kAlter}},
  {kPauseMirror, "varve.v1.MirrorService/PauseMirror", kLocal, kChange, {.cluster = kAlter}},
  {kResumeMirror, "varve.v1.MirrorService/ResumeMirror", kLocal, kChange, {.cluster = kAlter}},
  {kPromoteMirror, "varve.v1.MirrorService/PromoteMirror", kLocal, kChange, {.cluster = kAlter}},
  {kDeleteMirror, "varve.v1.MirrorService/DeleteMirror", kLocal, kChange, {.cluster = kAlter}},
  {kAlterMirror, "varve.v1.MirrorService/AlterMirror", kLocal, kChange, {.cluster = kAlter}},
  {kListEvents, "varve.v1.DiagnosticsService/ListEvents", kLocal, kLookUp, {},
   {.served = kBeforeReady, .for_timeline = true}},
  {kGetBrokerReport, "varve.v1.DiagnosticsService/GetBrokerReport", kLocal, kLookUp,
   {.cluster = kDescribe}, {.served = kBeforeReady}},
  {kGetGroupConfig, "varve.v1.GroupService/GetGroupConfig", kLocal, kLookUp,
   {.group = kDescribeConfigs}},
  {kAlterGroupConfig, "varve.v1.GroupService/AlterGroupConfig", kLocal, kChange,
   {.group = kAlterConfigs}},
  {kDeleteGroupOffsets, "varve.v1.GroupService/DeleteGroupOffsets", kGroupCoordinator, kChange,
   {.topic = kRead, .group = kDelete}},
  {kAppend, "varve.v1.LogService/Append", kLeaderOfAppend, kData, {.topic = kWrite},
   {.traffic = Traffic::kProduce, .report_name = "produce"}},
  {kAppendIfKeysUnchanged, "varve.v1.LogService/AppendIfKeysUnchanged", kLeaderOfKeyAppend, kData,
   {.topic = kWrite},
   {.traffic = Traffic::kProduce, .report_name = "produce"}},
  {kProduceOnce, "varve.v1.LogService/ProduceOnce", kLeadersOfIds, kData, {.topic = kWrite},
   {.traffic = Traffic::kProduce, .report_name = "produce", .writes_items = true}},
  {kReadKeys, "varve.v1.LogService/ReadKeys", kLeadersOfKeys, kLookUp, {.topic = kRead},
   {.traffic = Traffic::kConsume}},
  {kReadKeyHistory, "varve.v1.LogService/ReadKeyHistory", kLeadersOfKeyHistory, kLookUp,
   {.topic = kRead}, {.traffic = Traffic::kConsume}},
  {kConsumeGroup, "varve.v1.GroupService/ConsumeGroup", kStream, kData,
   {.topic = kRead, .group = kRead}},
});
// clang-format on

constexpr bool RowsAreInOrder() {
  for (size_t i = 0; i < kRows.size(); ++i)
    if (kRows[i].rpc != static_cast<Rpc>(i)) return false;
  return true;
}
static_assert(kRows.size() == kRpcCount, "kRows has a row for each Rpc");
static_assert(RowsAreInOrder(), "kRows is indexed by Rpc");
static_assert(std::ranges::count(kRows, RpcRoute{}, &RpcRow::route) == 0, "each row names a route");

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
