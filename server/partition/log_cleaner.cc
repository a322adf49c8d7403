#include "server/partition/log_cleaner.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/defect.h"
#include "server/cluster/clock_watch.h"
#include "server/partition/log/appender.h"

namespace varve::server {
namespace {

constexpr int64_t kUnbounded = -1;
constexpr int64_t kPausedReviewMs = 60'000;
constexpr int64_t kLongestReviewMs = int64_t{365} * 24 * 3600 * 1000;
constexpr int64_t kMostFutureMs = 60'000;
constexpr int64_t kShortestTieredSegmentMs = 1'000;
// Keeps a refused trim or roll from being proposed again at once.
constexpr int64_t kLeastReviewMs = 10;

constexpr EventKind kRetentionDeleted{"retention_deleted", EventLevel::kInfo,
                                      "retention deleted records"};

// Retention, compaction and eviction act only on closed segments, so their time limits end a
// segment too.
int64_t LongestSegmentMs(const LogPolicy& policy) {
  int64_t longest = policy.segment_ms;
  const int64_t local_ms = policy.tier.copies && policy.tier.local_retention_ms != kUnbounded
                               ? std::max(policy.tier.local_retention_ms, kShortestTieredSegmentMs)
                               : kUnbounded;
  for (const int64_t limit : {policy.retention_ms, policy.max_compaction_lag_ms, local_ms})
    if (limit != kUnbounded && (longest == kUnbounded || limit < longest)) longest = limit;
  return longest;
}

}  // namespace

LogCleaner::LogCleaner(const LocalReplica& replica, Appender& appender, ClockWatch& clock_watch,
                       PartitionMetrics* metrics, const LogPolicy& policy)
    : replica_(replica),
      appender_(appender),
      clock_watch_(clock_watch),
      policy_(policy),
      review_timer_(replica.shard(), replica.clock()),
      compactor_(replica, appender, clock_watch, metrics, policy_),
      trim_eraser_(replica, appender, policy_,
                   [this] { return compactor_.paused() || compactor_.compacting(); }) {
  appender_.SetSegmentBytes(policy_.segment_bytes);
  appender_.SetFirstClientOffset(policy_.gaps.end());
}

void LogCleaner::SetPolicy(const LogPolicy& policy) {
  policy_.tier.settings_index = policy.tier.settings_index;  // This alone needs no review.
  if (policy_ == policy) return;
  policy_ = policy;
  appender_.SetSegmentBytes(policy_.segment_bytes);
  appender_.SetFirstClientOffset(policy_.gaps.end());
  compactor_.OnPolicyChanged();
  ReviewRetention();
}

void LogCleaner::Stop() {
  review_timer_.Cancel();
  compactor_.Stop();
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
  if (std::holds_alternative<raft::ProposalCommitted>(result.result))
    replica_.events().Emit(*retention_event_);
  retention_event_.reset();
  ArmReview();
}

void LogCleaner::OnCommitted(Index index) {
  ApplyTrims(index);
  if (!review_timer_.armed()) ArmReview();
}

void LogCleaner::ReplyTrim(TrimDone done, absl::StatusOr<Offset> outcome) {
  PostReply(replica_.shard(), std::move(done), std::move(outcome));
}

void LogCleaner::FinishTrim(TrimDone done, const raft::ProposalResult& result) {
  if (std::holds_alternative<raft::ProposalCommitted>(result.result)) {
    ReviewRetention();
    return ReplyTrim(std::move(done), replica_.log_start());
  }
  if (const auto* refused = std::get_if<raft::ProposalRefused>(&result.result))
    return ReplyTrim(std::move(done), MakeError(refused->reason, "the partition refused the trim: ",
                                                InfoOf(refused->reason).advice));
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
  trim_eraser_.NoteLogStart();
  if (!replica_.serving()) return;
  ages_count_ = clock_watch_.Check().empty() && !clock_watch_.PausesForRestore(policy_.restored);
  const WallTime aged_to =
      ages_count_ ? clock_watch_.TimeForLimit(LongestSegmentMs(policy_)) : WallTime{};
  const bool rolls = appender_.segment_under_way();
  if (!rolls && RollIsDue(aged_to))
    return appender_.WantSegment();  // The new segment triggers another check.
  // A roll would put a doubtful time into an idle log, so it waits for the next record.
  if (!rolls && RollIsDue(clock_watch_.stamp_clock().Wall())) appender_.NoteSegmentOverdue();
  const bool stale = replica_.archived() != nullptr && !replica_.state().current();
  if (!retention_trim_ && !rolls && !stale) {
    const Offset from = RetainedFrom(clock_watch_.TimeForLimit(policy_.retention_ms));
    if (from > replica_.log_start()) ProposeRetentionTrim(from);
  }
  ArmReview();
}

void LogCleaner::ProposeRetentionTrim(Offset log_start) {
  const bool by_size = RetainedFrom(WallTime{}) >= log_start;  // At time 0, nothing is old.
  retention_event_ =
      std::make_unique<Event>(kRetentionDeleted, by_size ? "the partition exceeds retention.bytes"
                                                         : "they are older than retention.ms");
  retention_event_->Partition(replica_.group())
      .Detail("first_offset", replica_.log_start())
      .Detail("last_offset", log_start - 1)
      .Detail("limit", by_size ? policy_.retention_bytes : policy_.retention_ms);
  retention_trim_ = ProposeTrim(log_start);
}

// An active segment without records never rolls because of its age.
bool LogCleaner::RollIsDue(WallTime now) const {
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  if (segments.empty()) return false;
  const storage::SegmentSpan& active = segments.back();
  if (replica_.log().end().next_offset <= active.base_offset) return false;
  if (replica_.log().end().next_offset <= replica_.log().start().offset)
    return true;  // Lets the file be deleted.
  const int64_t longest = LongestSegmentMs(policy_);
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

Offset LogCleaner::StartOfLastBytes(uint64_t bytes) const {
  const std::vector<storage::SegmentSpan> segments = SegmentsOfBothTiers();
  Offset end = replica_.log().end().next_offset;
  for (auto segment = segments.rbegin(); segment != segments.rend(); ++segment) {
    if (segment->bytes > bytes) {
      const double share = static_cast<double>(bytes) / static_cast<double>(segment->bytes);
      return end - static_cast<int64_t>(share * static_cast<double>(end - segment->base_offset));
    }
    bytes -= segment->bytes;
    end = segment->base_offset;
  }
  return end;
}

// Returns the base offset of the first segment that must stay. On a full disk the limits also apply
// within that segment, because no further record would ever end it.
Offset LogCleaner::RetainedFrom(WallTime now) {
  const std::vector<storage::SegmentSpan> segments = SegmentsOfBothTiers();
  const Offset start = replica_.log_start();
  uint64_t bytes = 0;
  for (const storage::SegmentSpan& segment : segments) bytes += segment.bytes;
  Offset from = start;
  // Moves `from` past the spans that may go, and returns the position of the first that stays.
  const auto expire = [&](const std::vector<storage::SegmentSpan>& spans) {
    size_t i = 0;
    for (; i + 1 < spans.size(); ++i) {
      const bool gone = spans[i + 1].base_offset <= start;
      const bool old = ages_count_ && policy_.retention_ms != kUnbounded &&
                       now - spans[i].max_append_time >= policy_.retention_ms;
      const bool surplus = policy_.retention_bytes != kUnbounded &&
                           bytes - spans[i].bytes >= static_cast<uint64_t>(policy_.retention_bytes);
      if (!gone && !old && !surplus) break;
      if (spans[i + 1].first_index > replica_.commit_index()) break;
      bytes -= spans[i].bytes;
      from = std::max(from, spans[i + 1].base_offset);
    }
    return i;
  };
  const size_t kept = expire(segments);
  if (kept < segments.size() && replica_.archived() == nullptr && trim_eraser_.SpaceIsUrgent())
    expire(replica_.log().PartsOfSegment(segments[kept].first_index,
                                         replica_.Guard([this] { ReviewRetention(); })));
  return from;
}

// Only age needs a timer. Size limits are checked whenever a segment begins.
std::optional<WallTime> LogCleaner::NextReview() const {
  std::optional<WallTime> next;
  const auto at = [&](WallTime time) { next = next ? std::min(*next, time) : time; };
  const int64_t longest = LongestSegmentMs(policy_);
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
  const int64_t limit_ms = std::max(policy_.retention_ms, LongestSegmentMs(policy_));
  if (ages_count_ && *next <= now && clock_watch_.TimeForLimit(limit_ms) < *next)
    least_ms = std::clamp(limit_ms / 10, 10 * kLeastReviewMs, kPausedReviewMs);
  const int64_t wait_ms = std::clamp(*next - now, least_ms, kLongestReviewMs);
  review_timer_.Arm(wait_ms * kMillisecond, [this] { ReviewRetention(); });
}

// A held step is not reported, because it counts by itself within the hour.
void LogCleaner::AddOverdueConditions(WallTime now, std::vector<Condition>* out) const {
  const int64_t unproven_ms = clock_watch_.UnprovenMs(now - policy_.retention_ms);
  const bool restored = clock_watch_.PausesForRestore(policy_.restored);
  if (unproven_ms <= ClockWatch::kMostOffMs && !restored) return;
  const std::vector<storage::SegmentSpan> segments = SegmentsOfBothTiers();
  const auto kept_from = [&](WallTime time) {
    const auto kept = std::ranges::find_if(segments, [&](const storage::SegmentSpan& segment) {
      return time - segment.max_append_time < policy_.retention_ms;
    });
    return std::max(kept == segments.end() ? replica_.log().end().next_offset : kept->base_offset,
                    replica_.log_start());
  };
  const auto add = [&](ConditionCode code, const std::string& why) {
    out->push_back({code, 0,
                    StrCat("the records before offset ", kept_from(now), " are overdue, ", why),
                    NodeId{}, replica_.group()});
  };
  if (restored && kept_from(now) > replica_.log_start())
    add(ConditionCode::kDeletionPaused,
        StrCat("but the topic was restored, so they stay until ",
               FormatClockReading(clock_watch_.EndOfPause(policy_.restored))));
  if (kept_from(now) > kept_from(now - unproven_ms))
    add(ConditionCode::kDeletionOverdue,
        StrCat("because ", unproven_ms / 3'600'000, " h do not count as their age"));
}

// Append times never decrease within a log. Those of internal logs are not shown to clients.
void LogCleaner::AddConditions(std::vector<Condition>* out) const {
  if (!replica_.serving() || replica_.group() < kFirstTopicGroup) return;
  const WallTime now = clock_watch_.BestWall();
  if (policy_.retention_ms != kUnbounded) AddOverdueConditions(now, out);
  const WallTime newest = replica_.log().end().append_time;
  if (newest - now <= kMostFutureMs) return;
  out->push_back({ConditionCode::kFutureAppendTimes, 0,
                  StrCat("new records are dated ", FormatClockReading(newest),
                         " until the clock reaches that time"),
                  NodeId{}, replica_.group()});
}

}  // namespace varve::server
