// ClassicWaiters: the joins and syncs that wait at the barriers of a coordinator's classic groups.
#ifndef VARVE_SERVER_COORDINATOR_CLASSIC_WAITERS_H_
#define VARVE_SERVER_COORDINATOR_CLASSIC_WAITERS_H_

#include <map>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/groups/classic_group.h"

namespace varve::server {

// Owns the callback of each request until it is answered, exactly once. Confined to the
// coordinator's shard; a callback may call this class again. Nothing here is durable.
class ClassicWaiters {
 public:
  using Answer = absl::AnyInvocable<void(absl::StatusOr<ClassicReply>)>;

  ClassicTicket Add(Answer answer) {
    waiters_.emplace(++last_ticket_, Waiter{std::move(answer)});
    return last_ticket_;
  }
  // The state machine has seen the request, and now owes the answer.
  void MarkAccepted(ClassicTicket ticket) {
    if (const auto at = waiters_.find(ticket); at != waiters_.end()) at->second.accepted = true;
  }
  // Does nothing if the request has been answered.
  void Deliver(ClassicAnswer answer) {
    if (auto node = waiters_.extract(answer.ticket)) node.mapped().answer(std::move(answer.reply));
  }
  // Call when the state machine is dropped. Requests that are still queued go to the next one.
  void FailAccepted(const absl::Status& why) {
    std::vector<ClassicTicket> accepted;
    for (const auto& [ticket, waiter] : waiters_)
      if (waiter.accepted) accepted.push_back(ticket);
    for (const ClassicTicket ticket : accepted) Deliver({ticket, why});
  }
  [[nodiscard]] bool empty() const { return waiters_.empty(); }

 private:
  struct Waiter {
    Answer answer;
    bool accepted = false;
  };
  std::map<ClassicTicket, Waiter> waiters_;
  ClassicTicket last_ticket_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_CLASSIC_WAITERS_H_
