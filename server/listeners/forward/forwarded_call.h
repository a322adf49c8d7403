// ForwardedCall: carries out a CallPlan, through failovers and within the deadline.
#ifndef VARVE_SERVER_LISTENERS_FORWARD_FORWARDED_CALL_H_
#define VARVE_SERVER_LISTENERS_FORWARD_FORWARDED_CALL_H_

#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/env/executor.h"
#include "server/api/work_pool.h"
#include "server/listeners/forward/call_plan.h"
#include "server/listeners/grpc/forwarder.h"

namespace varve::server {

// All of them must live until the call is answered.
struct ForwardingParts {
  ForwardingCluster& cluster;
  Gate& gate;
  WorkPool& workers;
  const Clock& clock;
  Executor& timers;
};

// Each item is sent again by the rules of CallRetries.
//
// The steps run on the WorkPool, as tasks of the caller's connection, and so one at a time. The
// call is answered only when none of its attempts and timers is left.
class ForwardedCall : public std::enable_shared_from_this<ForwardedCall> {
 public:
  // `done` runs once, within the call or on a worker. `caller.client` must not be null.
  static void Begin(const ForwardingParts& parts, Rpc rpc, const RequestContext& caller,
                    std::unique_ptr<CallPlan> plan, Forwarder::Done done);
  ForwardedCall(const ForwardingParts& parts, Rpc rpc, RequestContext caller,
                std::unique_ptr<CallPlan> plan, Forwarder::Done done);

 private:
  using Items = CallPlan::Items;
  struct Attempt {
    NodeId node;
    Items items;
    std::shared_ptr<Cancellation> cancellation = {};
    bool repeatable = false;
    bool refused_here = false;  // The caller has too many calls in flight.
    MemoryPermit state_memory = {};
    MemoryPermit request_memory = {};
    MonoTime began = {};
  };
  using AttemptRef = std::list<Attempt>::iterator;

  void Post(Task step);
  void After(Nanos delay, Task step);
  void BeginRound();
  void Send(const Items& items);
  void BeginAttempt(NodeId node, Items items);
  absl::StatusOr<MemoryPermit> HoldReply(const absl::StatusOr<std::string>& reply) const;
  void EndAttempt(AttemptRef attempt, const absl::StatusOr<std::string>& reply);
  void WatchBrokers();
  // `of_call`: the errors are not those of single results.
  void Judge(const Attempt& attempt, const CallPlan::Statuses& statuses, bool of_call);
  [[nodiscard]] bool MayRetry(size_t item, const absl::Status& error, const Attempt& attempt) const;
  void FailItem(size_t item, absl::Status error, bool of_call);
  void End(absl::Status status);
  void Advance();
  void NoteLeaderWait(NodeId node, MonoTime from, MonoTime until);
  void ReportIfSlow() const;

  const ForwardingParts parts_;
  const Rpc rpc_;
  const RequestContext caller_;
  const std::unique_ptr<CallPlan> plan_;
  const bool read_only_;
  const MonoTime give_up_;  // early enough for the reply to arrive
  Forwarder::Done done_;    // empty once it has run
  MemoryPermit request_memory_;
  std::vector<MemoryPermit> reply_memory_;
  std::vector<CallRetries> items_;
  size_t open_items_ = 0;
  bool some_succeeded_ = false;
  // If all items end with errors of the call that have one reason, the call fails with the first.
  absl::Status call_error_;
  size_t call_errors_ = 0;
  std::list<Attempt> attempts_;
  std::list<TimerId> timers_;
  bool watching_ = false;
  // The time in which some item waited for a retry, or a write waited for another broker.
  Nanos leader_wait_ = 0;
  MonoTime leader_wait_ends_;
  NodeId awaited_leader_;
  std::optional<absl::Status> end_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_FORWARD_FORWARDED_CALL_H_
