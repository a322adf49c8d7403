#include "server/partition/trim_eraser.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/cluster/cluster_view.h"
#include "server/partition/log/appender.h"

namespace varve::server {
namespace {

// Trims within this time share one rewrite.
constexpr Nanos kTrimErasureDelay = 30 * kSecond;
constexpr Nanos kTrimErasureRetry = 2 * kSecond;
// Frequent trims, as those of Kafka Streams, cause at most so many bytes of rewriting per second.
constexpr uint64_t kTrimErasureBytesPerSecond = 1 << 20;

// On a full disk, one rewrite at a time can borrow space, and the others fail. The delay doubles
// with each failure and differs between partitions, so that they take turns.
Nanos UrgentErasureDelay(GroupId group, uint32_t failures) {
  constexpr uint32_t kMostDoublings = 6;
  constexpr uint64_t kSlots = 1009, kStride = 624;  // a prime, and its golden section
  const Nanos least = kSecond / 2 << std::min(failures, kMostDoublings);
  const auto slot = static_cast<Nanos>(group.value() * kStride % kSlots);
  return least + least * slot / static_cast<Nanos>(kSlots);
}

}  // namespace

TrimEraser::TrimEraser(const LocalReplica& replica, Appender& appender, const LogPolicy& policy,
                       std::function<bool()> must_wait)
    : replica_(replica),
      appender_(appender),
      policy_(policy),
      must_wait_(std::move(must_wait)),
      timer_(replica.shard(), replica.clock()) {}

void TrimEraser::Stop() {
  timer_.Cancel();
  mender_.reset();
}

bool TrimEraser::SpaceIsUrgent() const {
  return appender_.disk_is_full() ||
         std::ranges::any_of(replica_.core().followers(), [this](const auto& at) {
           return at.second.room != raft::Room::kFree && replica_.view().IsLive(at.first.node);
         });
}

void TrimEraser::NoteLogStart() {
  const storage::PartitionLog& log = replica_.log();
  if (log.start().offset <= erased_below_ || rewriting()) return;
  const bool urgent = SpaceIsUrgent();
  // After a further trim, a rewrite that has failed needs less space.
  if (failures_ > 0 && log.start().offset > failed_below_) {
    failures_ = 0;
    hurried_ = false;
  }
  if (timer_.armed() && (hurried_ || !urgent)) return;
  hurried_ = urgent;
  if (urgent) return ReviewIn(UrgentErasureDelay(replica_.group(), failures_));
  const uint64_t bytes = log.consistent_from() > Index{}
                             ? log.size_bytes()
                             : std::min(log.size_bytes(), policy_.segment_bytes);
  ReviewIn(kTrimErasureDelay + static_cast<Nanos>(bytes / kTrimErasureBytesPerSecond) * kSecond);
}

void TrimEraser::ReviewIn(Nanos wait) {
  if (!replica_.stopped()) timer_.Arm(wait, [this] { Review(); });
}

void TrimEraser::Review() {
  const storage::PartitionLog& log = replica_.log();
  const Offset start = log.start().offset;
  storage::SegmentSpan holder{};
  for (const storage::SegmentSpan& segment : log.Segments())
    if (segment.base_offset <= start) holder = segment;
  if (holder.base_offset == start || holder.first_index == Index{}) {
    erased_below_ = start;
    return;
  }
  if (!log.suspicion().ok()) return;
  const auto range = SegmentsToReplace(log, holder.first_index, /*whole=*/false);
  if (!range && replica_.serving() && !appender_.segment_under_way()) appender_.WantSegment();
  if (!range || range->last >= replica_.foldable_index() || must_wait_())
    return ReviewIn(kTrimErasureRetry);
  SegmentMender::Options options;
  options.erase_below = start;
  options.delete_horizon = log.end().append_time + policy_.delete_retention_ms;
  mender_ = std::make_unique<SegmentMender>(
      replica_, *range, options, [this, start](const absl::StatusOr<std::vector<Entry>>& done) {
        mender_.reset();
        (done.ok() ? erased_below_ : failed_below_) = start;
        failures_ = done.ok() ? 0 : failures_ + 1;
        NoteLogStart();
      });
}

}  // namespace varve::server
