// What a partition's leader tells a coordinator about a group's start and its lost records.
#ifndef VARVE_SERVER_GROUPS_LOG_REVIEW_H_
#define VARVE_SERVER_GROUPS_LOG_REVIEW_H_

#include <cstdint>
#include <vector>

#include "common/base/types.h"
#include "common/log/unused_offsets.h"

namespace varve::server {

// How far the clocks of a leader and a coordinator may differ when reads are matched with groups.
inline constexpr int64_t kReadClockToleranceMs = 250;

// A consumer that seeks within this time after its first fetch begins where it seeks to.
inline constexpr int64_t kSeekAfterStartMs = 5'000;

// A client asked for an offset below the log start.
struct RefusedRead {
  Offset offset;
  Offset log_start;
  WallTime time;
};

struct MemberStart {
  Offset offset;
  WallTime kept_from = {};  // see GroupCursor
  WallTime joined = {};
  bool is_known = false;  // An estimate does not move a cursor that exists.
  Offset log_start = {};
};

struct LogReview {
  WallTime asked_at;  // by the coordinator's clock
  Offset log_start;
  // From `asked` to `first_record`, the log has only markers and aborted or removed records.
  Offset asked;
  Offset first_record;
  UnusedOffsets gaps = {};
  std::vector<RefusedRead> refused = {};  // the latest ones, oldest first
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_LOG_REVIEW_H_
