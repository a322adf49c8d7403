// UnreadFailures: the failed records whose own result the program has not read.
#ifndef VARVE_CLIENT_CORE_UNREAD_FAILURES_H_
#define VARVE_CLIENT_CORE_UNREAD_FAILURES_H_

#include <mutex>
#include <optional>
#include <vector>

#include "common/env/clock.h"
#include "varve/status.h"

namespace varve::client {

// A consumer, a delivery of a queue or a call of a handler has one, and must not count as finished
// while it has a failure. Only Send and SendSync return a record's own result. Thread-safe.
class UnreadFailures {
 public:
  struct Failure {
    Status error;                         // Examining this copy reads nothing.
    std::optional<MonoTime> returned_at;  // set if the program can still read the result
  };

  // Adds a failure that has no result which the program could read.
  void Add(const Status& error);
  // `returned` must be the very object that the program gets. It counts until that is examined.
  void AddReturned(const Status& returned, MonoTime now);
  [[nodiscard]] std::optional<Failure> First() const;
  void Clear();

 private:
  mutable std::mutex mutex_;
  Status unreadable_;
  std::vector<Failure> returned_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_UNREAD_FAILURES_H_
