// CallRetries: the rules for sending a call to a leader again (docs/internals/forwarding.md).
#ifndef VARVE_SERVER_CLUSTER_CALL_RETRIES_H_
#define VARVE_SERVER_CLUSTER_CALL_RETRIES_H_

#include <cstdint>

#include "absl/status/status.h"
#include "common/env/clock.h"

namespace varve::server {

// What may be done with a call when an attempt has an unknown outcome.
enum class Repeat : uint8_t {
  kNever,
  kIdempotent,  // A second attempt changes nothing that the first has changed.
  kReadOnly,
};

// Whether the error says that the broker asked is not, or not yet, a leader that answers.
[[nodiscard]] bool IsLeaderChange(const absl::Status& error);

// The failed attempts of one call: whether another is safe, when it is due, and which outcome the
// call may report. It sends nothing itself. Not thread-safe.
class CallRetries {
 public:
  explicit CallRetries(Repeat repeat) : repeat_(repeat) {}

  [[nodiscard]] Repeat repeat() const { return repeat_; }
  // Whether another attempt after this error cannot apply the call twice.
  [[nodiscard]] bool IsSafe(const absl::Status& error) const;
  // Notes an attempt that is to be repeated. The pauses double from 5 to 200 ms.
  void NoteFailure(MonoTime now, const absl::Status& error);
  // Makes FailingFor count from now, for an error that asks the caller to wait.
  void NoteProgress(MonoTime now) { first_failure_ = now; }
  // The pause that NoteFailure would begin.
  [[nodiscard]] Nanos next_pause() const;
  [[nodiscard]] MonoTime next_attempt() const { return next_attempt_; }
  [[nodiscard]] uint64_t failures() const { return failures_; }
  [[nodiscard]] Nanos FailingFor(MonoTime now) const;
  // Whether an attempt that has failed may have taken effect.
  [[nodiscard]] bool in_doubt() const { return in_doubt_; }
  // The error of the whole call, given that of its last attempt. It has the outcome NOT_APPLIED
  // only if no attempt had an effect, and it sends the caller to no other broker.
  [[nodiscard]] absl::Status FinalError(const absl::Status& last) const;

 private:
  Repeat repeat_;
  bool in_doubt_ = false;
  uint64_t failures_ = 0;
  MonoTime first_failure_;
  MonoTime next_attempt_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CALL_RETRIES_H_
