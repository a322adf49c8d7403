#include "server/queues/service/leader_calls.h"

#include <vector>

#include "common/base/error.h"
#include "server/cluster/cluster_view.h"
#include "server/queues/core/message.h"

namespace varve::server::queueing {
namespace {

constexpr Nanos kCallAttemptTimeout = 3 * kSecond;
constexpr Nanos kBrokerAttemptTimeout = 700 * kMillisecond;
constexpr Nanos kCallRetryPause = 20 * kMillisecond;

bool IsWorthRepeating(const absl::Status& status) {
  const Reason reason = ReasonOf(status);
  return !status.ok() && InfoOf(reason).retryable && reason != Reason::NO_SPACE;
}

}  // namespace

// Starting from the time keeps the ids above those of this broker's previous process.
LeaderCalls::LeaderCalls(const ServiceParts& parts)
    : parts_(parts),
      last_id_((static_cast<uint64_t>(parts.clock.Wall().value()) << 16) + parts.index) {}

void LeaderCalls::Call(Callee callee, pb::LinkCall call, Nanos patience, Done done) {
  call.set_id(TakeId());
  Pending pending{callee, std::move(call), parts_.clock.Now() + patience, std::move(done)};
  SendIfDue(pending_.emplace(last_id_, std::move(pending)).first->second);
}

void LeaderCalls::SendIfDue(Pending& pending) {
  const MonoTime now = parts_.clock.Now();
  if (const NodeId* const broker = std::get_if<NodeId>(&pending.callee)) {
    if (now < pending.repeat_at) return;
    pending.repeat_at = now + kBrokerAttemptTimeout;
    return Send(*broker, pending.call);
  }
  const auto leader = parts_.view.LeaderOf(std::get<GroupId>(pending.callee));
  if (!leader) return;
  if (leader->term.value() == pending.call.leader_term() && now < pending.repeat_at) return;
  pending.repeat_at = now + kCallAttemptTimeout;
  pending.call.set_leader_term(leader->term.value());
  Send(leader->node, pending.call);
}

void LeaderCalls::Send(NodeId to, const pb::LinkCall& call) const {
  pb::LinkPacket packet;
  *packet.mutable_call() = call;
  parts_.send(to, std::move(packet));
}

void LeaderCalls::OnResult(pb::LinkResult& result) {
  const auto pending = pending_.find(result.id());
  if (pending == pending_.end()) return;
  const absl::Status status = queues::FromQueueError(result.error());
  if (!IsWorthRepeating(status)) return Finish(result.id(), status, result);
  pending->second.repeat_at = parts_.clock.Now() + kCallRetryPause;
}

void LeaderCalls::Finish(uint64_t id, const absl::Status& status, pb::LinkResult& result) {
  auto finished = pending_.extract(id);
  if (finished) finished.mapped().done(status, result);
}

void LeaderCalls::Tick() {
  std::vector<uint64_t> overdue;
  for (auto& [id, pending] : pending_) {
    if (parts_.clock.Now() >= pending.deadline) {
      overdue.push_back(id);
    } else {
      SendIfDue(pending);
    }
  }
  for (const uint64_t id : overdue) {
    pb::LinkResult none;
    Finish(id, MakeError(Reason::DEADLINE_EXCEEDED, "the partition's leader did not answer"), none);
  }
}

void LeaderCalls::FailAll(const absl::Status& why) {
  for (auto& [id, pending] : std::exchange(pending_, {})) {
    pb::LinkResult none;
    pending.done(why, none);
  }
}

}  // namespace varve::server::queueing
