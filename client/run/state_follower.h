// StateFollower: finds the records that others have written to the state topic of Transform.
#ifndef VARVE_CLIENT_RUN_STATE_FOLLOWER_H_
#define VARVE_CLIENT_RUN_STATE_FOLLOWER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "client/keys/index_calls.h"
#include "client_wire/log.pb.h"

namespace varve::client {

// OFFSET_CONFLICT: the transaction must be repeated with fresh values.
Status StateConflict(std::string cause);

// Keeps a position in each partition, below which the cache has missed no record. Only the loop's
// thread uses it, except for NoteOwnRecord. docs/internals/key-index.md#state-in-transform has the
// rules.
class StateFollower {
 public:
  // Its transaction may be open or aborted.
  struct OutsideWrite {
    std::string_view key;
    uint32_t partition;
    int64_t offset;
    bool follows_own;  // The member's transaction has records in the partition, all before this.
  };
  using OnWrite = std::function<Status(const OutsideWrite&)>;

  explicit StateFollower(IndexCalls& calls) : calls_(calls) {}

  // The first read into an empty cache sets the positions.
  void NoteRead(const wire::ReadKeysReply& reply);
  // Takes a durable record of the member's open transaction. Thread-safe.
  void NoteOwnRecord(uint32_t partition, int64_t offset);
  [[nodiscard]] size_t own_records() const;
  void ForgetOwnRecords();
  // Whether the positions are so old that a new cache may cost less than catching up.
  [[nodiscard]] bool IsBehind() const;
  // Passes each outside write up to the partitions' ends to `on_write`, until that fails. All
  // records that the member has sent must be durable. `timeout` limits each call. Reset must follow
  // an error, and an abort of the transaction.
  Status CatchUp(const std::string& topic_id, Nanos timeout, const OnWrite& on_write);
  void Reset();

 private:
  using OffsetRanges = std::map<int64_t, int64_t>;  // The key is the end, and the value the start.
  struct Position {
    int64_t offset = 0;
    bool before_own_marker = false;  // that of the last transaction which was checked
  };
  // What is left to read of a partition.
  struct Stretch {
    uint32_t partition;
    int64_t next;
    int64_t end;
    OffsetRanges own;

    // Returns the end of the own records around `offset`, or else `offset`.
    [[nodiscard]] int64_t SkipOwn(int64_t offset) const;
  };

  Result<std::vector<Stretch>> MoveToEnds(const std::string& topic_id, Nanos timeout);
  Result<wire::FetchReply> FetchAtLeaderOfFirst(const std::vector<Stretch>& stretches,
                                                Nanos timeout);
  Status Scan(wire::FetchResult& result, Stretch& stretch, const OnWrite& on_write) const;

  IndexCalls& calls_;
  std::vector<Position> positions_;  // by partition; empty while the cache is
  MonoTime moved_;
  mutable std::mutex mutex_;
  std::map<uint32_t, OffsetRanges> own_;  // under mutex_, by partition
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_STATE_FOLLOWER_H_
