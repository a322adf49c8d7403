// ConsumerLifecycle: the states in which a consumer reads, gives up, closes and leaves its group.
#ifndef VARVE_CLIENT_CONSUMER_CONSUMER_LIFECYCLE_H_
#define VARVE_CLIENT_CONSUMER_CONSUMER_LIFECYCLE_H_

#include <variant>

#include "varve/status.h"

namespace varve::client {

// Pure and not thread-safe. The state only goes forward, and may skip Resigned and Leaving:
//
//   Active -> Resigned -> Closing -> Leaving -> Closed
//
// At most one LeaveGroup request is ever asked for.
class ConsumerLifecycle {
 public:
  [[nodiscard]] bool active() const { return std::holds_alternative<Active>(state_); }
  // Whether Close has been called.
  [[nodiscard]] bool closing() const {
    return !active() && !std::holds_alternative<Resigned>(state_);
  }
  [[nodiscard]] bool closed() const { return std::holds_alternative<Closed>(state_); }
  // A closing consumer stays a member until its last commit has been answered.
  [[nodiscard]] bool sends_heartbeats() const;
  // OK while the consumer is active, and otherwise the error for the program's calls.
  [[nodiscard]] Status Check() const;

  // The consumer can never read again. It leaves the group at once if `leave` is set, and otherwise
  // never. Returns false if it had stopped before.
  bool Resign(const Status& why, bool leave);
  // Returns false if Close has been called before.
  bool BeginClose();
  // Keeps the first error of a closing consumer as the result of Close.
  void NoteResult(const Status& status);

  enum class Action { kNone, kSendLeave, kEnd };
  // Call after each change, unless a join is in flight, which a LeaveGroup must not overtake.
  // `leaves_at_close` is true for a dynamic member that has joined.
  Action Advance(bool commits_pending, bool leaves_at_close);
  Action OnLeaveAnswered();
  // Follows Action::kEnd or the timeout of Close. `late` says that commits were still pending.
  void End(bool late);

  // Whether the consumer has closed with all its commits answered.
  [[nodiscard]] bool closed_in_time() const { return closed() && !std::get<Closed>(state_).late; }
  [[nodiscard]] Status result() const;

 private:
  enum class LeaveRequest { kAtClose, kDue, kInFlight, kNotNeeded };
  struct Active {};
  struct Resigned {
    Status why;
    LeaveRequest leave;
  };
  struct Closing {  // The last commits are pending.
    LeaveRequest leave;
    Status result = {};
  };
  struct Leaving {
    Status result;
  };
  struct Closed {
    Status result;
    bool late;
  };

  // Null in the states that do not track the request.
  LeaveRequest* leave_request();

  std::variant<Active, Resigned, Closing, Leaving, Closed> state_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_CONSUMER_LIFECYCLE_H_
