// Partition: when its log is compacted. docs/internals/compaction.md, "When".
#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "server/api/defect.h"
#include "server/partition/partition.h"
#include "server/partition/partition_census.h"

namespace varve::server {
namespace {

// By then the others have folded a closed segment, too, and said so.
constexpr Nanos kShortestWait = kSecond;
constexpr Nanos kLongestWait = 600 * kSecond;
// Leaves most of any disk to producers and readers.
constexpr uint64_t kBytesPerSecond = 32 * limits::kMiB;

}  // namespace

// The log of a user topic is nobody's state: what is committed and durable here counts as folded.
Index Partition::dispensable_index() const {
  const bool is_folded = policy_.is_folded && !Planted(Defect::kCompactedAboveFold);
  return is_folded ? std::min(folded_, foldable_index()) : foldable_index();
}

void Partition::NoteFolded(Index durable) {
  folded_ = std::max(folded_, durable);
  NoteClosedSegments();
}

uint64_t Partition::apply_lag() const {
  if (!policy_.is_folded || applied_ >= commit_index()) return 0;
  return commit_index() - applied_;
}

void Partition::NoteClosedSegments() {
  if (!policy_.compacts) return;
  const Index closed = log_->active_first_index() - 1;
  if (closed <= closed_told_ || closed > dispensable_index()) return;
  closed_told_ = closed;
  raft_->Give(raft::Folded{closed});
  compaction_wait_ = 0;
  ArmCompaction();
}

// The leader closes the segment that is being written, if it says anything; followers close theirs
// with it.
uint64_t Partition::CompactNow() {
  VARVE_CHECK(shard_.InExecutor());
  asked_through_ = log_->end().last_index;
  if (serving() && !appender_.segment_under_way() && log_->active_first_index() < asked_through_)
    appender_.WantSegment();
  compaction_wait_ = 0;
  ArmCompaction();
  return compaction_backlog().waiting + log_->active_segment_bytes();
}

// There is a timer only while closed segments wait: longer and longer, until another one is closed.
void Partition::ArmCompaction() {
  shard_.Cancel(std::exchange(compaction_timer_, TimerId{}));
  if (stopped_ || compacting_) return;
  compaction_wait_ = std::clamp(2 * compaction_wait_, kShortestWait, kLongestWait);
  compaction_timer_ = shard_.RunAt(clock_.Now() + compaction_wait_, [self = self_] {
    if (*self == nullptr) return;
    (*self)->compaction_timer_ = TimerId{};
    (*self)->ReviewCompaction();
  });
}

CompactionBacklog Partition::compaction_backlog() const {
  CompactionBacklog out;
  if (!policy_.compacts) return out;
  const std::vector<storage::SegmentSpan> segments = log_->Segments();
  const Index done = log_->compacted_through();
  for (size_t i = 0; i + 1 < segments.size(); ++i)
    (segments[i + 1].first_index > done + 1 ? out.waiting : out.compacted) += segments[i].bytes;
  return out;
}

void Partition::ReviewCompaction() {
  if (stopped_ || compacting_ || !policy_.compacts || !log_->suspicion().ok()) return;
  const CompactionBacklog backlog = compaction_backlog();
  const bool asked = backlog.waiting > 0 && log_->compacted_through() < asked_through_;
  if (!asked && !IsDue(backlog)) return;
  // The others said once how far they have folded, and that may have been lost.
  if (serving()) raft_->Give(raft::HeartbeatNow{});
  StateKeeper& state = appender_.state();
  state.Wake();
  storage::CompactionOptions options;
  options.through =
      std::min({raft_->core().compaction_floor(), dispensable_index(), state.folded()});
  // Tombstones go by time: as retention, that pauses while the clock cannot be trusted.
  if (options.through <= log_->compacted_through() || !clock_watch_.Check().empty() ||
      !state.current())
    return ArmCompaction();
  options.transactions = VerdictsIn(state.items());
  const WallTime newest = log_->ends().front().append_time;
  options.now = std::min(newest, clock_.Wall());  // docs/internals/design/ages.md
  options.newest =
      policy_.min_compaction_lag_ms == 0 ? newest : options.now - policy_.min_compaction_lag_ms;
  options.delete_retention_ms = policy_.delete_retention_ms;
  // Where retention trims, too, segments begin at the same entries on all replicas.
  options.segment_bytes = policy_.retains_all ? policy_.segment_bytes : 0;
  options.bytes_per_second = kBytesPerSecond;
  if (metrics_ != nullptr) options.bytes_read = metrics_->compaction_bytes_read;
  compacting_ = true;
  log_->Compact(options, [self = self_, through = options.through,
                          before = log_->Edition(options.through)](const auto& report) {
    if (*self != nullptr)
      (*self)->FinishCompaction(report, (*self)->log_->Edition(through) != before);
  });
}

void Partition::FinishCompaction(const absl::StatusOr<storage::CompactionReport>& report,
                                 bool rewrote) {
  compacting_ = false;
  if (stopped_) return;
  if (metrics_ != nullptr) {
    (report.ok() ? metrics_->compactions : metrics_->compactions_failed).Add();
    if (report.ok()) metrics_->records_compacted.Add(report->records_removed);
  }
  // What was offered to followers may not be there any more as it was: it is offered anew.
  for (const auto& [follower, progress] : raft_->core().followers())
    if (rewrote && progress.state == raft::ProgressState::kInstall)
      raft_->Give(raft::InstallFailed{follower});
  if (report.ok() && report->more) compaction_wait_ = 0;
  if (!report.ok() || report->through < closed_told_) ArmCompaction();
}

}  // namespace varve::server
