// The table of methods. A method's row holds all its policy, so other code reads the row and does
// not test for a particular method.
#ifndef VARVE_SERVER_API_RPC_TABLE_H_
#define VARVE_SERVER_API_RPC_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "common/base/error.h"
#include "common/env/clock.h"
#include "server/api/access.h"

namespace varve::server {

enum class Traffic : uint8_t;

// A unary call without a deadline gets this one; a stream may live this long at a time without any.
inline constexpr Nanos kDefaultDeadline = 60 * kSecond;

// Every request there is. A test fails when an RPC of varve.v1 has no value here, or a value no
// row.
enum class Rpc : uint8_t {
  kProduce,
  kProduceStream,
  kFetch,
  kSubscribe,
  kListOffsets,
  kDeleteRecords,
  kCreateTopic,
  kGetTopic,
  kListTopics,
  kAlterTopic,
  kDeleteTopic,
  kGetFeatures,
  kGetCluster,
  kConfirmClock,
  kDescribeBroker,
  kDescribePartitions,
  kAddPartitions,
  kMovePartition,
  kTransferLeader,
  kSetBrokerDuty,
  kHeartbeat,
  kLeaveGroup,
  kCommitOffsets,
  kFetchOffsets,
  kListGroups,
  kDescribeGroup,
  kDeleteGroup,
  kInitProducer,
  kDescribeProducer,
  kResetOffsets,
  kEndTransaction,
  kAbortTransaction,
  kListTransactions,
  kDescribeTransaction,
  kCompactTopic,
  kRebalance,
  kPinPartitions,
  kGetClusterSettings,
  kAlterClusterSettings,
  kGetTopicDefaults,
  kAlterTopicDefaults,
  kPreviewTopicChange,
  kCreateUser,
  kAlterUser,
  kDeleteUser,
  kListUsers,
  kCreateAcls,
  kDeleteAcls,
  kListAcls,
  kAlterQuota,
  kListQuotas,
  kAlterPermission,
  kListPermissions,
  kAlterLimit,
  kListLimits,
  kWhoAmI,
  kCreateQueue,
  kListQueues,
  kDescribeQueue,
  kDeleteQueue,
  kPurgeQueue,
  kPeekQueue,
  kRedriveQueue,
  kSendMessages,
  kReceiveMessages,
  kSettleMessages,
  kConsumeQueue,
  kCreateVirtualHost,
  kListVirtualHosts,
  kDeleteVirtualHost,
  kCreateExchange,
  kListExchanges,
  kDeleteExchange,
  kCreateBinding,
  kListBindings,
  kDeleteBinding,
  kSetPolicy,
  kListPolicies,
  kDeletePolicy,
  kPreviewPolicies,
  kListDeadLetterSources,
  kListConsumers,
  kCreateRestorePoint,
  kListRestorePoints,
  kVerifyRestorePoint,
  kRestoreTopic,
  kRestoreQueue,
  kListConnections,
  kCloseConnection,
  kCheckMirror,
  kCreateMirror,
  kListMirrors,
  kDescribeMirror,
  kVerifyMirror,
  kPauseMirror,
  kResumeMirror,
  kPromoteMirror,
  kDeleteMirror,
  kAlterMirror,
  kListEvents,
  kGetBrokerReport,
  kGetGroupConfig,
  kAlterGroupConfig,
  kDeleteGroupOffsets,
  kAppend,
  kAppendIfKeysUnchanged,
  kProduceOnce,
  kReadKeys,
  kReadKeyHistory,
  kConsumeGroup,  // the last one
};
inline constexpr size_t kRpcCount = static_cast<size_t>(Rpc::kConsumeGroup) + 1;

// The operation that a caller must be allowed on each resource that a request names, by its kind.
// `cluster` is needed whatever the request names.
struct Rights {
  Operation topic = Operation::kNone;
  Operation group = Operation::kNone;
  Operation transactional_id = Operation::kNone;
  Operation cluster = Operation::kNone;
  Operation queue = Operation::kNone;
  Operation exchange = Operation::kNone;

  [[nodiscard]] Operation On(Resource::Kind kind) const;
};

enum class RpcKind : uint8_t {
  kData,
  kLookUp,  // only reads metadata
  kChange,  // an administrative change, which is audited
};

// Where a broker sends a call that it may forward. The value 0 does not exist, so a row without a
// route does not compile. listeners/forward/call_plan.cc plans each route.
enum class RpcRoute : uint8_t {
  // These suit any request that has the fields they name. A look-up, a request with the field
  // dry_run set, and an idempotent method are repeated after an unknown outcome.
  kLocal = 1,  // Every broker serves it, or its service takes it to the leader itself.
  kLocalOnly,  // It holds a password, so it stays here even if it names another broker.
  kStream,
  kController,
  kGroupCoordinator,        // of `group`
  kTransactionCoordinator,  // of `transactional_id`
  kPartitionLeader,         // of `topic` and `partition`
  // Each of these suits one type of request, and has its own rules for repeating and joining.
  kLeadersOfRecords,
  kLeaderOfAppend,
  kLeaderOfKeyAppend,
  kLeadersOfIds,
  kLeadersOfKeys,
  kLeadersOfKeyHistory,
  kLeadersOfFetch,
  kLeadersOfOffsets,
  kLeadersOfDeletion,
  kBrokersOfCompaction,
  kSourceOfProducerId,
  kCoordinatorOfCommit,
  kAllGroupCoordinators,
  kAllTransactionCoordinators,
  kControllerIfAsked,
  kBrokerOfConnection,
  kLocalWithReceipts,
  kBrokersOfReceipts,
};

// When a broker answers a method. Each value includes the ones before it.
enum class Served : uint8_t {
  kWhenCurrent,
  kWhileSuspended,  // to a user who may describe the cluster
  kBeforeReady,     // and while the broker stops
  kAfterRemoval,
};

// A long poll only waits for news, so a stopping broker cancels it.
enum class LongPoll : uint8_t { kNo, kForAssignment, kForRecords };

// What most methods leave at its default. It applies to unary calls.
struct RpcPolicy {
  Served served = Served::kWhenCurrent;
  std::optional<Traffic> traffic = {};  // The call waits for this quota.
  Nanos longest = kDefaultDeadline;     // without that wait
  LongPoll long_poll = LongPoll::kNo;
  std::string_view report_name = {};  // in the report of a slow request; empty: never reported
  bool idempotent = false;
  Reason confirmed_by = Reason::OK;  // This error of a repeated attempt counts as success.
  bool writes_items = false;         // The call fails if none of its items has succeeded.
  bool ends_on_hangup = false;       // over HTTP, because its reply must not be lost
  bool for_timeline = false;         // The console needs it to show a suspended broker's timeline.

  // The handlers of traffic measure their waits themselves.
  [[nodiscard]] bool IsTimedAsCommit() const { return !report_name.empty() && !traffic; }
};

struct RpcRow {
  Rpc rpc;
  std::string_view method;  // "varve.v1.LogService/Produce"
  RpcRoute route;
  RpcKind kind;
  Rights rights = {};
  RpcPolicy policy = {};
};

std::span<const RpcRow> RpcRows();
const RpcRow& RowOf(Rpc rpc);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_RPC_TABLE_H_
