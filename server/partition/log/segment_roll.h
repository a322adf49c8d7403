// SegmentRoll: decides when a leader begins a new segment, and proposes its start.
#ifndef VARVE_SERVER_PARTITION_LOG_SEGMENT_ROLL_H_
#define VARVE_SERVER_PARTITION_LOG_SEGMENT_ROLL_H_

#include <cstdint>
#include <optional>

#include "common/log/meta_entry.h"
#include "raft/shell/group.h"
#include "storage/data_directory.h"

namespace varve::server {

// The leader alone decides where segments begin, so that they are equal on every replica. Confined
// to its shard.
class SegmentRoll {
 public:
  SegmentRoll(storage::PartitionLog& log, storage::DataDirectory& directory)
      : log_(log), directory_(directory) {}

  void SetSegmentBytes(uint64_t bytes) { segment_bytes_ = bytes; }
  void Want() { wanted_ = true; }
  void GiveUp() { wanted_ = false; }
  void NoteOverdue() { overdue_ = true; }
  // Wants a new segment if the active one is overdue, or has no room for the next batch.
  void WantIfFull(uint64_t next_frame_bytes);
  void NoteBatchProposed(uint64_t frame_bytes) {
    bytes_in_segment_ += frame_bytes;
    proposed_since_batch_ = false;
  }
  // `digest` is that of the derived state after all earlier proposals.
  void Propose(raft::Group& raft, const StateDigest& digest);

  // Takes the refusal of any proposal, which then takes no room in the segment.
  void OnRefused(raft::ProposalId id);
  // Takes the final result of any proposal, and returns whether it was the latest segment start.
  bool OnDecided(raft::ProposalId id);
  void OnRoleChange(raft::Role role);

  [[nodiscard]] bool wanted() const { return wanted_; }
  [[nodiscard]] bool overdue() const { return overdue_; }
  [[nodiscard]] bool under_way() const { return wanted_ || proposal_; }

 private:
  storage::PartitionLog& log_;
  storage::DataDirectory& directory_;
  uint64_t segment_bytes_ = 0;     // the size of a full segment
  uint64_t bytes_in_segment_ = 0;  // of the active segment, proposals included
  bool wanted_ = false;
  bool overdue_ = false;
  bool proposed_since_batch_ = false;  // Otherwise a refused start would be proposed for ever.
  std::optional<raft::ProposalId> proposal_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_SEGMENT_ROLL_H_
