// RecordSender: a thread or a SendScope, with the failures of the records that it has sent.
#ifndef VARVE_CLIENT_PRODUCER_RECORD_SENDER_H_
#define VARVE_CLIENT_PRODUCER_RECORD_SENDER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "client/core/unreceived_failures.h"
#include "client/producer/failure_tally.h"

namespace varve::client {

class UnheardFailures;

// A thread knows only of records without a callback. Its thread or scope and those records own it
// together, so nothing is kept for a thread that has ended. Thread-safe.
class RecordSender : public std::enable_shared_from_this<RecordSender> {
 public:
  // For the calling thread.
  RecordSender() = default;
  // For a scope whose input `committer` commits or acknowledges.
  explicit RecordSender(ThreadNumber committer) : committer_(committer) {}

  // Null while the thread-local objects of an ending thread are being destroyed, and afterwards.
  static RecordSender* OfThread();
  [[nodiscard]] bool is_scope() const { return committer_ != ThreadNumber::kNone; }
  [[nodiscard]] ThreadNumber thread() const { return thread_; }
  [[nodiscard]] ThreadNumber committer() const { return committer_; }

  // Only a scope counts its pending records. RemovePending may run the function of WhenReported.
  void AddPending() {
    if (is_scope()) ++pending_;
  }
  void RemovePending(uint64_t records);
  // Returns true if this sender alone must learn of the failure.
  bool AddFailure(UnheardFailures& producer, const OriginRun& run, const Status& error);
  FailureTally TakeFailures(UnheardFailures& producer, FlushNumber up_to);
  // For the failures that no flush returns. Does nothing and returns false unless this is a scope
  // that will be asked for its result.
  bool UpdateUnreceived(const std::function<void(UnreceivedFailures&)>& update);

  // As SendScope::Finish.
  bool WhenReported(std::function<void(const Status&)> done);
  // Leaves the failures of a scope, also later ones, to their producers.
  void Abandon();

 private:
  struct ProducerFailures {
    std::weak_ptr<UnheardFailures> producer;
    FailureTally tally;
  };
  std::vector<ProducerFailures>::iterator Find(const UnheardFailures& producer);
  void RunDone(std::unique_lock<std::mutex> lock);

  const ThreadNumber committer_ = ThreadNumber::kNone;
  const ThreadNumber thread_ = CurrentThreadNumber();
  std::atomic<uint64_t> pending_{0};
  std::mutex mutex_;                        // guards the rest
  std::vector<ProducerFailures> failures_;  // in the order of their first failures; none is empty
  UnreceivedFailures unreceived_;
  std::function<void(const Status&)> done_;
  bool abandoned_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_RECORD_SENDER_H_
