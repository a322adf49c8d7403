// ShareWindow: the records of one partition that a share group is working on.
// docs/internals/share-delivery.md has the rules.
#ifndef VARVE_SERVER_GROUPS_SHARE_WINDOW_H_
#define VARVE_SERVER_GROUPS_SHARE_WINDOW_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "server/groups/share_messages.h"

namespace varve::server {

// A window holds at most this many unfinished records and finished ranges, or two for each record
// that it may have in flight if that is more. Its stored ranges therefore always fit.
inline constexpr int64_t kMaxWindowPositions = 8'000;
static_assert(size_t{2} * kMaxShareRecordLocks <= kMaxShareRanges);

// A hash of the member's id.
using ShareMember = StrongInt<struct ShareMemberTag, uint64_t>;

// The values are Kafka's. With kGap, a client says that it found no record at the offset.
enum class ShareAckType : uint8_t { kGap = 0, kAccept = 1, kRelease = 2, kReject = 3, kRenew = 4 };

// All ranges in this file include `last`.
struct ShareAck {
  Offset first;
  Offset last;
  ShareAckType type = ShareAckType::kAccept;
};

struct AcquiredRange {
  Offset first;
  Offset last;
  uint16_t delivery_count = 0;
  bool operator==(const AcquiredRange&) const = default;
};

struct ShareDemand {
  ShareMember member;
  uint32_t max_records = 500;
  // False: the member also gets the rest of the batch in which it reaches `max_records`.
  bool exact = false;
  // A range ends with a batch once it has this many records.
  uint32_t range_records = 500;
  // The response has records of other partitions, so it takes none that is on its last attempt.
  bool has_records = false;
};

// What a read found in [from, to). The offsets outside the spans have no record for the group.
struct LogSlice {
  struct Span {
    Offset first;
    Offset last;
    bool ends_batch = true;
  };
  Offset from;
  Offset to;
  std::vector<Span> spans;  // ascending
};

// Records that a member rejected, or that reached the delivery limit.
struct FailedRange {
  Offset first;
  Offset last;
  uint16_t delivery_count = 0;
  bool rejected = false;
  bool operator==(const FailedRange&) const = default;
};

// Numbers of records.
struct ShareCounts {
  int64_t accepted = 0, released = 0, rejected = 0, renewed = 0;
  int64_t expired = 0;               // Their lock timed out.
  int64_t dropped = 0;               // They reached the delivery limit.
  std::vector<FailedRange> skipped;  // They were archived without a dead letter.
};

// A pure state machine. Changes take effect at once; the owner stores Progress whenever `version`
// has changed, and confirms acknowledgements after that. Not thread-safe.
class ShareWindow {
 public:
  ShareWindow(const ShareProgress& stored, const ShareDeliverySettings& settings);

  // Existing locks keep their deadlines. Without a dead-letter topic, failed records are archived.
  void Configure(const ShareDeliverySettings& settings);

  // The first offset that a member could acquire, if the log has it. Absent while the window is
  // full.
  [[nodiscard]] std::optional<Offset> NextToRead() const;
  // Locks available records of the slice, in ascending order, and finishes its gaps on the way.
  std::vector<AcquiredRange> Acquire(const ShareDemand& demand, const LogSlice& slice,
                                     MonoTime now);
  // Whether a record with this delivery count must be the only one of its response.
  [[nodiscard]] bool GoesAlone(int delivery_count) const;
  // Applies all of `acks`, which must ascend, or none. Offsets below the start are ignored. Fails
  // with RECORD_NOT_LOCKED, or with INVALID_REQUEST for offsets that were never delivered.
  absl::Status Acknowledge(ShareMember member, std::span<const ShareAck> acks, MonoTime now);
  // Releases all records of the member. With `interrupted`, the broker is at fault and not the
  // member, so their delivery does not count.
  void Release(ShareMember member, bool interrupted = false);
  // Releases the records whose lock has timed out, in the same way.
  void Expire(MonoTime now, bool interrupted = false);
  // Of all locks, or of those of one member.
  [[nodiscard]] std::optional<MonoTime> NextExpiry(std::optional<ShareMember> member = {}) const;

  // The first failed records, which stay in flight until their dead letters are stored.
  [[nodiscard]] std::vector<FailedRange> AwaitingDeadLetters(int64_t max_records) const;
  // Finishes the failed records of a range whose dead letters are stored.
  void Archive(const FailedRange& range);

  // Finishes the offsets below `log_start`. Locked ones stay until their members are done.
  // Returns how many offsets it has finished.
  int64_t SkipTo(Offset log_start);
  // Forgets all that is known of the offsets from `end` on, which the log may assign anew.
  void TruncateTo(Offset end);

  [[nodiscard]] ShareProgress Progress() const;
  // Grows whenever Progress may have changed.
  [[nodiscard]] uint64_t version() const { return version_; }
  [[nodiscard]] Offset start() const { return start_; }
  [[nodiscard]] size_t memory_bytes() const;
  ShareCounts TakeCounts() { return std::exchange(counts_, {}); }

 private:
  enum class State : uint8_t {
    kAvailable,
    kLocked,
    kExhausted,
    kRejected,
    kAccepted,
    kArchived,
    kGap
  };
  struct Mark {
    State state = State::kAvailable;
    uint16_t deliveries = 0;
    int64_t companions = 0;  // the size of the range in which the record was first delivered
    ShareMember member = {};
    MonoTime deadline = {};
    bool operator==(const Mark&) const = default;
    [[nodiscard]] bool failed() const {
      return state == State::kExhausted || state == State::kRejected;
    }
    [[nodiscard]] bool finished() const { return state >= State::kAccepted; }
  };
  // Consecutive offsets with the same mark, or finished ones of any kind. Those have the first of
  // their states.
  struct Run {
    Offset last;
    Mark mark;
    int64_t gaps = 0;  // offsets without a record that were merged into a finished run
  };
  using Runs = std::map<Offset, Run>;
  struct Acquisition;

  // Returns the run that begins at `offset`, which must lie in the window or at its end.
  Runs::iterator SplitAt(Offset offset);
  void Append(Offset last, const Mark& mark);
  // Returns false when the acquisition must end.
  bool AcquireSpan(Offset first, Offset last, Acquisition& taking);
  [[nodiscard]] int64_t RedeliveryLimit(const Mark& mark) const;
  // Returns how many offsets it has finished.
  int64_t MarkGap(Offset from, Offset to);
  // How many more unfinished records and finished ranges fit.
  [[nodiscard]] int64_t FreePositions() const;
  [[nodiscard]] absl::Status CheckLocked(ShareMember member, const ShareAck& ack) const;
  void Settle(Runs::value_type& run, ShareAckType type, MonoTime now);
  void Unlock(Runs::value_type& run, bool interrupted = false);
  // Archives a failed run if the group has no dead-letter topic.
  void SkipIfFailed(Runs::value_type& run);
  // Advances the start, merges neighbours and counts anew.
  void Normalize();

  ShareDeliverySettings settings_;
  Offset start_;
  Offset end_;
  Runs runs_;              // They cover [start_, end_).
  int64_t records_ = 0;    // offsets of the runs, without gaps
  int64_t positions_ = 0;  // unfinished offsets, and one for each finished run
  uint64_t version_ = 0;
  ShareCounts counts_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_SHARE_WINDOW_H_
