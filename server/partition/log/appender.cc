#include "server/partition/log/appender.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/log/append_time_stamp.h"
#include "common/log/meta_entry.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_thin.h"
#include "server/api/defect.h"
#include "server/partition/log/client_errors.h"
#include "server/partition/producers/state_rebuilder.h"

namespace varve::server {
namespace {

// How long a refusal waits for the name of a leader: a hand-over takes some milliseconds.
constexpr Nanos kLongestNameless = 200 * kMillisecond;
// How long the state waits when descriptors or memory ran out while it was read.
constexpr Nanos kStateRetryPause = 500 * kMillisecond;
// So many empty batches are proposed together. They cover the default gap of one restore.
constexpr size_t kMostGapBatches = 512;

}  // namespace

Appender::Appender(AppenderParts parts)
    : parts_(std::move(parts)),
      state_(
          parts_.group, parts_.log, [this] { OnStateChanged(); },
          [this](Task retry) {
            parts_.shard.RunAt(parts_.clock.Now() + kStateRetryPause,
                               lifetime_.Guard(std::move(retry)));
          }),
      ledger_(state_.items()),
      gate_({parts_.group, parts_.shard, parts_.enlister, [this] { return KnownState(); }}) {}

void Appender::Stop() {
  stopped_ = true;
  expiry_timer_.Cancel();
  roll_.GiveUp();
  const absl::Status unknown = MakeError(
      Reason::OUTCOME_UNKNOWN, "the broker stopped before the batch was known to be committed");
  for (auto& [id, append] : std::exchange(proposed_, {})) {
    Reply(std::move(append.done), unknown);
    for (AppendDone& done : append.repeated) Reply(std::move(done), unknown);
  }
  const absl::Status stopping = BrokerStopping();
  gate_.Clear(stopping);
  for (AppendDone& done : conflicts_.Reset()) Reply(std::move(done), stopping);
  for (Waiting& next : std::exchange(waiting_, {})) Reply(std::move(next.done), stopping);
  name_timer_.Cancel();
  for (AppendDone& done : std::exchange(nameless_, {})) Reply(std::move(done), stopping);
  for (auto& [producer, done] : std::exchange(questions_, {})) done(stopping);
}

void Appender::Append(FrameBuffer batch, uint32_t records, AppendDone done,
                      std::optional<Term> expected_term, AppendOptions options) {
  const auto view = RecordBatchView::Parse(batch.payload_view());
  VARVE_CHECK(view.ok(), "a batch that was not validated");
  const ProducedBatch produced = ProducedBatchOf(*view);
  if (Planted(Defect::kTermOfDecisionIgnored)) expected_term.reset();
  waiting_.push_back({std::move(batch), records, std::move(done), expected_term, produced,
                      std::move(options), dirty_wait_.total()});
  Admit();
}

// Proposes what waits, in order, as far as there is room and producers allow.
void Appender::Admit() {
  for (;;) {
    if (!waiting_.empty() && raft_->core().leadership_confirmed())
      roll_.WantIfFull(kEntryHeaderBytes + waiting_.front().batch.payload_bytes());
    if (!BeginWantedSegment() || waiting_.empty() || IsHeld()) return;
    if (NeedsGap(waiting_.front())) {
      if (!QueueGap()) return;
      continue;
    }
    Waiting& next = waiting_.front();
    Admission admission = Admission::kAppend;
    if (Planted(Defect::kRetryConflicts) && next.options.condition)
      admission = AdmitConditional(&next);
    // The producer comes first, because a retry must not conflict with its own first attempt.
    if (admission == Admission::kAppend && next.produced.idempotent())
      admission = AdmitProducer(&next);
    if (admission == Admission::kAppend && next.options.condition)
      admission = AdmitConditional(&next);
    if (admission == Admission::kWait) return;
    if (admission == Admission::kAppend) {
      if (!dirty_wait_.TryReserve(kEntryHeaderBytes + next.batch.payload_bytes())) return;
      Propose(std::move(next));
    }
    waiting_.pop_front();
  }
}

// A consumer may come before the first producer, so a pending gap does not wait for a batch.
void Appender::OnLeadershipConfirmed() {
  if (raft_->core().end().next_offset < first_client_offset_) QueueGap();
  Admit();
  gate_.Review();
}

// The log's end decides, so a new leader completes a gap that its predecessor has begun.
bool Appender::NeedsGap(const Waiting& next) const {
  return !next.options.mirror_offset && raft_->core().end().next_offset < first_client_offset_;
}

// Each batch names its offset, so the last one is appended only if the whole range is.
bool Appender::QueueGap() {
  const Term term = raft_->core().term();
  if (std::exchange(gap_term_, term) == term) return false;
  std::vector<Waiting> gap;
  Offset at = raft_->core().end().next_offset;
  while (at < first_client_offset_ && gap.size() < kMostGapBatches) {
    const int64_t width = std::min<int64_t>(first_client_offset_ - at, INT32_MAX);
    FrameBuffer batch = FrameBuffer::Copy(EmptyRecordBatch(static_cast<int32_t>(width - 1)));
    const ProducedBatch produced = ProducedBatchOf(*RecordBatchView::Parse(batch.payload_view()));
    AppendOptions options;
    options.mirror_offset = at;
    gap.push_back({std::move(batch), static_cast<uint32_t>(width),
                   [](const absl::StatusOr<AppendOutcome>&) {}, term, produced, options});
    at = at + width;
  }
  gap.back().done = lifetime_.Guard([this, term](const absl::StatusOr<AppendOutcome>& outcome) {
    OnGapDecided(term, outcome.status());
  });
  for (auto last = gap.rbegin(); last != gap.rend(); ++last) waiting_.push_front(std::move(*last));
  return true;
}

// The batch that has waited for the gap shares its failure, so a lasting refusal causes no loop.
void Appender::OnGapDecided(Term term, const absl::Status& status) {
  if (stopped_ || gap_term_ != term) return;
  gap_term_.reset();
  if (!status.ok() && term == raft_->core().term() && !waiting_.empty() &&
      NeedsGap(waiting_.front())) {
    Reply(std::move(waiting_.front().done), status);
    waiting_.pop_front();
  }
  Admit();
}

bool Appender::IsHeld() {
  if (parts_.hold == nullptr || !parts_.hold->held()) return false;
  if (std::exchange(awaits_release_, true)) return true;
  parts_.hold->AwaitEnd(parts_.shard, lifetime_.Guard([this] {
    awaits_release_ = false;
    Admit();
  }));
  return true;
}

Appender::Admission Appender::AdmitConditional(Waiting* next) {
  if (!raft_->core().leadership_confirmed() || unplaced_) return Admission::kWait;
  if (absl::Status diverged = parts_.check_history(*next->options.condition); !diverged.ok()) {
    RefuseIfLeading(std::move(next->done), std::move(diverged));
    return Admission::kAnswered;
  }
  return conflicts_.Admit(raft_->core(), next->options, next->done) ? Admission::kAppend
                                                                    : Admission::kAnswered;
}

void Appender::NoteWritten(raft::ProposalId id, Index index) {
  const auto append = proposed_.find(id);
  if (append == proposed_.end() || append->second.times == nullptr) return;
  append->second.times->written = parts_.clock.Now();
  not_durable_.emplace_back(index, append->second.times);
  NoteDurable();
}

void Appender::NoteDurable() {
  if (not_durable_.empty()) return;
  const Index durable = raft_->core().durable_index();
  auto next = not_durable_.begin();
  if (next->first > durable) return;
  const MonoTime now = parts_.clock.Now();
  for (; next != not_durable_.end() && next->first <= durable; ++next) next->second->durable = now;
  not_durable_.erase(not_durable_.begin(), next);
}

void Appender::OnCommitted(Index index) {
  NoteDurable();
  state_.Advance(index);
  conflicts_.OnCommitted(raft_->core().high_watermark());
}

void Appender::Propose(Waiting next) {
  const size_t frame_bytes = kEntryHeaderBytes + next.batch.payload_bytes();
  // As late as can be: a record that repeats an older time would be deleted early.
  if (absl::Status off = parts_.clock_watch.AdmitData();
      !off.ok() && parts_.group >= kFirstTopicGroup) {
    parts_.directory.ReturnDirty(frame_bytes);
    return Reply(std::move(next.done), std::move(off));
  }
  roll_.NoteBatchProposed(frame_bytes);
  // What was decided about a producer holds in this term alone.
  if (next.produced.idempotent()) next.expected_term = raft_->core().term();
  std::optional<Offset> offset = next.options.mirror_offset;
  std::optional<Term> conditional_in;
  if (next.options.condition) {
    next.expected_term = conditional_in = raft_->core().term();
    if (!Planted(Defect::kConditionIgnoresInFlight)) offset = raft_->core().end().next_offset;
  }
  if (next.options.log_append_time)
    RequestAppendTimeStamp({next.batch.payload(), next.batch.payload_bytes()});
  const raft::ProposalId id = raft_->Propose(std::move(next.batch), EntryKind::kData, next.records,
                                             next.expected_term, offset);
  unplaced_ = id;
  if (!next.options.key_hashes.empty())
    conflicts_.OnKeysProposed(id, std::move(next.options.key_hashes));
  if (next.produced.idempotent()) ledger_.Proposed(id, next.produced);
  const MonoTime now = parts_.clock.Now();
  if (AppendTimes* const times = next.options.times.get()) {
    times->proposed = now;
    times->dirty_wait = dirty_wait_.total() - next.earlier_dirty_wait;
  }
  proposed_.emplace(id, Proposed{frame_bytes,
                                 now,
                                 std::move(next.done),
                                 {},
                                 std::move(next.options.times),
                                 conditional_in});
}

// --- Segments

raft::ProposalId Appender::ProposeStateChange(const MetaBody& body) {
  const raft::ProposalId id = raft_->Propose(FrameBuffer::Copy(EncodeMeta(body)), EntryKind::kMeta,
                                             0, raft_->core().term());
  state_changes_.insert(id);
  return id;
}

void Appender::WantSegment() {
  roll_.Want();
  Admit();
}

// False while proposals are on their way into the log: others behind them would keep the state
// before the segment start from ever being known. While the state is read, the segment goes on,
// unless it is overdue.
bool Appender::BeginWantedSegment() {
  if (!roll_.wanted()) return true;
  if (!raft_->core().leadership_confirmed()) {
    roll_.GiveUp();
    return true;
  }
  if (!state_.current()) {
    state_.Wake();
    return !roll_.overdue() || !state_.failure().ok();
  }
  // Only what is folded is known of transactions.
  if (ledger_.unsettled() > 0 || ledger_.has_transactional() || expiry_ || changes_state())
    return false;
  // A replica that has seen the lost entries must not take its better state for wrong.
  roll_.Propose(*raft_, SkippedEntries(state_.items()) ? StateDigest{} : ledger_.DigestAhead());
  return true;
}

void Appender::OnSegmentDecided(const raft::ProposalResult& result) {
  const bool refused = std::holds_alternative<raft::ProposalRefused>(result.result);
  if (std::holds_alternative<raft::ProposalCommitted>(result.result)) ExpireIdle();
  parts_.segment_decided(refused);
}

// --- What becomes of proposals

void Appender::OnRoleChange(const raft::RoleChange& change) {
  ledger_.Clear();
  expiry_.reset();
  state_changes_.clear();
  for (AppendDone& done : conflicts_.Reset())
    Refuse(std::move(done), parts_.view.NotLeader(parts_.group));
  if (!change.leader.empty()) NameLeader();
  roll_.OnRoleChange(change.role);
  if (change.role == raft::Role::kLeader) {
    not_durable_.clear();  // The entries of an earlier term may have been truncated.
    return;
  }
  gate_.Clear(parts_.view.NotLeader(parts_.group));
  for (Waiting& next : std::exchange(waiting_, {}))
    Refuse(std::move(next.done), parts_.view.NotLeader(parts_.group));
  AnswerQuestions();
}

void Appender::OnProposal(const raft::ProposalResult& result) {
  if (unplaced_ == result.id) unplaced_.reset();
  conflicts_.OnProposal(result);
  if (const auto* accepted = std::get_if<raft::ProposalAccepted>(&result.result)) {
    ledger_.Accepted(result.id, accepted->index, accepted->base_offset, accepted->append_time);
    NoteWritten(result.id, accepted->index);
    return Admit();
  }
  const bool refused = std::holds_alternative<raft::ProposalRefused>(result.result);
  if (refused) {
    ledger_.Refused(result.id);
    roll_.OnRefused(result.id);
  } else if (std::holds_alternative<raft::ProposalCommitted>(result.result)) {
    ledger_.Committed(result.id);
  }
  state_changes_.erase(result.id);
  if (expiry_ == result.id) {
    expiry_.reset();
  } else if (roll_.OnDecided(result.id)) {
    OnSegmentDecided(result);
  } else if (auto append = proposed_.extract(result.id); !append.empty()) {
    Answer(std::move(append.mapped()), result);
  }  // else a segment start that another one followed
  AnswerQuestions();
  if (!waiting_.empty() || roll_.wanted()) Admit();
}

void Appender::Answer(Proposed append, const raft::ProposalResult& result) {
  if (const auto* committed = std::get_if<raft::ProposalCommitted>(&result.result)) {
    if (parts_.metrics != nullptr)
      parts_.metrics->commit_latency.Observe(parts_.clock.Now() - append.begun);
    // A position must name a term of the log, which a later term may never become.
    AppendOutcome outcome{committed->base_offset, committed->append_time,
                          append.conditional_in.value_or(raft_->core().term())};
    Reply(std::move(append.done), outcome);
    outcome.duplicate = true;
    for (AppendDone& done : append.repeated) Reply(std::move(done), outcome);
    return;
  }
  // It never reached the log.
  if (std::holds_alternative<raft::ProposalRefused>(result.result) &&
      !Planted(Defect::kRoomNotReturned))
    parts_.directory.ReturnDirty(append.dirty_bytes);
  const absl::Status why = WhyNotAppended(result);
  Refuse(std::move(append.done), why);
  for (AppendDone& done : append.repeated) Refuse(std::move(done), why);
}

absl::Status Appender::WhyNotAppended(const raft::ProposalResult& result) const {
  if (const auto* refused = std::get_if<raft::ProposalRefused>(&result.result)) {
    if (refused->reason == Reason::NOT_LEADER) return parts_.view.NotLeader(parts_.group);
    return MakeError(refused->reason,
                     "the partition refused the batch: ", InfoOf(refused->reason).advice);
  }
  if (std::holds_alternative<raft::ProposalLost>(result.result) ||
      Planted(Defect::kUnknownTakenForLost))
    return MakeError(Reason::PROPOSAL_LOST, "another leader took over");
  const absl::Status health = parts_.directory.health();
  return MakeError(Reason::OUTCOME_UNKNOWN, "the batch may or may not be in the log: ",
                   health.ok() ? "the replica stopped leading"
                               : MessageOf(WithoutDirectories(health, parts_.directory.path())));
}

// Whoever is told that nobody leads comes back after a pause that is longer than a hand-over.
void Appender::Refuse(AppendDone done, absl::Status why) {
  if (ReasonOf(why) != Reason::LEADER_UNKNOWN) return Reply(std::move(done), std::move(why));
  const raft::Core& core = raft_->core();
  if (core.role() == raft::Role::kFollower && !core.leader().empty())
    return Reply(std::move(done), parts_.view.NotLeader(parts_.group));
  nameless_.push_back(std::move(done));
  if (!name_timer_.armed()) name_timer_.Arm(kLongestNameless, [this] { NameLeader(); });
}

void Appender::RefuseIfLeading(AppendDone done, absl::Status why) {
  parts_.confirm_leading(
      [why = std::move(why), done = std::move(done)](const absl::Status& leads) mutable {
        if (ReasonOf(leads) != Reason::OFFSET_NOT_AVAILABLE) return done(leads.ok() ? why : leads);
        done(MakeErrorText(Reason::LEADER_UNKNOWN, MessageOf(leads)));  // The other is for readers.
      });
}

void Appender::NameLeader() {
  name_timer_.Cancel();
  for (AppendDone& done : std::exchange(nameless_, {}))
    Reply(std::move(done), parts_.view.NotLeader(parts_.group));
}

void Appender::Reply(AppendDone done, absl::StatusOr<AppendOutcome> outcome) {
  PostReply(parts_.shard, std::move(done), std::move(outcome));
}

}  // namespace varve::server
