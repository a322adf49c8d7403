// LeaderCalls: requests to the leader of a Raft group, on whichever broker it is.
#ifndef VARVE_SERVER_QUEUES_SERVICE_LEADER_CALLS_H_
#define VARVE_SERVER_QUEUES_SERVICE_LEADER_CALLS_H_

#include <cstdint>
#include <map>
#include <variant>

#include "server/queues/service/service_parts.h"

namespace varve::server::queueing {

// Confined to the thread of its parts. A call is repeated when the leader changes, refuses it for
// the moment or does not answer, so it must be idempotent.
class LeaderCalls {
 public:
  // The leader of a Raft group, or a broker that answers the call for itself.
  using Callee = std::variant<GroupId, NodeId>;
  // Never runs within Call. The result is empty after an error.
  using Done = absl::AnyInvocable<void(const absl::Status&, pb::LinkResult&)>;

  explicit LeaderCalls(const ServiceParts& parts);

  // Fails with DEADLINE_EXCEEDED after `patience`.
  void Call(Callee callee, pb::LinkCall call, Nanos patience, Done done);
  // Returns a number that this broker has not used before.
  uint64_t TakeId() { return last_id_ += kIdStride; }
  void OnResult(pb::LinkResult& result);
  void Tick();
  void FailAll(const absl::Status& why);

 private:
  struct Pending {
    Callee callee;
    pb::LinkCall call;
    MonoTime deadline;
    Done done;
    MonoTime repeat_at = {};
  };
  void SendIfDue(Pending& pending);
  void Send(NodeId to, const pb::LinkCall& call) const;
  void Finish(uint64_t id, const absl::Status& status, pb::LinkResult& result);

  const ServiceParts& parts_;
  uint64_t last_id_;
  std::map<uint64_t, Pending> pending_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_LEADER_CALLS_H_
