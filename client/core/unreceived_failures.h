// UnreceivedFailures: the failed sends that the program cannot have reacted to.
#ifndef VARVE_CLIENT_CORE_UNRECEIVED_FAILURES_H_
#define VARVE_CLIENT_CORE_UNRECEIVED_FAILURES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "client/core/moment.h"
#include "client/core/thread_number.h"
#include "common/env/clock.h"
#include "varve/status.h"

namespace varve::client {

// The program receives a record's failure when the thread that sent the record has flushed it. The
// flush of another thread, which may only log the error, counts for that thread's own commits.
// The program receives a refusal when it examines the result of Send. Pure and not thread-safe. It
// keeps one error for each producer and sender, and a few refusals.
//
// Any call of a loop's handler that runs while a record is pending may have sent it. If such a call
// succeeds without the failure, the flush of another call cannot make up for that.
class UnreceivedFailures {
 public:
  using ProducerId = const void*;
  static constexpr uint64_t kNoFlush = UINT64_MAX;
  struct Failure {
    Status error;  // Examining it does not count as receiving it.
    MonoTime since;
  };

  struct Source {
    ProducerId producer = nullptr;  // null if no flush can receive the failure
    ThreadNumber sender = ThreadNumber::kNone;
    bool called_back = false;  // A flush waits for the callback, and does not return the error.
    bool operator==(const Source&) const = default;
  };

  struct Span {
    Moment began = 0;
    Moment ended = 0;
  };

  // `flush` is the number of the producer's first flush that waits for the record.
  void Add(Source source, uint64_t flush, const Status& error, MonoTime now, Span pending);
  // `returned` is the very object that Send returns.
  void AddRefusal(const Status& returned, MonoTime now);
  // The flush has returned the failures of all threads from the flush `returned_from` on. Another
  // flush has taken the earlier ones.
  void OnFlushed(ProducerId producer, uint64_t flush, ThreadNumber flusher, uint64_t returned_from);
  // No flush can receive the failures of this producer any more.
  void OnDestroyed(ProducerId producer);
  // A call of the loop's handler has succeeded on the thread `caller`.
  void OnCallSucceeded(ThreadNumber caller, Span call);
  // Leaves out the failures that `committer` has learned of.
  [[nodiscard]] std::optional<Failure> First(ThreadNumber committer = ThreadNumber::kNone) const;
  // Forgets those, because `committer` goes on without their records. The ones that a running call
  // can still miss are kept.
  void Pass(ThreadNumber committer, Moment oldest_call_began = kLastMoment);

  // A loss is a failure for which the record is not to blame. It stays after it has been received.
  void NoteLoss(const Status& error);
  // Returns the first loss since the last call, or OK.
  Status TakeLoss() { return std::exchange(loss_, {}); }

 private:
  struct OfSource {
    Source source;
    Failure first;
    uint64_t first_flush = kNoFlush;
    uint64_t last_flush = 0;
    Moment last_failed = 0;
    bool missed_by_call = false;
    // The first flush whose failures a thread has not learned of, if that is not `first_flush`.
    std::map<ThreadNumber, uint64_t> unknown_from = {};

    [[nodiscard]] uint64_t UnknownFrom(ThreadNumber thread) const;
    [[nodiscard]] bool IsKnownTo(ThreadNumber thread) const {
      return !missed_by_call && UnknownFrom(thread) == kNoFlush;
    }
  };
  OfSource& FindOrAdd(Source source, const Failure& failure);

  std::vector<OfSource> records_;
  std::vector<Failure> refusals_;
  Status loss_;
  Moment last_success_ = 0;
  ThreadNumber last_caller_ = ThreadNumber::kNone;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_UNRECEIVED_FAILURES_H_
