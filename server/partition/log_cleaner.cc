#include "server/partition/log_cleaner.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/defect.h"
#include "server/cluster/cluster_view.h"
#include "server/partition/appender.h"
#include "server/partition/clock_watch.h"
#include "server/partition/partition_census.h"
#include "server/partition/partition_metrics.h"

namespace varve::server {
namespace {

constexpr int64_t kUnbounded = -1;
constexpr int64_t kPausedReviewMs = 60'000;
constexpr int64_t kLongestReviewMs = 365 * ClockWatch::kMostGapMs;
constexpr int64_t kShortestTieredSegmentMs = 1'000;
// Keeps a refused trim or roll from being proposed again at once.
constexpr int64_t kLeastReviewMs = 10;
// Gives the other replicas time to apply a closed segment and report it.
constexpr Nanos kShortestCompactionWait = kSecond;
constexpr Nanos kLongestCompactionWait = 600 * kSecond;
// Only a ceiling: the log slows a pass down while producers write (storage/disk/read_pacer.h).
constexpr uint64_t kCompactionBytesPerSecond = 1024 * limits::kMiB;
// Garbage that is not worth a pass.
constexpr uint64_t kToleratedGarbageBytes = 4 * limits::kMiB;
constexpr Nanos kGarbageReviewInterval = 5 * kSecond;
// A pass reads the whole log, so one that only erases waits longer the more is stored.
constexpr Nanos kLeastErasureWait = 30 * kSecond;
constexpr uint64_t kErasureBytesPerSecond = limits::kMiB;

// Retention, compaction and eviction act only on closed segments, so their time limits end a
// segment too.
int64_t LongestSegmentMs(const LogPolicy& policy, bool ages_count) {
  int64_t longest = policy.segment_ms;
  const int64_t local_ms = policy.tier.copies && policy.tier.local_retention_ms != kUnbounded
                               ? std::max(policy.tier.local_retention_ms, kShortestTieredSegmentMs)
                               : kUnbounded;
  for (const int64_t limit : {policy.retention_ms, policy.max_compaction_lag_ms, local_ms})
    if (ages_count && limit != kUnbounded && (longest == kUnbounded || limit < longest))
      longest = limit;
  return longest;
}

// An idle log learns of a commit only through this empty write. Nothing waits for the write,
// because the same entry is committed again after a crash.
void TellLogOfCommit(storage::PartitionLog& log, Index committed) {
  LogWrite write;
  write.commit_index = committed;
  log.Write(std::move(write), [](const absl::Status&) {});
}

}  // namespace

LogCleaner::LogCleaner(const LocalReplica& replica, Appender& appender, ClockWatch& clock_watch,
                       PartitionMetrics* metrics, const LogPolicy& policy)
    : replica_(replica),
      appender_(appender),
      clock_watch_(clock_watch),
      metrics_(metrics),
      policy_(policy),
      review_timer_(replica.shard(), replica.clock()),
      compaction_timer_(replica.shard(), replica.clock()),
      garbage_timer_(replica.shard(), replica.clock()),
      erasure_timer_(replica.shard(), replica.clock()),
      trim_eraser_(replica, appender, policy_, [this] { return paused_ || compacting_; }) {
  appender_.SetSegmentBytes(policy_.segment_bytes);
}

void LogCleaner::SetPolicy(const LogPolicy& policy) {
  policy_.tier.settings_index = policy.tier.settings_index;  // This alone needs no review.
  if (policy_ == policy) return;
  policy_ = policy;
  appender_.SetSegmentBytes(policy_.segment_bytes);
  closed_reported_ = Index{};
  NoteClosedSegments();
  ReviewRetention();
}

void LogCleaner::Stop() {
  review_timer_.Cancel();
  compaction_timer_.Cancel();
  garbage_timer_.Cancel();
  erasure_timer_.Cancel();
  trim_eraser_.Stop();
  const absl::Status unknown = MakeError(
      Reason::OUTCOME_UNKNOWN, "the broker stopped before the trim was known to be committed");
  for (auto& [id, done] : std::exchange(trims_, {})) ReplyTrim(std::move(done), unknown);
}

// --- Trims

void LogCleaner::TrimTo(std::optional<Offset> before, TrimDone done) {
  const LogBounds now = replica_.bounds();
  const Offset to = before.value_or(now.high_watermark);
  if (to < Offset{0} || to > now.high_watermark)
    return ReplyTrim(std::move(done),
                     MakeError(Reason::OFFSET_OUT_OF_RANGE, "records before offset ", to,
                               " cannot be deleted: the log reaches from ", now.log_start, " to ",
                               now.high_watermark));
  if (to <= now.log_start) return ReplyTrim(std::move(done), now.log_start);
  // The start of a tiered log comes from the derived state, which may lag behind the commit.
  trims_.emplace(ProposeTrim(to),
                 [to, done = std::move(done)](absl::StatusOr<Offset> start) mutable {
                   if (start.ok()) start = std::max(*start, to);
                   done(std::move(start));
                 });
}

raft::ProposalId LogCleaner::ProposeTrim(Offset log_start) {
  return appender_.ProposeStateChange(Trim{log_start});
}

void LogCleaner::OnProposal(const raft::ProposalResult& result) {
  if (std::holds_alternative<raft::ProposalAccepted>(result.result)) return;
  if (auto trim = trims_.extract(result.id); !trim.empty())
    return FinishTrim(std::move(trim.mapped()), result);
  if (retention_trim_ != result.id) return;
  retention_trim_.reset();
  ArmReview();
}

void LogCleaner::OnCommitted(Index index) {
  ApplyTrims(index);
  if (!review_timer_.armed()) ArmReview();
}

void LogCleaner::ReplyTrim(TrimDone done, absl::StatusOr<Offset> outcome) {
  replica_.shard().Post([done = std::move(done), outcome = std::move(outcome)]() mutable {
    done(std::move(outcome));
  });
}

void LogCleaner::FinishTrim(TrimDone done, const raft::ProposalResult& result) {
  if (std::holds_alternative<raft::ProposalCommitted>(result.result)) {
    ReviewRetention();
    return ReplyTrim(std::move(done), replica_.log_start());
  }
  if (const auto* refused = std::get_if<raft::ProposalRefused>(&result.result))
    return ReplyTrim(std::move(done),
                     MakeError(refused->reason, "partition group ", replica_.group(),
                               " refused the trim: ", InfoOf(refused->reason).advice));
  if (std::holds_alternative<raft::ProposalLost>(result.result))
    return ReplyTrim(std::move(done), MakeError(Reason::PROPOSAL_LOST, "another leader took over"));
  ReplyTrim(std::move(done), MakeError(Reason::OUTCOME_UNKNOWN,
                                       "the trim may or may not be in the log: the replica "
                                       "stopped leading"));
}

void LogCleaner::ApplyTrims(Index committed) {
  if (Planted(Defect::kTrimmedBeforeCommitted)) committed = replica_.log().end().last_index;
  if (replica_.log().TrimDue(committed)) TellLogOfCommit(replica_.log(), committed);
  trim_eraser_.NoteLogStart();
  const LogStart start = replica_.log().start();
  if (start.index <= replica_.core().log().start().index) return;
  replica_.raft().Give(raft::LogStartMoved{start});
}

// --- Retention

// Ages are measured against the clock, not the end of the log: docs/internals/design-notes.md.
void LogCleaner::ReviewRetention() {
  if (!replica_.serving()) return;
  ages_count_ = clock_watch_.Check().empty();
  const WallTime now = clock_watch_.stamp_clock().Wall();
  const bool rolls = appender_.segment_under_way();
  if (!rolls && RollIsDue(now))
    return appender_.WantSegment();  // The new segment triggers another check.
  const bool stale = replica_.archived() != nullptr && !replica_.state().current();
  if (!retention_trim_ && !rolls && !stale) {
    const Offset from = RetainedFrom(clock_watch_.TimeForLimit(policy_.retention_ms));
    if (from > replica_.log_start()) retention_trim_ = ProposeTrim(from);
  }
  ArmReview();
}

// An active segment without records never rolls because of its age.
bool LogCleaner::RollIsDue(WallTime now) const {
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  if (segments.empty()) return false;
  const storage::SegmentSpan& active = segments.back();
  if (replica_.log().end().next_offset <= active.base_offset) return false;
  if (replica_.log().end().next_offset <= replica_.log().start().offset)
    return true;  // Lets the file be deleted.
  const int64_t longest = LongestSegmentMs(policy_, ages_count_);
  return longest != kUnbounded && now - active.begin_time >= longest;
}

std::vector<storage::SegmentSpan> LogCleaner::SegmentsOfBothTiers() const {
  std::vector<storage::SegmentSpan> local = replica_.log().Segments();
  const ArchiveList* list = replica_.archived().get();
  if (list == nullptr) return local;
  std::vector<storage::SegmentSpan> both;
  both.reserve(list->rows.size() + local.size());
  for (const ArchiveRow& row : list->rows)
    both.push_back(
        {Index{}, row.span.base_offset, row.bytes, WallTime{}, row.span.max_append_time});
  for (size_t i = 0; i < local.size(); ++i)
    if (i + 1 == local.size() || local[i + 1].base_offset > list->end()) both.push_back(local[i]);
  return both;
}

// Returns the base offset of the first segment that must stay.
Offset LogCleaner::RetainedFrom(WallTime now) const {
  const std::vector<storage::SegmentSpan> segments = SegmentsOfBothTiers();
  const Offset start = replica_.log_start();
  uint64_t bytes = 0;
  for (const storage::SegmentSpan& segment : segments) bytes += segment.bytes;
  Offset from = start;
  for (size_t i = 0; i + 1 < segments.size(); ++i) {
    const bool gone = segments[i + 1].base_offset <= start;
    const bool old = ages_count_ && policy_.retention_ms != kUnbounded &&
                     now - segments[i].max_append_time >= policy_.retention_ms;
    const bool surplus =
        policy_.retention_bytes != kUnbounded &&
        bytes - segments[i].bytes >= static_cast<uint64_t>(policy_.retention_bytes);
    if (!gone && !old && !surplus) break;
    if (segments[i + 1].first_index > replica_.commit_index()) break;
    bytes -= segments[i].bytes;
    from = std::max(from, segments[i + 1].base_offset);
  }
  return from;
}

// Only age needs a timer. Size limits are checked whenever a segment begins.
std::optional<WallTime> LogCleaner::NextReview() const {
  std::optional<WallTime> next;
  const auto at = [&](WallTime time) { next = next ? std::min(*next, time) : time; };
  const int64_t longest = LongestSegmentMs(policy_, /*ages_count=*/true);
  if (longest == kUnbounded) return next;
  const std::vector<storage::SegmentSpan> segments = SegmentsOfBothTiers();
  const Offset start = replica_.log_start();
  if (segments.empty() || replica_.log().end().next_offset <= start) return next;
  for (size_t i = 0; i < segments.size() && policy_.retention_ms != kUnbounded; ++i) {
    if (i + 1 < segments.size() && segments[i + 1].base_offset <= start) continue;
    at(segments[i].max_append_time + policy_.retention_ms);
    break;
  }
  if (replica_.log().end().next_offset > segments.back().base_offset)
    at(segments.back().begin_time + longest);
  return next;
}

// A partition without an age limit, or without records, has no timer.
void LogCleaner::ArmReview() {
  review_timer_.Cancel();
  if (!replica_.serving() || appender_.segment_under_way() || retention_trim_) return;
  const std::optional<WallTime> next = NextReview();
  if (!next) return;
  // A pause or a delay of deletion ends without an event, so overdue segments are polled.
  const WallTime now = clock_watch_.BestWall();
  int64_t least_ms = ages_count_ ? kLeastReviewMs : kPausedReviewMs;
  if (ages_count_ && *next <= now && clock_watch_.TimeForLimit(policy_.retention_ms) < *next)
    least_ms = std::clamp(policy_.retention_ms / 10, 10 * kLeastReviewMs, kPausedReviewMs);
  const int64_t wait_ms = std::clamp(*next - now, least_ms, kLongestReviewMs);
  review_timer_.Arm(wait_ms * kMillisecond, [this] { ReviewRetention(); });
}

// Append times never decrease within a log. Those of internal logs are not shown to clients.
void LogCleaner::AddConditions(std::vector<Condition>* out) const {
  if (!replica_.serving() || replica_.group() < kFirstTopicGroup) return;
  const WallTime newest = replica_.log().end().append_time;
  if (newest - clock_watch_.BestWall() <= ClockWatch::kMostDriftMs) return;
  const std::string date = absl::FormatTime(
      "%Y-%m-%dT%H:%M:%SZ", absl::FromUnixMillis(newest.value()), absl::UTCTimeZone());
  out->push_back({ConditionCode::kFutureAppendTimes, 0,
                  StrCat("new records are dated ", date, " until the clock reaches that time"),
                  NodeId{}, replica_.group()});
}

// --- Compaction

// A user topic has no state machine, so its committed and durable entries count as applied.
Index LogCleaner::dispensable_index() const {
  const bool is_folded = policy_.is_folded && !Planted(Defect::kCompactedAboveFold);
  return is_folded ? std::min(folded_, replica_.foldable_index()) : replica_.foldable_index();
}

void LogCleaner::NoteFolded(Index durable) {
  folded_ = std::max(folded_, durable);
  NoteClosedSegments();
}

uint64_t LogCleaner::apply_lag() const {
  if (!policy_.is_folded || applied_ >= replica_.commit_index()) return 0;
  return replica_.commit_index() - applied_;
}

// A replica below the compaction floor must copy the whole log. In the log of a queue partition,
// the floor therefore passes an absent replica only when a pass would free most of the space,
// or when deleted messages must be erased and there is little to copy.
bool LogCleaner::KeepsEntriesForAbsentReplica() const {
  if (!live_bytes_ || IsMostlyGarbage()) return false;
  if (erasure_due_ && *live_bytes_ <= kToleratedGarbageBytes) return false;
  for (const auto& [id, follower] : replica_.core().followers())
    if (follower.ticks_silent >= kQueueFloorSilenceTicks) return true;
  const auto& voters = replica_.core().log().configuration().voters;
  return std::any_of(voters.begin(), voters.end(), [this](const ReplicaId& voter) {
    return !replica_.view().IsLive(voter.node);
  });
}

void LogCleaner::NoteClosedSegments() {
  if (!policy_.compacts) return;
  const Index closed = replica_.log().active_first_index() - 1;
  if (closed <= closed_reported_ || closed > dispensable_index()) return;
  if (KeepsEntriesForAbsentReplica()) return;
  closed_reported_ = closed;
  replica_.raft().Give(raft::Folded{closed});
  ArmCompactionSoon();
}

// The leader closes the active segment if it holds entries, and followers close theirs with it.
uint64_t LogCleaner::CompactNow() {
  VARVE_CHECK(replica_.shard().InExecutor());
  asked_through_ = replica_.log().end().last_index;
  if (replica_.serving() && !appender_.segment_under_way() &&
      replica_.log().active_first_index() < asked_through_)
    appender_.WantSegment();
  ArmCompactionSoon();
  return compaction_backlog().waiting + replica_.log().active_segment_bytes();
}

void LogCleaner::NoteLiveBytes(uint64_t bytes) {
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

void LogCleaner::ArmErasure() {
  if (erasure_timer_.armed() || replica_.stopped()) return;
  const auto seconds = static_cast<Nanos>(live_bytes_.value_or(0) / kErasureBytesPerSecond);
  erasure_timer_.Arm(kLeastErasureWait + seconds * kSecond, [this] { ReviewErasure(); });
}

// Repeats until a pass has covered the deletions, because the leader may change meanwhile.
void LogCleaner::ReviewErasure() {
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

bool LogCleaner::IsMostlyGarbage() const {
  return live_bytes_ && replica_.log().size_bytes() > 2 * *live_bytes_ + kToleratedGarbageBytes;
}

void LogCleaner::ArmGarbageReview() {
  if (!garbage_timer_.armed() && !replica_.stopped() && policy_.compacts && IsMostlyGarbage())
    garbage_timer_.Arm(kGarbageReviewInterval, [this] { ReviewGarbage(); });
}

// Tombstones take effect only from a closed segment, and they are too small to fill one. The leader
// therefore closes the active segment when no closed one waits for a pass.
void LogCleaner::ReviewGarbage() {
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
void LogCleaner::ArmCompactionSoon() {
  if (compaction_timer_.armed() && compaction_wait_ == kShortestCompactionWait) return;
  compaction_wait_ = 0;
  ArmCompaction();
}

// The timer runs only while closed segments wait. It backs off until another segment is closed.
void LogCleaner::ArmCompaction() {
  compaction_timer_.Cancel();
  if (replica_.stopped() || compacting_) return;
  compaction_wait_ =
      std::clamp(2 * compaction_wait_, kShortestCompactionWait, kLongestCompactionWait);
  compaction_timer_.Arm(compaction_wait_, [this] { ReviewCompaction(); });
}

std::optional<WallTime> LogCleaner::CompactionDeadline() const {
  if (policy_.max_compaction_lag_ms == kUnbounded) return std::nullopt;
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  for (size_t i = 0; i + 1 < segments.size(); ++i)
    if (segments[i + 1].first_index > replica_.log().compacted_through() + 1)
      return segments[i].begin_time + policy_.max_compaction_lag_ms;
  return std::nullopt;
}

void LogCleaner::ArmCompactionDeadline() {
  const std::optional<WallTime> deadline = CompactionDeadline();
  if (!deadline) return;
  const int64_t wait_ms = std::clamp<int64_t>(*deadline - clock_watch_.BestWall(), kLeastReviewMs,
                                              kLongestCompactionWait / kMillisecond);
  compaction_wait_ = 0;
  compaction_timer_.Cancel();
  compaction_timer_.Arm(wait_ms * kMillisecond, [this] { ReviewCompaction(); });
}

CompactionBacklog LogCleaner::compaction_backlog() const {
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

void LogCleaner::PauseCompaction(bool paused) {
  paused_ = paused;
  if (!paused && std::exchange(pass_postponed_, false)) ReviewCompaction();
}

// docs/internals/design-notes.md explains the choice of times.
void LogCleaner::SetCompactionTimes(storage::CompactionOptions* options) const {
  const WallTime newest = replica_.log().ends().front().append_time;
  const WallTime now = std::min(newest, clock_watch_.BestWall());
  options->now = std::min(now, clock_watch_.TimeForLimit(policy_.delete_retention_ms));
  // Tombstones that are marked in this pass get their full time from `now` on.
  options->delete_retention_ms =
      std::min(policy_.delete_retention_ms, kLatestClockReading.value()) + (now - options->now);
  // A deadline must also hold in a log that gets no more writes.
  WallTime aged_to = clock_watch_.TimeForLimit(policy_.min_compaction_lag_ms);
  if (!CompactionDeadline()) aged_to = std::min(aged_to, newest);
  options->newest =
      policy_.min_compaction_lag_ms == 0 ? newest : aged_to - policy_.min_compaction_lag_ms;
}

void LogCleaner::ReviewCompaction() {
  pass_postponed_ = paused_;
  if (replica_.stopped() || compacting_ || paused_ || !policy_.compacts ||
      !replica_.log().suspicion().ok())
    return;
  const CompactionBacklog backlog = compaction_backlog();
  const bool asked = backlog.waiting > 0 && replica_.log().compacted_through() < asked_through_;
  const bool again = tombstones_wait_ && backlog.waiting == 0 && IsMostlyGarbage();
  if (!asked && !again && !IsDue(backlog)) return ArmCompactionDeadline();
  // Followers report their applied index once, and that message may have been lost.
  if (replica_.serving()) replica_.raft().Give(raft::HeartbeatNow{});
  StateKeeper& state = replica_.state();
  state.Wake();
  storage::CompactionOptions options;
  options.through =
      std::min({replica_.core().compaction_floor(), dispensable_index(), state.folded()});
  // Tombstones expire by time, so compaction pauses while the clock is not trusted.
  if ((options.through <= replica_.log().compacted_through() && !again) ||
      !clock_watch_.Check().empty() || !state.current())
    return ArmCompaction();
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
  options.bytes_per_second = kCompactionBytesPerSecond;
  if (metrics_ != nullptr) options.bytes_read = metrics_->compaction_bytes_read;
  compacting_ = true;
  replica_.log().Compact(
      options,
      replica_.Guard([this, through = options.through,
                      before = replica_.log().Edition(options.through)](const auto& report) {
        FinishCompaction(report, replica_.log().Edition(through) != before);
      }));
}

void LogCleaner::FinishCompaction(const absl::StatusOr<storage::CompactionReport>& report,
                                  bool rewrote) {
  compacting_ = false;
  if (replica_.stopped()) return;
  if (metrics_ != nullptr) {
    (report.ok() ? metrics_->compactions : metrics_->compactions_failed).Add();
    if (report.ok()) metrics_->records_compacted.Add(report->records_removed);
  }
  // The pass may have changed a snapshot that was offered to a follower; offer a new one.
  for (const auto& [follower, progress] : replica_.core().followers())
    if (rewrote && progress.state == raft::ProgressState::kInstall)
      replica_.raft().Give(raft::InstallFailed{follower});
  if (report.ok() && report->more) compaction_wait_ = 0;
  if (!report.ok() || report->through < closed_reported_) ArmCompaction();
}

}  // namespace varve::server
