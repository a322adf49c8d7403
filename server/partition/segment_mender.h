// SegmentMender: writes closed segments of a replica anew, entry by entry.
#ifndef VARVE_SERVER_PARTITION_SEGMENT_MENDER_H_
#define VARVE_SERVER_PARTITION_SEGMENT_MENDER_H_

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "common/env/lifetime.h"
#include "server/partition/entry_finder.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/stand_ins.h"
#include "storage/log/staged_log.h"
#include "storage/lost_entries.h"

namespace varve::server {

// The entries of whole closed segments, both ends included.
struct ClosedSegments {
  Index first, last;
};
// What must be replaced for the sake of entry `index`: its segment, or all closed segments if the
// log was compacted or `whole` is set. None while the entry is in the active segment.
std::optional<ClosedSegments> SegmentsToReplace(const storage::PartitionLog& log, Index index,
                                                bool whole);

// If a mender has failed for a reason that a retry does not remove: the offset before which a trim
// deletes the damage. Otherwise empty.
std::string TrimThatUnblocks(const absl::Status& failure);

// Copies the local entries beside the log, takes those that are damaged from any replica that has
// them, and replaces the segments in one durable write. Confined to the shard. Destroying it
// abandons the work.
class SegmentMender {
 public:
  struct Options {
    EntryFinder* finder = nullptr;  // null: damage ends the work
    bool accepts_loss = false;      // placeholders stand in for what no replica has
    bool mixes_compacted = false;   // from a log that was compacted exactly as far as this one
    // Records before this offset are left out. If it is set and there are none, nothing is written.
    std::optional<Offset> erase_below = std::nullopt;
    WallTime delete_horizon = {};  // for the tombstones of a batch that loses some records
    // If set, it stands in for all damage. The range must reach its `consistent_from`.
    std::shared_ptr<const RestatedGaps> restated = {};
  };
  // Gets the written entries that record a loss. Never runs within the call; may destroy the
  // mender.
  using Done = absl::AnyInvocable<void(absl::StatusOr<std::vector<Entry>>)>;

  // The entry behind `range` must be committed and durable.
  SegmentMender(const LocalReplica& replica, ClosedSegments range, Options options, Done done);

 private:
  void ReadConfiguration();
  void ReadNext();
  void OnRead(absl::StatusOr<storage::ReadResult> read);
  void OnGap(const storage::LogGap& gap, const absl::Status& why);
  void AskOthers();
  void OnFound(EntryFinder::Found found);
  void Take(std::vector<Entry> entries);
  [[nodiscard]] absl::Status Blocked(Index index, std::string_view why) const;
  [[nodiscard]] absl::Status CheckLossAllowed(const EntryHeader& behind) const;
  // Returns whether the entry has changed.
  absl::StatusOr<bool> Erase(Entry* entry) const;
  void Replace();
  void Finish(const absl::Status& status);

  const LocalReplica& replica_;
  const ClosedSegments range_;
  const Options options_;
  const uint64_t edition_;
  Done done_;
  bool probing_;  // for a record to erase
  Index next_;
  Offset next_offset_;
  WallTime last_time_;                       // of the entry before `next_`
  ConfigurationAt configuration_;            // No later one lies within the range.
  size_t restated_gaps_ = 0;                 // that were met
  Index damaged_until_;                      // the first local entry behind the current damage
  bool may_return_ = false;                  // The damage is a missing file or a failed read.
  std::optional<Index> lost_from_;           // no replica has the entries from here up to `next_`
  std::optional<storage::LogGap> last_gap_;  // as the first of two reads found it
  std::vector<Entry> placeholders_;
  std::unique_ptr<storage::StagedLog> staged_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_SEGMENT_MENDER_H_
