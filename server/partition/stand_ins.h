// The entries that take the place of a run of entries that no replica has.
#ifndef VARVE_SERVER_PARTITION_STAND_INS_H_
#define VARVE_SERVER_PARTITION_STAND_INS_H_

#include <vector>

#include "storage/lost_entries.h"
#include "storage/partition_log.h"
#include "storage/restated_entries.h"

namespace varve::server {

// What an internal log's state machine says about all gaps of the log.
struct RestatedGaps {
  std::vector<storage::LogGap> gaps;  // ascending
  storage::RestatedRecords records;
  // Records that were superseded up to this entry are missing, as after a compaction.
  Index consistent_from;
};

struct LostRun {
  Index first_index;
  Offset first_offset;
  const Entry& behind;                   // the first entry after the run
  const ConfigurationAt& configuration;  // for a segment start
};

// Contiguous entries with the run's indices, offsets, terms and segment starts. They hold the
// restated records if there are any, and are placeholders otherwise.
std::vector<Entry> MakeStandIns(const storage::PartitionLog& log, const LostRun& run,
                                const RestatedGaps* restated);

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_STAND_INS_H_
