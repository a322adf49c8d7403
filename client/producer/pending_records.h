// PendingRecords: counts a producer's unreported records, so that a flush can wait for earlier
// ones.
#ifndef VARVE_CLIENT_PRODUCER_PENDING_RECORDS_H_
#define VARVE_CLIENT_PRODUCER_PENDING_RECORDS_H_

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <span>

#include "client/producer/record_origin.h"
#include "common/env/clock.h"

namespace varve::client {

// Flushes are numbered in the order of their calls. Flush N waits for the records whose ticket has
// `awaited_from` <= N. Thread-safe.
class PendingRecords {
 public:
  // Counts a record, with one atomic operation.
  FlushTicket Add();
  // Counts a record that the delivery callback of `parent` sends. After a failure it takes the
  // parent's place, as a retry or a dead letter does. After a success, a flush waits for it only if
  // the parent was sent before that flush, so an endless chain of callbacks holds no flush up.
  FlushTicket AddFollowUp(const FlushTicket& parent, bool parent_failed);
  void Remove(std::span<const OriginRun> runs);
  [[nodiscard]] uint64_t count(FlushNumber up_to = kLastFlush) const;

  // Returns the number of a new flush.
  FlushNumber BeginFlush();
  // Waits for the records of a flush, or with kLastFlush until none is pending. Returns how many
  // are left at the deadline, or when a StopScope interrupts.
  uint64_t Await(FlushNumber flush, MonoTime deadline);
  // `done` runs when the records of the flush are reported, perhaps within this call, and before
  // that of a later flush. It runs under this object's lock, so it must not call this object.
  void WhenReported(FlushNumber flush, std::function<void()> done);
  void Cancel(FlushNumber flush);

 private:
  // These need the mutex.
  [[nodiscard]] bool IsReported(FlushNumber flush) const;
  [[nodiscard]] uint64_t CountLocked(FlushNumber up_to) const;
  void NotifyFlushes();

  // The upper half holds the low bits of `next_flush_`, and the lower half counts the records that
  // no flush awaits yet. Only Add changes it without the mutex.
  std::atomic<uint64_t> newest_{0};
  std::atomic<FlushNumber> next_flush_{0};

  mutable std::mutex mutex_;
  std::condition_variable reported_;
  std::map<FlushNumber, uint64_t> older_;  // the other records by `awaited_from`; no count is 0
  std::map<FlushNumber, std::function<void()>> waiting_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_PENDING_RECORDS_H_
