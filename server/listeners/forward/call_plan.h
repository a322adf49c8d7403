// CallPlan: how one request is divided among brokers, and how their replies are joined.
#ifndef VARVE_SERVER_LISTENERS_FORWARD_CALL_PLAN_H_
#define VARVE_SERVER_LISTENERS_FORWARD_CALL_PLAN_H_

#include <google/protobuf/message.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/env/clock.h"
#include "server/api/request_scope.h"
#include "server/cluster/call_retries.h"
#include "server/listeners/forward/forwarding_cluster.h"

namespace varve::server {

// A request consists of items that may each need another broker, such as its partitions. Most
// requests are a single item. A plan owns the request and the reply, and sends nothing itself.
// Not thread-safe.
class CallPlan {
 public:
  using Items = std::vector<size_t>;           // ascending
  using Statuses = std::vector<absl::Status>;  // one for each of some Items
  using Repeat = server::Repeat;

  virtual ~CallPlan() = default;

  [[nodiscard]] virtual size_t size() const = 0;
  // What this broker checks before it sends anything. The views point into the plan.
  [[nodiscard]] virtual RequestScope Scope() const = 0;
  [[nodiscard]] virtual Repeat RepeatOf(size_t item) const = 0;
  // The broker that should now get each item. With NodeId(), the item sits this round out.
  virtual std::vector<absl::StatusOr<NodeId>> Locate(const Items& items) = 0;
  virtual std::string Request(const Items& items, MonoTime now) = 0;
  // Keeps the reply of `node` to Request(items), and returns the status of each item.
  virtual absl::StatusOr<Statuses> Take(const Items& items, NodeId node,
                                        const std::string& reply) = 0;
  // Records an item's final error. Returns false if the reply has no place for it; the whole call
  // then fails.
  virtual bool Fail(size_t /*item*/, const absl::Status& /*why*/) { return false; }
  virtual google::protobuf::Message& Reply() = 0;

  // Corrects which of the items of one attempt are sent again, for items that have an order.
  virtual void KeepOrder(const Items& /*items*/, const Statuses& /*statuses*/,
                         std::vector<bool>* /*again*/) const {}
  // Called before an item is repeated after an attempt that may have taken effect.
  virtual void NoteUnknownOutcome(size_t /*item*/) {}
  // Whether this error of a repeated attempt shows that the purpose of the call is achieved.
  [[nodiscard]] virtual bool Confirms(const absl::Status& /*error*/) const { return false; }
  // The error for an OFFSET_CONFLICT that follows an attempt with an unknown outcome.
  [[nodiscard]] virtual absl::Status ConflictOfRetry(const absl::Status& conflict) const {
    return conflict;
  }
  // How long a failing item may delay the reply once another item has succeeded. Absent: until the
  // deadline.
  [[nodiscard]] virtual std::optional<Nanos> Patience() const { return std::nullopt; }
  // Called when every item is answered. Returns true to have them all sent once more.
  virtual bool BeginNextRound(MonoTime /*now*/) { return false; }
  // Whether the reply can leave without the items that are not answered yet.
  [[nodiscard]] virtual bool Satisfied() const { return false; }
  // Whether the caller has chosen the broker, and so handles that broker's errors itself.
  [[nodiscard]] virtual bool Addressed() const { return false; }
};

// Returns null, and leaves `request` unchanged, if every broker serves the request itself.
// Otherwise the plan takes its contents. `cluster` must outlive the plan.
std::unique_ptr<CallPlan> PlanCall(Rpc rpc, google::protobuf::Message& request,
                                   const ForwardingCluster& cluster, MonoTime now);
// The plan of a call whose metadata varve-broker names `node`.
std::unique_ptr<CallPlan> PlanCallAt(NodeId node, Rpc rpc, const google::protobuf::Message& request,
                                     const ForwardingCluster& cluster);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_FORWARD_CALL_PLAN_H_
