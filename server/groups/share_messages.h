// What members and partition leaders ask of a share group's coordinator, independent of any wire
// format. docs/internals/groups.md has the rules.
#ifndef VARVE_SERVER_GROUPS_SHARE_MESSAGES_H_
#define VARVE_SERVER_GROUPS_SHARE_MESSAGES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/topic_partition.h"
#include "common/base/types.h"
#include "server/groups/group_settings.h"

namespace varve::server {

// The ranges of one window.
inline constexpr size_t kMaxShareRanges = 20'000;
// The windows in one read or write.
inline constexpr size_t kMaxShareWindowsPerCall = 1'000;

// A lock is not durable, so an acquired record is stored as available. A record that is exhausted
// or rejected awaits its dead letter.
enum class StoredRecordState : uint8_t {
  kAvailable = 0,
  kAcknowledged = 2,
  kExhausted = 3,
  kArchived = 4,
  kRejected = 5,
};

struct StoredShareRange {
  Offset first;
  Offset last;  // inclusive
  StoredRecordState state = StoredRecordState::kAvailable;
  uint16_t delivery_count = 0;
  bool operator==(const StoredShareRange&) const = default;
};

// The offsets that a share group has finished out of order, and the gaps that it has passed.
struct CompletedRecords {
  Offset start;  // of the group
  int64_t count = 0;
  Offset end = {};  // after the last of them
};

// The durable part of a group's window on a partition. The group has finished with all records
// below `start`. A later record that no range covers is available and has not been delivered.
struct ShareProgress {
  // The offsets at or above `start` that are acknowledged or archived.
  [[nodiscard]] CompletedRecords completed() const {
    CompletedRecords out{start};
    for (const StoredShareRange& range : ranges)
      if (range.state == StoredRecordState::kAcknowledged ||
          range.state == StoredRecordState::kArchived)
        out = {start, out.count + (range.last - range.first + 1), range.last + 1};
    return out;
  }
  bool operator==(const ShareProgress&) const = default;

  Offset start;
  std::vector<StoredShareRange> ranges = {};  // ascending, disjoint, and none below `start`
};

// A leader takes windows over. Each read returns a new state epoch, which fences all earlier ones.
struct ReadShareStateRequest {
  struct Item {
    TopicPartition partition;
    Term leader_epoch;
  };
  std::string group;
  std::vector<Item> windows;
};
struct ReadShareStateReply {
  struct Result {
    // NOT_LEADER: a leader with a higher epoch has read the window. UNKNOWN_PARTITION: the group
    // has no window there, so no member was assigned the partition. The rest is set when OK.
    absl::Status status;
    uint64_t state_epoch = 0;
    ShareProgress progress = {};  // `start` may lie below the start of the log
    // The leader epoch in which `progress` was written. If the log's records of that epoch end
    // below an offset that `progress` names, records were lost and their offsets may be reused.
    Term written_in = {};
  };
  std::vector<Result> results;  // in the order of the request
  ShareDeliverySettings settings;
};

struct WriteShareStateRequest {
  struct Item {
    TopicPartition partition;
    uint64_t state_epoch = 0;
    // Counts the writes of a state epoch from 1. One that was overtaken is OK and has no effect.
    uint64_t sequence = 0;
    // Replaces what is stored. Absent: only the state epoch is checked.
    std::optional<ShareProgress> progress = {};
  };
  std::string group;
  std::vector<Item> windows;
};
struct WriteShareStateReply {
  // In the order of the request; OK means durable. SHARE_STATE_FENCED: the window was read again,
  // reset or deleted. OVERLOADED: the group has reached its bound on ranges.
  std::vector<absl::Status> results;
  ShareDeliverySettings settings;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_SHARE_MESSAGES_H_
