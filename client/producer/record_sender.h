// RecordSender: a thread or a SendScope, with the failures of the records that it has sent.
#ifndef VARVE_CLIENT_PRODUCER_RECORD_SENDER_H_
#define VARVE_CLIENT_PRODUCER_RECORD_SENDER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "client/core/unread_failures.h"
#include "client/producer/failure_tally.h"

namespace varve::client {

class UnheardFailures;

// A thread knows only of records without a callback. Its thread or scope and those records own it
// together, so nothing is kept for a thread that has ended. Thread-safe.
class RecordSender : public std::enable_shared_from_this<RecordSender> {
 public:
  explicit RecordSender(bool is_scope) : is_scope_(is_scope) {}

  // Null while the thread-local objects of an ending thread are being destroyed, and afterwards.
  static RecordSender* OfThread();
  [[nodiscard]] bool is_scope() const { return is_scope_; }
  // The failures that a scope answers for, whatever a flush has returned.
  UnreadFailures& unread() { return unread_; }

  // Only a scope counts its pending records. RemovePending may run the function of WhenReported.
  void AddPending() {
    if (is_scope()) ++pending_;
  }
  void RemovePending(uint64_t records);
  // Keeps a scope from ending until RemovePending(1). Returns false if its handler has returned.
  bool Join();
  // These two serve the flushes of this sender.
  void AddFailure(UnheardFailures& producer, const OriginRun& run, const Status& error);
  FailureTally TakeFailures(UnheardFailures& producer, FlushNumber up_to);

  // As SendScope::Finish.
  bool WhenReported(std::function<void(const Status&)> done);

 private:
  struct ProducerFailures {
    std::weak_ptr<UnheardFailures> producer;
    FailureTally tally;
  };
  std::vector<ProducerFailures>::iterator Find(const UnheardFailures& producer);
  void RunDone(std::unique_lock<std::mutex> lock);

  const bool is_scope_;
  UnreadFailures unread_;
  std::atomic<uint64_t> pending_{0};
  std::mutex mutex_;                        // guards the rest
  std::vector<ProducerFailures> failures_;  // in the order of their first failures; none is empty
  std::function<void(const Status&)> done_;
  bool ended_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_RECORD_SENDER_H_
