// LedgerState: keeps a ledger's state and position together, and brings them up to date.
#ifndef VARVE_CLIENT_LEDGER_LEDGER_STATE_H_
#define VARVE_CLIENT_LEDGER_LEDGER_STATE_H_

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include "client/consumer/reader_core.h"
#include "varve/reader.h"

namespace varve::client {

// Thread-safe. The program owns the state itself; this class calls its functions under one mutex,
// which it never holds while it waits for a broker. The callers share one reader: one of those that
// need more records polls it and applies them, and the others wait for the position that they need.
class LedgerState {
 public:
  struct Program {
    std::function<void()> reset;
    std::function<Status(const ReadRecord&)> apply;
  };
  LedgerState(std::shared_ptr<ClientCore> core, TopicPartition partition, LogPosition start,
              std::chrono::milliseconds timeout, Program program);
  ~LedgerState();

  // Fails if this thread must not block here, as in a callback or in a function of the program.
  [[nodiscard]] Status CheckCaller() const;
  // Applies all that was committed before the call, and then calls `use` under the mutex. A ledger
  // without a snapshot refuses a topic with a retention, except for a call that takes a snapshot.
  Status WhenCurrent(const std::function<void(const LogPosition&)>& use, bool for_snapshot = false);
  // Grows whenever the position advances or a call of WhenCurrent succeeds.
  [[nodiscard]] uint64_t progress() const { return progress_; }

 private:
  using Lock = std::unique_lock<std::mutex>;
  struct Delivery {
    Records records;
    LogPosition reached;
  };

  // Each of these four releases the lock while it waits, and holds it again when it returns.
  Result<int64_t> LookUpEnd(Lock& lock, bool for_snapshot);
  Status ReadTo(Lock& lock, int64_t end);
  // After compacted batches: has the state rebuilt, or fails, if it may have missed a tombstone.
  Status CheckTombstones(Lock& lock);
  Status PollAndApply(Lock& lock, MonoTime deadline);
  // Waits for the reader's next records or position; nullopt at the deadline.
  std::optional<Result<Delivery>> Receive(MonoTime deadline);
  // Gives the state its value at start_.
  void Reset();
  // Makes the next poller start the reader at position_, which the broker then checks.
  void RestartReader();
  [[nodiscard]] Status Stalled(int64_t end) const;

  const std::shared_ptr<ClientCore> core_;
  const TopicPartition partition_;
  const LogPosition start_;
  const std::chrono::milliseconds timeout_;
  const Program program_;
  std::shared_ptr<ReaderCore> reader_;
  std::atomic<std::thread::id> in_program_;  // the thread that runs a function of the program
  std::atomic<uint64_t> progress_ = 0;

  std::mutex mutex_;  // guards the program's state and the rest
  std::condition_variable changed_;
  LogPosition position_;
  bool intact_ = false;         // The state contains exactly the records before position_.
  bool polling_ = false;        // A thread is using the reader.
  bool must_restart_ = true;    // The reader may not be at position_.
  bool accepted_ = false;       // A broker has accepted position_ as part of its history.
  bool outdated_ = false;       // The state may have keys whose tombstones have expired.
  uint64_t checked_items_ = 0;  // the reader's compacted items at the last CheckTombstones
  std::optional<WallTime>
      current_at_;                    // when the state last lacked nothing; unknown for a snapshot
  std::optional<WallTime> reset_at_;  // when the state last had its value at start_
  uint64_t reconnects_ = 0;           // of the reader, when the end was last looked up
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_LEDGER_LEDGER_STATE_H_
