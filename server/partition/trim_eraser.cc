#include "server/partition/trim_eraser.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/partition/appender.h"

namespace varve::server {
namespace {

// Trims within this time share one rewrite.
constexpr Nanos kTrimErasureDelay = 30 * kSecond;
constexpr Nanos kTrimErasureRetry = 2 * kSecond;
// Frequent trims, as those of Kafka Streams, cause at most so many bytes of rewriting per second.
constexpr uint64_t kTrimErasureBytesPerSecond = 1 << 20;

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

void TrimEraser::NoteLogStart() {
  const storage::PartitionLog& log = replica_.log();
  if (log.start().offset <= erased_below_ || timer_.armed() || rewriting()) return;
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
        if (done.ok()) erased_below_ = start;
        NoteLogStart();
      });
}

}  // namespace varve::server
