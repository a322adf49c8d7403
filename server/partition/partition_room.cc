// Partition: full disks: what is admitted, and who leads while some are full. docs/internals/design/room.md.
#include <algorithm>
#include <optional>

#include "common/base/error.h"
#include "server/api/defect.h"
#include "server/partition/partition.h"

namespace varve::server {
namespace {

// How long a follower may be silent and yet be handed the lead.
constexpr uint64_t kMostTicksSilent = 10;

}  // namespace

storage::SpaceClass Partition::space_class() const {
  return options_.group < kFirstTopicGroup ? storage::SpaceClass::kSystem
                                           : storage::SpaceClass::kData;
}

// Entries that wait for room already hold up whatever comes behind them, votes as well: no more of
// them.
raft::Room Partition::FindRoom() const {
  if (directory_.Admit(space_class()).ok()) return raft::Room::kFree;
  const bool takes = !log_store_.waits() && directory_.Admit(storage::SpaceClass::kAdmitted).ok();
  return takes ? raft::Room::kShort : raft::Room::kNone;
}

void Partition::TellRoom(raft::Room room) {
  if (raft_->core().room() == room || Planted(Defect::kFullUnreported)) return;
  raft_->Give(raft::DiskRoom{room});
}

void Partition::ReviewRoom() {
  const raft::Room room = FindRoom();
  TellRoom(room);
  if (room != raft::Room::kFree) LeadWhereRoomIs();
}

// Two of three replicas with room take records; so one of them leads.
void Partition::LeadWhereRoomIs() {
  const raft::Core& core = raft_->core();
  if (core.role() != raft::Role::kLeader) return;
  const std::vector<ReplicaId>& voters = core.log().configuration().voters;
  std::optional<ReplicaId> best;
  Index match;
  for (const auto& [id, follower] : core.followers()) {
    const bool votes = std::find(voters.begin(), voters.end(), id) != voters.end();
    const bool can = KeepsUp(follower) && follower.ticks_silent <= kMostTicksSilent;
    if (!votes || !can || follower.room != raft::Room::kFree) continue;
    if (best && follower.match <= match) continue;
    best = id;
    match = follower.match;
  }
  if (best) raft_->Give(raft::Transfer{*best});
}

// What is admitted is to fit: on this disk, and on those of a majority as far as they have said.
absl::Status Partition::CheckRoom() {
  if (absl::Status full = directory_.Admit(space_class()); !full.ok()) return full;
  TellRoom(raft::Room::kFree);
  if (raft_->core().majority_has_room()) return absl::OkStatus();
  // Awake, the group has heartbeats that ask whether there is room again.
  if (raft_->asleep()) raft_->Give(raft::HeartbeatNow{});
  return MakeError(Reason::NO_SPACE, "too few replicas of partition group ", options_.group,
                   " have room for records on their disks");
}

}  // namespace varve::server
