#include "server/partition/log_compactor.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "server/api/defect.h"
#include "server/cluster/clock_watch.h"
#include "server/cluster/cluster_view.h"
#include "server/partition/log/appender.h"
#include "server/partition/log/partition_metrics.h"
#include "server/partition/partition_census.h"

namespace varve::server {
namespace {

constexpr int64_t kNoCompactionLag = -1;
constexpr int64_t kLeastDeadlineWaitMs = 10;
// Gives the other replicas time to apply a closed segment and report it.
constexpr Nanos kShortestCompactionWait = kSecond;
// After an explicit request, each wait is a quarter of the time so far, but no shorter than this.
constexpr Nanos kShortestUrgentWait = 20 * kMillisecond;
constexpr int64_t kUrgentWaitDivisor = 4;
constexpr Nanos kLongestCompactionWait = 600 * kSecond;
// Only a ceiling: the log slows a pass down while producers write (storage/disk/read_pacer.h).
constexpr uint64_t kCompactionBytesPerSecond = 1024 * limits::kMiB;
// Garbage that is not worth a pass.
constexpr uint64_t kToleratedGarbageBytes = 4 * limits::kMiB;
constexpr Nanos kGarbageReviewInterval = 5 * kSecond;
// A pass reads the whole log, so one that only erases waits longer the more is stored.
constexpr Nanos kLeastErasureWait = 30 * kSecond;
constexpr uint64_t kErasureBytesPerSecond = limits::kMiB;
// After a start, a log is searched for tombstones unless they expired this long ago.
constexpr int64_t kTombstoneSearchMs = int64_t{30} * 24 * 3600 * 1000;
constexpr ptrdiff_t kFewestSegmentsToMerge = 3;

// Counts the closed segments that no pass has covered.
ptrdiff_t CountUncompactedSegments(const storage::PartitionLog& log) {
  return std::ranges::count_if(log.Segments(), [&log](const storage::SegmentSpan& successor) {
    return successor.first_index > log.compacted_through() + 1;
  });
}

}  // namespace

void TellLogOfCommit(storage::PartitionLog& log, Index committed) {
  LogWrite write;
  write.commit_index = committed;
  log.Write(std::move(write), [](const absl::Status&) {});
}

LogCompactor::LogCompactor(const LocalReplica& replica, Appender& appender, ClockWatch& clock_watch,
                           PartitionMetrics* metrics, const LogPolicy& policy)
    : replica_(replica),
      appender_(appender),
      clock_watch_(clock_watch),
      metrics_(metrics),
      policy_(policy),
      compaction_timer_(replica.shard(), replica.clock()),
      garbage_timer_(replica.shard(), replica.clock()),
      erasure_timer_(replica.shard(), replica.clock()) {}

void LogCompactor::OnPolicyChanged() {
  closed_reported_ = Index{};
  NoteClosedSegments();
}

void LogCompactor::Stop() {
  compaction_timer_.Cancel();
  garbage_timer_.Cancel();
  erasure_timer_.Cancel();
}

// A user topic has no state machine, so its committed and durable entries count as applied.
Index LogCompactor::dispensable_index() const {
  const bool is_folded = policy_.is_folded && !Planted(Defect::kCompactedAboveFold);
  return is_folded ? std::min(folded_, replica_.foldable_index()) : replica_.foldable_index();
}

void LogCompactor::NoteFolded(Index durable) {
  folded_ = std::max(folded_, durable);
  NoteClosedSegments();
}

uint64_t LogCompactor::apply_lag() const {
  if (!policy_.is_folded || applied_ >= replica_.commit_index()) return 0;
  return replica_.commit_index() - applied_;
}

// A replica below the compaction floor must copy the whole log. In the log of a queue partition,
// the floor therefore passes an absent replica only when a pass would free most of the space,
// or when deleted messages must be erased and there is little to copy.
bool LogCompactor::KeepsEntriesForAbsentReplica() const {
  if (!live_bytes_ || IsMostlyGarbage()) return false;
  if (erasure_due_ && *live_bytes_ <= kToleratedGarbageBytes) return false;
  for (const auto& [id, follower] : replica_.core().followers())
    if (follower.ticks_silent >= kQueueFloorSilenceTicks) return true;
  const auto& voters = replica_.core().log().configuration().voters;
  return std::any_of(voters.begin(), voters.end(), [this](const ReplicaId& voter) {
    return !replica_.view().IsLive(voter.node);
  });
}

void LogCompactor::NoteClosedSegments() {
  if (!policy_.compacts) return;
  const Index closed = replica_.log().active_first_index() - 1;
  if (closed <= closed_reported_ || closed > dispensable_index()) return;
  if (KeepsEntriesForAbsentReplica()) return;
  closed_reported_ = closed;
  replica_.raft().Give(raft::Folded{closed});
  ArmCompactionSoon();
}

// The leader closes the active segment if it holds entries, and followers close theirs with it.
uint64_t LogCompactor::CompactNow() {
  VARVE_CHECK(replica_.shard().InExecutor());
  asked_through_ = replica_.log().end().last_index;
  if (replica_.serving() && !appender_.segment_under_way() &&
      replica_.log().active_first_index() < asked_through_)
    appender_.WantSegment();
  if (!UrgentFor()) {
    asked_at_ = replica_.clock().Now();
    compaction_timer_.Cancel();
  }
  ArmCompactionSoon();
  return compaction_backlog().waiting + replica_.log().active_segment_bytes();
}

void LogCompactor::NoteLiveBytes(uint64_t bytes) {
  // The former process may have stopped between a deletion and its erasure.
  const bool deleted =
      live_bytes_ ? bytes < *live_bytes_ : replica_.log().end().next_offset > Offset{};
  live_bytes_ = bytes;
  if (deleted) {
    deleted_through_ = replica_.log().end().last_index;
    ArmErasure();
  }
  ArmGarbageReview();
}

void LogCompactor::ArmErasure() {
  if (erasure_timer_.armed() || replica_.stopped()) return;
  const auto seconds = static_cast<Nanos>(live_bytes_.value_or(0) / kErasureBytesPerSecond);
  erasure_timer_.Arm(kLeastErasureWait + seconds * kSecond, [this] { ReviewErasure(); });
}

// Repeats until a pass has covered the deletions, because the leader may change meanwhile.
void LogCompactor::ReviewErasure() {
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  if (segments.empty()) return;
  const storage::SegmentSpan& active = segments.back();
  const bool has_records = replica_.log().end().next_offset > active.base_offset;
  const Index through =
      has_records ? deleted_through_ : std::min(deleted_through_, active.first_index - 1);
  erasure_due_ = replica_.log().compacted_through() < through;
  if (!erasure_due_) return;
  asked_through_ = std::max(asked_through_, through);
  if (through >= active.first_index && replica_.serving() && !appender_.segment_under_way())
    appender_.WantSegment();
  NoteClosedSegments();
  ArmCompactionSoon();
  ArmErasure();
}

bool LogCompactor::IsMostlyGarbage() const {
  return live_bytes_ && replica_.log().size_bytes() > 2 * *live_bytes_ + kToleratedGarbageBytes;
}

void LogCompactor::ArmGarbageReview() {
  if (!garbage_timer_.armed() && !replica_.stopped() && policy_.compacts && IsMostlyGarbage())
    garbage_timer_.Arm(kGarbageReviewInterval, [this] { ReviewGarbage(); });
}

// Tombstones take effect only from a closed segment, and they are too small to fill one. The leader
// therefore closes the active segment when no closed one waits for a pass.
void LogCompactor::ReviewGarbage() {
  if (!IsMostlyGarbage()) return;
  NoteClosedSegments();
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  const bool has_records =
      !segments.empty() && replica_.log().end().next_offset > segments.back().base_offset;
  if (has_records && compaction_backlog().waiting == 0 && replica_.serving() &&
      !appender_.segment_under_way())
    appender_.WantSegment();
  ReviewCompaction();
  ArmGarbageReview();
}

// Frequent calls must not keep postponing the pass.
void LogCompactor::ArmCompactionSoon() {
  if (compaction_timer_.armed() && compaction_wait_ == kShortestCompactionWait) return;
  compaction_wait_ = 0;
  ArmCompaction();
}

std::optional<Nanos> LogCompactor::UrgentFor() const {
  if (!asked_at_) return std::nullopt;
  const Nanos waited = replica_.clock().Now() - *asked_at_;
  if (waited >= kUrgentWaitDivisor * kShortestCompactionWait) return std::nullopt;
  return waited;
}

// The timer runs only while closed segments wait. It backs off until another segment is closed.
void LogCompactor::ArmCompaction() {
  compaction_timer_.Cancel();
  if (replica_.stopped() || compacting_) return;
  const std::optional<Nanos> urgent = UrgentFor();
  compaction_wait_ = std::clamp(urgent ? 0 : 2 * compaction_wait_, kShortestCompactionWait,
                                kLongestCompactionWait);
  compaction_timer_.Arm(
      urgent ? std::max(*urgent / kUrgentWaitDivisor, kShortestUrgentWait) : compaction_wait_,
      [this] { ReviewCompaction(); });
}

std::optional<WallTime> LogCompactor::CompactionDeadline() const {
  if (policy_.max_compaction_lag_ms == kNoCompactionLag) return std::nullopt;
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  for (size_t i = 0; i + 1 < segments.size(); ++i)
    if (segments[i + 1].first_index > replica_.log().compacted_through() + 1)
      return segments[i].begin_time + policy_.max_compaction_lag_ms;
  return std::nullopt;
}

bool LogCompactor::AgesCount() const {
  return clock_watch_.Check().empty() && !clock_watch_.PausesForRestore(policy_.restored);
}

// What a pass has left is not stored. A new process assumes that the last pass followed the start
// of the active segment, and left tombstones.
std::optional<int64_t> LogCompactor::TombstoneWaitMs() const {
  if (policy_.max_compaction_lag_ms == kNoCompactionLag || tombstones_until_ == WallTime{} ||
      replica_.log().compacted_through() < replica_.log().start().index)
    return std::nullopt;
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  if (segments.size() < 2) return std::nullopt;
  const int64_t retention_ms = std::min(policy_.delete_retention_ms, kLatestClockReading.value());
  const int64_t wait_ms = tombstones_until_.value_or(segments.back().begin_time + retention_ms) -
                          clock_watch_.TimeForLimit(retention_ms);
  if (!tombstones_until_ && wait_ms < -kTombstoneSearchMs) return std::nullopt;
  return AgesCount() ? wait_ms : kLongestCompactionWait / kMillisecond;
}

void LogCompactor::ArmCompactionDeadline() {
  std::optional<int64_t> due_ms = TombstoneWaitMs();
  if (const std::optional<WallTime> deadline = CompactionDeadline())
    due_ms = std::min(due_ms.value_or(INT64_MAX), *deadline - clock_watch_.BestWall());
  if (!due_ms) return;
  const int64_t wait_ms =
      std::clamp<int64_t>(*due_ms, kLeastDeadlineWaitMs, kLongestCompactionWait / kMillisecond);
  compaction_wait_ = 0;
  compaction_timer_.Arm(wait_ms * kMillisecond, [this] { ReviewCompaction(); });
}

CompactionBacklog LogCompactor::compaction_backlog() const {
  CompactionBacklog out;
  if (!policy_.compacts) return out;
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  const Index done = replica_.log().compacted_through();
  for (size_t i = 0; i + 1 < segments.size(); ++i)
    (segments[i + 1].first_index > done + 1 ? out.waiting : out.compacted) += segments[i].bytes;
  if (live_bytes_) out.mostly_garbage = IsMostlyGarbage();
  const std::optional<WallTime> deadline = CompactionDeadline();
  out.min_dirty_ratio =
      deadline && *deadline <= clock_watch_.BestWall() ? 0 : policy_.min_dirty_ratio;
  return out;
}

void LogCompactor::PauseCompaction(bool paused) {
  paused_ = paused;
  if (!paused && std::exchange(pass_postponed_, false)) ReviewCompaction();
}

// docs/internals/design-notes.md explains the choice of times.
void LogCompactor::SetCompactionTimes(storage::CompactionOptions* options) const {
  const WallTime newest = replica_.log().ends().front().append_time;
  // With a maximum lag, tombstones must also expire in a log that gets no more writes.
  const WallTime wall = clock_watch_.BestWall();
  const WallTime now =
      policy_.max_compaction_lag_ms == kNoCompactionLag ? std::min(newest, wall) : wall;
  options->now = std::min(now, clock_watch_.TimeForLimit(policy_.delete_retention_ms));
  if (policy_.delete_retention_ms > 0 && !AgesCount())
    options->now = WallTime{};  // No tombstone expires while the clock is in doubt.
  // Tombstones that are marked in this pass get their full time from `now` on.
  options->delete_retention_ms =
      std::min(policy_.delete_retention_ms, kLatestClockReading.value()) + (now - options->now);
  // A deadline must also hold in a log that gets no more writes.
  WallTime aged_to = clock_watch_.TimeForLimit(policy_.min_compaction_lag_ms);
  if (!CompactionDeadline()) aged_to = std::min(aged_to, newest);
  options->newest =
      policy_.min_compaction_lag_ms == 0 ? newest : aged_to - policy_.min_compaction_lag_ms;
}

void LogCompactor::ReviewCompaction() {
  pass_postponed_ = paused_;
  if (replica_.stopped() || compacting_ || paused_ || !policy_.compacts ||
      !replica_.log().suspicion().ok())
    return;
  const CompactionBacklog backlog = compaction_backlog();
  const bool asked = backlog.waiting > 0 && replica_.log().compacted_through() < asked_through_;
  const bool expired = TombstoneWaitMs().value_or(1) <= 0;
  const bool again = expired || (tombstones_wait_ && backlog.waiting == 0 && IsMostlyGarbage());
  // A queue's leader closes a segment after each restart, which the others would never merge.
  const bool fragmented = live_bytes_ && backlog.waiting < policy_.segment_bytes &&
                          CountUncompactedSegments(replica_.log()) >= kFewestSegmentsToMerge;
  if (!asked && !again && !fragmented && !IsDue(backlog)) return ArmCompactionDeadline();
  // Followers report their applied index once, and that message may have been lost.
  if (replica_.serving()) replica_.raft().Give(raft::HeartbeatNow{});
  StateKeeper& state = replica_.state();
  state.Wake();
  storage::CompactionOptions options;
  options.through =
      std::min({replica_.core().compaction_floor(), dispensable_index(), state.folded()});
  // Only with a minimum lag does it depend on age whether a replaced record may go.
  const bool waits_for_clock = policy_.min_compaction_lag_ms > 0 && !clock_watch_.Check().empty();
  // A request also closes the active segment, which would need a second pass if it came too late.
  const bool too_early = options.through + 1 < asked_through_ &&
                         UrgentFor().value_or(kShortestCompactionWait) < kShortestCompactionWait;
  // Only a pass over all that is compacted finds every tombstone.
  const Index least = replica_.log().compacted_through() + (again ? 0 : 1);
  const bool too_short = options.through < least && (expired || !again);
  if (too_short || waits_for_clock || too_early || !state.current()) return ArmCompaction();
  if (replica_.log().commit_index() < options.through)
    TellLogOfCommit(replica_.log(), options.through);
  options.again = again;
  tombstones_wait_ = !again;
  options.transactions = VerdictsIn(state.items());
  // Lost entries do not end the pass; only a transactional batch of unknown outcome does.
  const std::optional<OpenTransaction> open = FirstOpenTransaction(state.items());
  options.transactions.undecided_from =
      open ? open->first_offset : TransactionVerdicts{}.undecided_from;
  SetCompactionTimes(&options);
  // Retention requires equal segment boundaries on all replicas, which rules out merging.
  options.segment_bytes = policy_.retains_all ? policy_.segment_bytes : 0;
  options.bytes_per_second = UrgentFor() ? 0 : kCompactionBytesPerSecond;
  if (metrics_ != nullptr) options.bytes_read = metrics_->compaction_bytes_read;
  compacting_ = true;
  const auto finish = [this, through = options.through, again,
                       compacted = replica_.log().compacted_through(),
                       before = replica_.log().Edition(options.through)](const auto& report) {
    // An attempt that found no segment ready is no pass.
    const bool passed = report.ok() && (again || report->through > compacted);
    if (passed && metrics_ != nullptr) metrics_->compactions.Add();
    if (passed && !report->more) tombstones_until_ = report->tombstones_until;
    FinishCompaction(report, replica_.log().Edition(through) != before);
  };
  replica_.log().Compact(options, replica_.Guard(finish));
}

void LogCompactor::FinishCompaction(const absl::StatusOr<storage::CompactionReport>& report,
                                    bool rewrote) {
  compacting_ = false;
  if (replica_.stopped()) return;
  if (metrics_ != nullptr) {
    if (!report.ok()) metrics_->compactions_failed.Add();
    if (report.ok()) metrics_->records_compacted.Add(report->records_removed);
  }
  // The pass may have changed a snapshot that was offered to a follower; offer a new one.
  for (const auto& [follower, progress] : replica_.core().followers())
    if (rewrote && progress.state == raft::ProgressState::kInstall)
      replica_.raft().Give(raft::InstallFailed{follower});
  if (!report.ok() || report->through + 1 >= asked_through_) asked_at_.reset();
  if (report.ok() && report->more) compaction_wait_ = 0;
  if (!report.ok() || report->through < closed_reported_) return ArmCompaction();
  ArmCompactionDeadline();
}

}  // namespace varve::server
