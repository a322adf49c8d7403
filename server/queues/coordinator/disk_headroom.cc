#include "server/queues/coordinator/disk_headroom.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"

namespace varve::server {
namespace {

constexpr Nanos kHeadroomInterval = 100 * kMillisecond;
// On a small disk, a quarter of it.
constexpr uint64_t kHeadroomBytes = 256 * limits::kMiB;

// A disk that cannot be asked fails the next write too, which reports it.
absl::Status HeadroomOf(const absl::StatusOr<SpaceInfo>& space) {
  if (!space.ok()) return absl::OkStatus();
  const uint64_t needed = std::min(kHeadroomBytes, space->total_bytes / 4);
  if (space->free_bytes >= needed) return absl::OkStatus();
  return MakeError(Reason::NO_SPACE, "the disk of the queue's leader has ", space->free_bytes,
                   " bytes free, and queues take messages only above ", needed);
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

absl::Status DiskHeadroom::CheckAll(MonoTime now, const std::vector<ReplicaId>& replicas) {
  VARVE_RETURN_IF_ERROR(Check(now));
  for (const ReplicaId& replica : replicas) {
    const auto low = low_at_.find(replica.node);
    if (low != low_at_.end() && now - low->second <= 3 * kLowDiskReportInterval)
      return MakeError(Reason::NO_SPACE, "the disk of broker ", replica.node,
                       ", which has a replica of the queue, is nearly full");
  }
  return absl::OkStatus();
}

}  // namespace varve::server
