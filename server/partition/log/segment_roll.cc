#include "server/partition/log/segment_roll.h"

#include <string>

namespace varve::server {

void SegmentRoll::WantIfFull(uint64_t next_frame_bytes) {
  if (wanted_ || proposed_since_batch_ ||
      (!overdue_ && bytes_in_segment_ + next_frame_bytes <= segment_bytes_))
    return;
  // On a full disk the segment goes on: a new file takes more of it.
  wanted_ = directory_.Admit(storage::SpaceClass::kSystem).ok();
}

void SegmentRoll::Propose(raft::Group& raft, const StateDigest& digest) {
  const Configurations& configurations = log_.configurations();
  const ConfigurationAt& current =
      configurations.uncommitted ? *configurations.uncommitted : configurations.committed;
  const std::string body =
      EncodeMeta(SegmentStart{current.index, current.configuration, log_.epochs(), digest});
  proposal_ = raft.Propose(FrameBuffer::Copy(body), EntryKind::kMeta, 0, raft.core().term());
  bytes_in_segment_ = kEntryHeaderBytes + body.size();
  wanted_ = overdue_ = false;
  proposed_since_batch_ = true;
}

void SegmentRoll::OnRefused(raft::ProposalId id) {
  if (!proposal_ || proposal_ == id) bytes_in_segment_ = log_.active_segment_bytes();
}

bool SegmentRoll::OnDecided(raft::ProposalId id) {
  if (proposal_ != id) return false;
  proposal_.reset();
  return true;
}

void SegmentRoll::OnRoleChange(raft::Role role) {
  wanted_ = overdue_ = proposed_since_batch_ = false;
  if (role == raft::Role::kLeader) bytes_in_segment_ = log_.active_segment_bytes();
}

}  // namespace varve::server
