// Appender: batches of idempotent producers and of transactions, and how the log forgets producers.
#include <algorithm>
#include <cstdlib>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/log/meta_entry.h"
#include "server/api/defect.h"
#include "server/partition/log/appender.h"
#include "server/partition/log/client_errors.h"

namespace varve::server {

// A confirmed leader has committed all that others appended before, and the state has it folded.
Appender::Admission Appender::AdmitProducer(Waiting* next) {
  if (!state_.failure().ok()) {
    Reply(
        std::move(next->done),
        MakeError(Reason::LEADER_UNKNOWN, "another replica has to lead group ", parts_.group, ": ",
                  MessageOf(WithoutDirectories(state_.failure(), parts_.directory.path()))));
    return Admission::kAnswered;
  }
  if (!raft_->core().leadership_confirmed()) return Admission::kWait;
  if (!state_.current()) {
    state_.Wake();
    return Admission::kWait;
  }
  const std::optional<WallTime> lost_until = LostUntil(*next);
  if (!lost_until) return Admission::kWait;
  ProducerLedger::Verdict verdict =
      ledger_.Judge(next->produced, next->options.any_first_sequence, next->options.restored,
                    *lost_until, next->options.sequence_may_skip);
  if (std::holds_alternative<ProducerLedger::Append>(verdict) && !next->produced.is_marker() &&
      ledger_.IsNew(next->produced.producer)) {
    if (absl::Status admitted = AdmitNewProducer(); !admitted.ok()) verdict = std::move(admitted);
  }
  return Act(verdict, next);
}

std::optional<WallTime> Appender::LostUntil(const Waiting& next) {
  const std::optional<WallTime> horizon = loss_horizon_.Find(state_.items());
  if (!horizon || *horizon == WallTime{}) return horizon;
  const auto batch = RecordBatchView::Parse(next.batch.payload_view());
  const bool newer =
      batch.ok() && !next.options.dated_by_broker && batch->max_timestamp() > *horizon;
  // Append times stay in the future after a fast clock, which must not prolong the refusals.
  const bool recent =
      std::abs(parts_.clock_watch.BestWall() - *horizon) < LossHorizon::kRetryWindowMs;
  return recent && !newer ? *horizon : WallTime{};
}

absl::Status Appender::AdmitNewProducer() {
  absl::Status status = producer_budget_.AdmitNew();
  if (status.ok()) return status;
  if (const std::string doubt = parts_.clock_watch.Check(); !doubt.empty())
    status = MakeError(Reason::OVERLOADED, MessageOf(status), ", and can expire none, because ",
                       doubt, "; if the clock is right: varve broker confirm-clock");
  reached_limit_.Note(status);
  return status;
}

Appender::Admission Appender::Act(const ProducerLedger::Verdict& verdict, Waiting* next) {
  if (std::holds_alternative<ProducerLedger::Append>(verdict)) return Admission::kAppend;
  if (std::holds_alternative<ProducerLedger::NotYet>(verdict)) return Admission::kWait;
  if (const auto* appended = std::get_if<ProducerLedger::Appended>(&verdict)) {
    const Offset from =
        Planted(Defect::kOffsetsFromLogStart) ? parts_.log.start().offset : Offset{};
    Reply(std::move(next->done),
          AppendOutcome{appended->base_offset - from.value(), appended->append_time,
                        raft_->core().term(), /*duplicate=*/true});
  } else if (const auto* under_way = std::get_if<ProducerLedger::UnderWay>(&verdict)) {
    const auto original = proposed_.find(under_way->original);
    if (original == proposed_.end()) return Admission::kWait;  // leadership is about to end
    original->second.repeated.push_back(std::move(next->done));
  } else if (const auto& why = std::get<absl::Status>(verdict); InfoOf(ReasonOf(why)).retryable) {
    Reply(std::move(next->done), why);
  } else {
    // A leader that was replaced, and does not know it yet, lacks the producer's latest batches.
    RefuseIfLeading(std::move(next->done), why);
  }
  return Admission::kAnswered;
}

// --- Transactions

// What a leader that has committed in its term has folded; it is woken for that.
const StateItems* Appender::KnownState() {
  if (!raft_->core().leadership_confirmed()) return nullptr;
  state_.Wake();
  return state_.current() ? &state_.items() : nullptr;
}

void Appender::AppendTransactional(std::string transactional_id, FrameBuffer batch,
                                   uint32_t records, AppendDone done, AppendOptions options) {
  const auto view = RecordBatchView::Parse(batch.payload_view());
  VARVE_CHECK(view.ok() && view->is_transactional(), "a batch that was not validated");
  const ProducerPair pair = ProducedBatchOf(*view).pair();
  auto append = [this, id = transactional_id, pair, batch = std::move(batch), records, options,
                 done = std::move(done)](const absl::Status& verdict) mutable {
    if (!verdict.ok()) return Refuse(std::move(done), verdict);
    if (const auto stranded = FindStranded(pair)) ResolveStranded(id, *stranded);
    Append(std::move(batch), records, std::move(done), std::nullopt, options);
  };
  gate_.Enter(std::move(transactional_id), pair, std::move(append), options.verify_only);
}

// The coordinator begins a transaction only when the previous one has all its markers. An earlier
// one that is open here nevertheless will get none: its marker was lost with a part of the log.
std::optional<ProducerPair> Appender::FindStranded(const ProducerPair& later) const {
  const std::optional<int16_t> open = ledger_.OpenEpoch(later.producer);
  if (!open || *open >= later.epoch) return std::nullopt;
  return ProducerPair{later.producer, *open};
}

// The coordinator's refusal to enlist the old transaction says how it ended. One that the
// coordinator does not remember is aborted. Meanwhile the producer's batches get
// CONCURRENT_TRANSACTIONS.
void Appender::ResolveStranded(const std::string& transactional_id, const ProducerPair& stranded) {
  auto on_answer = [this, stranded](const absl::StatusOr<uint64_t>& answer) {
    if (!raft_->core().leadership_confirmed()) return;
    const Reason reason = ReasonOf(answer.status());
    const bool committed = reason == Reason::TRANSACTION_COMMITTED;
    if (!committed && reason != Reason::TRANSACTION_ABORTED && reason != Reason::PRODUCER_FENCED)
      return;
    Mark({stranded, committed ? TransactionOutcome::kCommitted : TransactionOutcome::kAborted},
         [](const absl::StatusOr<AppendOutcome>&) {});
  };
  parts_.enlister->Enlist(transactional_id, stranded, parts_.group, /*verify_only=*/true,
                          lifetime_.GuardOn(parts_.shard, on_answer));
}

void Appender::Mark(const TransactionMarker& marker, AppendDone done) {
  // A marker closes whichever transaction its producer has open. The outcome of a later transaction
  // must not decide a stranded one: the ledger refuses the marker until that one is aborted.
  if (const auto stranded = KnownState() != nullptr ? FindStranded(marker.pair) : std::nullopt)
    Mark({*stranded, TransactionOutcome::kAborted}, [](const absl::StatusOr<AppendOutcome>&) {});
  gate_.BeginMarker(marker.pair);
  Append(
      FrameBuffer::Copy(EncodeMarker(marker, parts_.clock.Wall())), 1,
      [this, alive = lifetime_.token(), pair = marker.pair,
       done = std::move(done)](absl::StatusOr<AppendOutcome> outcome) mutable {
        if (!alive.expired()) gate_.EndMarker(pair);
        done(std::move(outcome));
      },
      std::nullopt);
}

void Appender::DescribeProducer(int64_t producer, ProducerDone done) {
  questions_.emplace(producer, std::move(done));
  parts_.shard.Post(lifetime_.Guard([this] { AnswerQuestions(); }));
}

// As far as the answers are known.
void Appender::AnswerQuestions() {
  if (questions_.empty()) return;
  state_.Wake();
  const bool leads = raft_->core().leadership_confirmed() && state_.failure().ok();
  if (leads && !state_.current()) return;
  for (auto at = questions_.begin(); at != questions_.end();) {
    if (leads && ledger_.HasOpen(at->first)) {
      ++at;
      continue;
    }
    auto question = questions_.extract(at++);
    if (leads) {
      question.mapped()(FindProducer(state_.items(), question.key()));
    } else {
      question.mapped()(parts_.view.NotLeader(parts_.group));
    }
  }
}

// --- Forgetting

std::vector<WallTime> Appender::LastAppends() const {
  std::vector<WallTime> out;
  for (const auto& [key, value] : state_.items().table(StateSection::kProducers)) {
    const auto state = DecodeProducer(value);
    if (state.ok()) out.push_back(state->last_append);
  }
  return out;
}

// After a step of the clock, active producers would look idle. A producer whose transaction is open
// is active, whenever it appended last.
void Appender::ExpireIdle() {
  if (expiry_ || !raft_->core().leadership_confirmed() || !state_.current() ||
      !parts_.clock_watch.Check().empty())
    return;
  const std::vector<WallTime> appends = LastAppends();
  WallTime cutoff = producer_budget_.Cutoff(appends, parts_.clock_watch);
  if (const auto open = FirstOpenTransaction(state_.items()))
    cutoff = std::min(cutoff, open->begun);
  if (appends.empty() || *std::min_element(appends.begin(), appends.end()) >= cutoff) return;
  expiry_ = raft_->Propose(FrameBuffer::Copy(EncodeMeta(ProducerExpiry{cutoff})), EntryKind::kMeta,
                           0, raft_->core().term());
}

// The timer frees the space of a partition that is no longer written to.
void Appender::CountProducers() {
  producer_budget_.SetCount(state_.items().table(StateSection::kProducers).size());
  if (producer_budget_.count() == 0 || expiry_timer_.armed() || stopped_) return;
  expiry_timer_.Arm(producer_budget_.review_interval(), [this] {
    ExpireIdle();
    CountProducers();
  });
}

void Appender::OnStateChanged() {
  ledger_.Folded(state_.folded());
  CountProducers();
  parts_.state_changed();
  AnswerQuestions();
  gate_.Review();
  if (!waiting_.empty() || roll_.wanted()) Admit();
}

}  // namespace varve::server
