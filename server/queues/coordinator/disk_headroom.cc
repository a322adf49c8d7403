#include "server/queues/coordinator/disk_headroom.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/cluster/queue_headroom.h"

namespace varve::server {
namespace {

constexpr Nanos kHeadroomInterval = 100 * kMillisecond;

// A disk that cannot be asked fails the next write too, which reports it.
absl::Status HeadroomOf(const absl::StatusOr<SpaceInfo>& space) {
  if (!space.ok()) return absl::OkStatus();
  if (space->free_bytes >= QueueHeadroom(space->total_bytes)) return absl::OkStatus();
  return MakeError(Reason::NO_SPACE, "the disk is nearly full");
}

absl::Status LowDiskOn(NodeId node) {
  return MakeError(Reason::NO_SPACE, "the disk of broker ", node, " is nearly full; queues need ",
                   kHeadroomBytes / limits::kMiB,
                   " MiB of free space, or a quarter of a small disk");
}

}  // namespace

DiskHeadroom::DiskHeadroom(FileSystem* files, std::string directory, Executor& shard,
                           Executor& reader)
    : files_(files), directory_(std::move(directory)), shard_(shard), reader_(reader) {}

const absl::Status& DiskHeadroom::Check(MonoTime now) {
  if (files_ == nullptr || state_->asking || (asked_at_ && now - *asked_at_ < kHeadroomInterval))
    return state_->room;
  state_->asking = true;
  asked_at_ = now;
  reader_.Post([files = files_, directory = directory_, &shard = shard_, state = state_] {
    shard.Post([state, room = HeadroomOf(files->Space(directory))] { *state = {room, false}; });
  });
  return state_->room;
}

absl::Status DiskHeadroom::CheckAll(MonoTime now, NodeId self,
                                    const std::vector<ReplicaId>& replicas) {
  if (!Check(now).ok()) return LowDiskOn(self);
  for (const ReplicaId& replica : replicas) {
    const auto low = low_at_.find(replica.node);
    if (low != low_at_.end() && now - low->second <= 3 * kLowDiskReportInterval)
      return LowDiskOn(replica.node);
  }
  return absl::OkStatus();
}

}  // namespace varve::server
