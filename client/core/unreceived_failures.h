// UnreceivedFailures: the failed sends that the program cannot have reacted to.
#ifndef VARVE_CLIENT_CORE_UNRECEIVED_FAILURES_H_
#define VARVE_CLIENT_CORE_UNRECEIVED_FAILURES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "common/env/clock.h"
#include "varve/status.h"

namespace varve::client {

// The program receives a record's failure when a flush that has waited for the record returns, and
// a refusal when it examines the result of Send. Pure and not thread-safe. It keeps one error for
// each producer, and a few refusals.
class UnreceivedFailures {
 public:
  using ProducerId = const void*;
  struct Failure {
    Status error;  // Examining it does not count as receiving it.
    MonoTime since;
  };

  // `flush` is the number of the producer's first flush that waits for the record.
  void Add(ProducerId producer, uint64_t flush, const Status& error, MonoTime now);
  // `returned` is the very object that Send returns.
  void AddRefusal(const Status& returned, MonoTime now);
  void OnFlushed(ProducerId producer, uint64_t flush);
  // No flush can receive the failures of this producer any more.
  void OnDestroyed(ProducerId producer);
  [[nodiscard]] std::optional<Failure> First() const;

  // A loss is a failure for which the record is not to blame. It stays after it has been received.
  void NoteLoss(const Status& error);
  // Returns the first loss since the last call, or OK.
  Status TakeLoss() { return std::exchange(loss_, {}); }

 private:
  struct OfProducer {
    Failure first;
    uint64_t last_flush = 0;
  };
  std::map<ProducerId, OfProducer> records_;  // under null for those that no flush can receive
  std::vector<Failure> refusals_;
  Status loss_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_UNRECEIVED_FAILURES_H_
