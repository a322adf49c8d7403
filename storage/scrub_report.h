// What the scrubber reports to the users of a data directory: its counters and the damage it finds.
#ifndef VARVE_STORAGE_SCRUB_REPORT_H_
#define VARVE_STORAGE_SCRUB_REPORT_H_

#include <cstdint>
#include <string>

#include "absl/functional/any_invocable.h"
#include "common/env/clock.h"
#include "storage/partition_log.h"

namespace varve::storage {

struct ScrubStats {
  uint64_t bytes = 0;          // verified since the start
  uint64_t passes = 0;         // over everything
  uint64_t damaged = 0;        // ranges found
  uint64_t errors = 0;         // reads that the disk failed, for any reader
  Nanos last_pass = 0;         // time that the newest whole pass took
  MonoTime last_damaged = {};  // when `damaged` last grew
  MonoTime last_error = {};    // when `errors` last grew
};

struct ScrubFinding {
  GroupId group;
  // Of the segment, or of a saved state: then the range is the entry of its name, and nothing is
  // refused, since an older state serves.
  std::string path;
  // The first entry does not verify, what follows was not looked at. Of a closed segment the range
  // is refused from now on, as after a recovery that finds it. Of the active one, which goes on, a
  // read gives what verifies.
  DamagedRange range;
};

// Runs on the scrubber's executor.
using ScrubListener = absl::AnyInvocable<void(const ScrubFinding&)>;

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SCRUB_REPORT_H_
