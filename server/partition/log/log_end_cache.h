// LogEndCache: answers reads at the end of a log without a visit to its partition.
#ifndef VARVE_SERVER_PARTITION_LOG_LOG_END_CACHE_H_
#define VARVE_SERVER_PARTITION_LOG_LOG_END_CACHE_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "common/env/executor.h"
#include "server/api/messages.h"

namespace varve::server {

// A fetch may name thousands of partitions, of which few have changed, and a visit to each would
// miss the CPU's cache a dozen times. This table has at most one row for each partition that a
// shard leads, and all fetches share it. The PartitionReader reports every commit and change of
// role in the task that makes it. Confined to the shard.
class LogEndCache {
 public:
  // A row expires, because the log start and the disk's health can change without a commit.
  static constexpr Nanos kLifetime = 250 * kMillisecond;
  static constexpr size_t kMaxWaitersPerRow = 16;

  struct Read {
    ReadPoint from;
    Isolation isolation;
  };
  struct Answer {
    LogBounds bounds;
    Term leader_epoch;
  };
  // Its owner cancels a wait by destroying the function, on any thread.
  using Wake = std::weak_ptr<const std::function<void()>>;

  explicit LogEndCache(Executor& shard) : shard_(shard) {}

  // Records that the leader has accepted the read, and has no records for it.
  void Store(GroupId group, const Read& read, const Answer& answer, MonoTime now);
  // Returns null if the partition must be asked. The result is valid until the next change.
  [[nodiscard]] const Answer* Find(GroupId group, const Read& read, MonoTime now) const;
  // Like PartitionReader::AwaitAbove. Returns false if the caller must wait there instead.
  [[nodiscard]] bool AwaitAbove(GroupId group, Offset offset, Isolation isolation,
                                const Wake& wake);

  // Invalidates the answer, and wakes those who can now read. Returns false if the row is gone.
  bool Update(GroupId group, const LogBounds& bounds);
  // Removes the row, and wakes all its waiters.
  void Remove(GroupId group);

 private:
  struct Waiter {
    Offset beyond;
    Isolation isolation;
    Wake wake;
  };
  struct Row {
    [[nodiscard]] bool Answers(const Read& other) const;

    bool valid = false;
    MonoTime expires;
    Read read;
    Answer answer;
    std::vector<Waiter> waiters;
  };

  void Notify(const Waiter& waiter);

  Executor& shard_;
  absl::flat_hash_map<GroupId, Row> rows_;  // never iterated
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_LOG_END_CACHE_H_
