// Gate: the one place where requests are authorised and admitted, whatever door they came through.
#ifndef VARVE_SERVER_API_GATE_H_
#define VARVE_SERVER_API_GATE_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/base/limits.h"
#include "common/env/clock.h"
#include "server/api/client_share.h"
#include "server/api/request_context.h"
#include "server/api/request_scope.h"

namespace varve::server {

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
  kSession,
  kCompactTopic,  // the last one
};
inline constexpr size_t kRpcCount = static_cast<size_t>(Rpc::kCompactTopic) + 1;

// What a principal must be allowed on the resources of a request. Until there is authentication,
// every client is "anonymous", and listeners open on loopback only unless configured otherwise.
enum class Right : uint8_t { kNone, kRead, kWrite, kDescribe, kCreate, kAlter, kDelete };

struct RpcRow {
  Rpc rpc;
  std::string_view method;  // "varve.v1.LogService/Produce"
  Right right;
  bool before_ready;  // answered also while the broker starts or drains
};
std::span<const RpcRow> RpcRows();
const RpcRow& RowOf(Rpc rpc);

// Of a request that names several things: at least one, at most limits::kMaxRequestItems.
// INVALID_REQUEST, REQUEST_TOO_LARGE.
absl::Status CheckItemCount(size_t items);

// INVALID_TOPIC_NAME or INVALID_REQUEST for a name that no such resource can have, because it is
// too long or not UTF-8. The error does not repeat the name in full.
absl::Status CheckResource(const Resource& resource);

// Memory that a request holds; given back when destroyed. Movable.
class MemoryPermit {
 public:
  MemoryPermit() = default;
  // The counters of the broker and of the client (may be null) include `bytes` already.
  using Counter = std::shared_ptr<std::atomic<size_t>>;
  MemoryPermit(Counter used, Counter used_by_client, size_t bytes);
  MemoryPermit(MemoryPermit&& other) noexcept;
  MemoryPermit& operator=(MemoryPermit&& other) noexcept;
  ~MemoryPermit();

 private:
  Counter used_;
  Counter used_by_client_;
  size_t bytes_ = 0;
};

// Thread-safe.
class Gate {
 public:
  explicit Gate(const Clock& clock, size_t memory_bytes = limits::kRequestMemoryBytes);

  // Refusals: STARTING before Open, SHUTTING_DOWN after Close, BROKER_LEFT after Leave,
  // PERMISSION_DENIED, DEADLINE_EXCEEDED for a deadline that has passed, INVALID_REQUEST for a
  // context or text beyond the limits, those of CheckResource, REQUEST_TOO_LARGE for too many
  // items, OVERLOADED as Reserve. The permit must live as long as the request's bytes.
  absl::StatusOr<MemoryPermit> Admit(const RequestContext& context, Rpc rpc,
                                     const RequestScope& scope);
  // The checks of Admit for a resource that an admitted stream names later.
  [[nodiscard]] absl::Status AdmitResource(const RequestContext& context, Rpc rpc,
                                           const Resource& resource) const;

  // Memory that an admitted request needs later. OVERLOADED when `bytes` more would exceed the
  // broker's budget for that use, or when the client (may be null) holds something already and
  // would get more than half of the budget. A client that reads its replies promptly may overdraw
  // the budget for replies to twice its size.
  absl::StatusOr<MemoryPermit> Reserve(const ClientRef& client, MemoryUse use, size_t bytes);
  // Counts memory that is allocated already, also beyond the budget.
  MemoryPermit Charge(const ClientRef& client, MemoryUse use, size_t bytes);
  // Whether Charge has taken the client (not null) far beyond what Reserve would grant. Its
  // listener should then take no further requests from it.
  [[nodiscard]] bool Exhausted(const ClientRef& client, MemoryUse use) const;

  void Open();
  void Close();
  // The broker is in its cluster no more; only what it says of itself is answered.
  void Leave();
  [[nodiscard]] bool open() const { return phase_.load() == Phase::kOpen; }
  [[nodiscard]] bool closed() const { return phase_.load() == Phase::kClosed; }
  [[nodiscard]] size_t memory_used(MemoryUse use = MemoryUse::kRequests) const {
    return (*used_)[static_cast<size_t>(use)].load(std::memory_order_relaxed);
  }
  [[nodiscard]] size_t memory_limit(MemoryUse use = MemoryUse::kRequests) const {
    return budgets_[static_cast<size_t>(use)];
  }

 private:
  enum class Phase : uint8_t { kStarting, kOpen, kLeft, kClosed };
  const Clock& clock_;
  const std::array<size_t, kMemoryUseCount> budgets_;
  std::atomic<Phase> phase_{Phase::kStarting};
  const std::shared_ptr<MemoryCounters> used_ = std::make_shared<MemoryCounters>();
};

// Refuses the first feature of `required` that this version does not have: UNSUPPORTED_FEATURE.
absl::Status CheckFeatures(std::span<const std::string> required);
// What required_features may name, and GetFeatures answers.
std::span<const std::string_view> SupportedFeatures();

}  // namespace varve::server

#endif  // VARVE_SERVER_API_GATE_H_
