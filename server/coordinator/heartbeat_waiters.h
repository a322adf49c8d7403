// HeartbeatWaiters: the heartbeats of native members that wait for a change of their assignment.
#ifndef VARVE_SERVER_COORDINATOR_HEARTBEAT_WAITERS_H_
#define VARVE_SERVER_COORDINATOR_HEARTBEAT_WAITERS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/base/error.h"
#include "common/env/clock.h"

namespace varve::server {

// A member has at most one waiting heartbeat, and each is woken once. Confined to the coordinator's
// shard; a callback may call this class again.
class HeartbeatWaiters {
 public:
  using Member = std::pair<std::string, std::string>;  // group, member
  struct Waiter {
    MonoTime until;
    uint64_t call = 0;  // names the heartbeat for Cancel
    uint64_t session = 0;
    // Gets true if something has changed for the member.
    absl::AnyInvocable<void(absl::StatusOr<bool>)> wake;
  };

  // Wakes the member's earlier heartbeat.
  void Add(Member member, Waiter waiter) {
    WakeOne(member, false);
    deadlines_.emplace(waiter.until, member);
    waiters_.emplace(std::move(member), std::move(waiter));
  }
  // Wakes the heartbeats of the `changed` members, and those whose time is over.
  void Wake(const std::vector<Member>& changed, MonoTime now) {
    for (const Member& member : changed) WakeOne(member, true);
    while (!deadlines_.empty() && deadlines_.begin()->first <= now)
      WakeOne(deadlines_.extract(deadlines_.begin()).value().second, false);
  }
  // Ends that heartbeat and returns its session. Returns nothing if it does not wait, as when a
  // later one has come by another connection.
  std::optional<uint64_t> Cancel(const Member& member, uint64_t call) {
    const auto at = waiters_.find(member);
    if (at == waiters_.end() || at->second.call != call) return std::nullopt;
    const uint64_t session = at->second.session;
    WakeOne(member, MakeError(Reason::CANCELLED, "the caller went away"));
    return session;
  }
  void Fail(const absl::Status& why) {
    deadlines_.clear();
    for (auto& [member, waiter] : std::exchange(waiters_, {})) waiter.wake(why);
  }
  [[nodiscard]] bool empty() const { return waiters_.empty(); }

 private:
  void WakeOne(const Member& member, absl::StatusOr<bool> changed) {
    auto node = waiters_.extract(member);
    if (node.empty()) return;
    deadlines_.erase({node.mapped().until, member});
    node.mapped().wake(std::move(changed));
  }

  std::map<Member, Waiter> waiters_;
  std::set<std::pair<MonoTime, Member>> deadlines_;  // one for each waiter
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_HEARTBEAT_WAITERS_H_
