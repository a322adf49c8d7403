#include "server/partition/replica_space.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "common/base/error.h"
#include "server/api/defect.h"
#include "server/partition/log_store_adapter.h"

namespace varve::server {
namespace {

// A follower that has been unresponsive for longer does not get the leadership.
constexpr uint64_t kMostTicksSilent = 10;

}  // namespace

storage::SpaceClass ReplicaSpace::space_class() const {
  return replica_.group() < kFirstTopicGroup ? storage::SpaceClass::kSystem
                                             : storage::SpaceClass::kData;
}

// Entries that wait for space block every later write, votes included, so no more are accepted.
raft::Room ReplicaSpace::FindRoom() const {
  if (directory_.Admit(space_class()).ok()) return raft::Room::kFree;
  const bool takes = !log_store_.waits() && directory_.Admit(storage::SpaceClass::kAdmitted).ok();
  return takes ? raft::Room::kShort : raft::Room::kNone;
}

void ReplicaSpace::Report(raft::Room room) {
  if (replica_.core().room() == room || Planted(Defect::kFullUnreported)) return;
  replica_.raft().Give(raft::DiskRoom{room});
}

void ReplicaSpace::ReviewRoom() {
  const raft::Room room = FindRoom();
  Report(room);
  if (room != raft::Room::kFree) TransferToFreeDisk();
}

// Two of three replicas with free space can commit records, provided that one of them leads.
void ReplicaSpace::TransferToFreeDisk() {
  const raft::Core& core = replica_.core();
  if (core.role() != raft::Role::kLeader) return;
  const std::vector<ReplicaId>& voters = core.log().configuration().voters;
  std::optional<ReplicaId> best;
  Index match;
  for (const auto& [id, follower] : core.followers()) {
    const bool votes = std::find(voters.begin(), voters.end(), id) != voters.end();
    const bool can = replica_.KeepsUp(follower) && follower.ticks_silent <= kMostTicksSilent;
    if (!votes || !can || follower.room != raft::Room::kFree) continue;
    if (best && follower.match <= match) continue;
    best = id;
    match = follower.match;
  }
  if (best) replica_.raft().Give(raft::Transfer{*best});
}

absl::Status ReplicaSpace::CheckRoom() {
  // The directory's own error names its path, which only the log and the conditions show.
  if (!directory_.Admit(space_class()).ok())
    return MakeError(Reason::NO_SPACE, "the disk is full on node ", replica_.self().node,
                     ", whose writes resume by themselves when there is space");
  Report(raft::Room::kFree);
  if (replica_.core().majority_has_room()) return absl::OkStatus();
  // Wake a quiescent group, so that heartbeat replies report when space is free again.
  if (replica_.raft().asleep()) replica_.raft().Give(raft::HeartbeatNow{});
  return MakeError(Reason::NO_SPACE, "too few replicas of partition group ", replica_.group(),
                   " have disk space for records");
}

}  // namespace varve::server
