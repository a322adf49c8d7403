// Appender: batches of idempotent producers and of transactions, and how the log forgets producers.
#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/log/meta_entry.h"
#include "server/api/defect.h"
#include "server/partition/appender.h"

namespace varve::server {

// A confirmed leader has committed all that others appended before, and the state has it folded.
Appender::Admission Appender::AdmitProducer(Waiting* next) {
  if (!state_.failure().ok()) {
    Reply(std::move(next->done),
          MakeError(Reason::LEADER_UNKNOWN, "another replica has to lead group ", parts_.group,
                    ": ", MessageOf(state_.failure())));
    return Admission::kAnswered;
  }
  if (!raft_->core().leadership_confirmed()) return Admission::kWait;
  if (!state_.current()) {
    state_.Wake();
    return Admission::kWait;
  }
  if (!next->produced.is_marker() && ledger_.IsOneTooMany(next->produced.producer)) {
    if (expiry_) return Admission::kWait;
    // After a step of the clock, producers at work would look idle.
    const std::string doubt = parts_.clock_watch.Check();
    if (doubt.empty()) {
      if (!std::exchange(expiry_refused_, false) && ExpireOldest()) return Admission::kWait;
    } else if (next->produced.first_sequence == 0 || next->options.any_first_sequence) {
      return Act(
          MakeError(Reason::OVERLOADED, "the partition remembers ",
                    limits::kMaxProducersPerPartition, " producers and can expire none, because ",
                    doubt, "; if the clock is right: varve broker confirm-clock"),
          next);
    }
  }
  return Act(ledger_.Judge(next->produced, next->options.any_first_sequence), next);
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
  } else {
    Reply(std::move(next->done), std::get<absl::Status>(verdict));
  }
  return Admission::kAnswered;
}

// --- Transactions
// ---------------------------------------------------------------------------------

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
  auto on_answer = [self = self_, stranded](Reason reason) {
    if (*self == nullptr || !(*self)->raft_->core().leadership_confirmed()) return;
    const bool committed = reason == Reason::TRANSACTION_COMMITTED;
    if (!committed && reason != Reason::TRANSACTION_ABORTED && reason != Reason::PRODUCER_FENCED)
      return;
    (*self)->Mark(
        {stranded, committed ? TransactionOutcome::kCommitted : TransactionOutcome::kAborted},
        [](const absl::StatusOr<AppendOutcome>&) {});
  };
  parts_.enlister->Enlist(
      transactional_id, stranded, parts_.group, /*verify_only=*/true,
      [&shard = parts_.shard, on_answer](const absl::StatusOr<uint64_t>& answer) {
        shard.Post([on_answer, reason = ReasonOf(answer.status())] { on_answer(reason); });
      });
}

void Appender::Mark(const TransactionMarker& marker, AppendDone done) {
  // A marker closes whichever transaction its producer has open. The outcome of a later transaction
  // must not decide a stranded one: the ledger refuses the marker until that one is aborted.
  if (const auto stranded = KnownState() != nullptr ? FindStranded(marker.pair) : std::nullopt)
    Mark({*stranded, TransactionOutcome::kAborted}, [](const absl::StatusOr<AppendOutcome>&) {});
  gate_.BeginMarker(marker.pair);
  Append(
      FrameBuffer::Copy(EncodeMarker(marker, parts_.clock.Wall())), 1,
      [self = self_, pair = marker.pair,
       done = std::move(done)](absl::StatusOr<AppendOutcome> outcome) mutable {
        if (*self != nullptr) (*self)->gate_.EndMarker(pair);
        done(std::move(outcome));
      },
      std::nullopt);
}

void Appender::DescribeProducer(int64_t producer, ProducerDone done) {
  questions_.emplace(producer, std::move(done));
  parts_.shard.Post([self = self_] {
    if (*self != nullptr) (*self)->AnswerQuestions();
  });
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
// -----------------------------------------------------------------------------------

std::vector<WallTime> Appender::LastAppends() const {
  std::vector<WallTime> out;
  for (const auto& [key, value] : state_.items().table(StateSection::kProducers)) {
    const auto state = DecodeProducer(value);
    if (state.ok()) out.push_back(state->last_append);
  }
  return out;
}

// Forgets who has appended nothing since then; false when that is nobody. A producer whose
// transaction is open is at work, whenever it appended last.
bool Appender::Expire(const std::vector<WallTime>& appends, WallTime idle_since) {
  if (const auto open = FirstOpenTransaction(state_.items()))
    idle_since = std::min(idle_since, open->begun);
  const auto idle = [idle_since](WallTime last) { return last < idle_since; };
  if (std::none_of(appends.begin(), appends.end(), idle)) return false;
  expiry_ = raft_->Propose(FrameBuffer::Copy(EncodeMeta(ProducerExpiry{idle_since})),
                           EntryKind::kMeta, 0, raft_->core().term());
  return true;
}

// Makes room for newcomers; false when all producers are at work. The end of the log is no clock:
// one entry of a leader whose clock was ahead would make all others look idle.
bool Appender::ExpireOldest() {
  const WallTime now = parts_.clock_watch.stamp_clock().Wall();
  std::vector<WallTime> times = LastAppends();
  if (times.empty()) return false;
  const auto eighth = times.begin() + static_cast<ptrdiff_t>(times.size() / 8);
  std::nth_element(times.begin(), eighth, times.end());
  return Expire(times, std::min(*eighth + 1, now - kProducerLiveMs));
}

void Appender::ExpireIdle() {
  if (expiry_ || !state_.current() || !parts_.clock_watch.Check().empty()) return;
  Expire(LastAppends(), parts_.clock_watch.stamp_clock().Wall() - kProducerIdleMs);
}

void Appender::OnStateChanged() {
  ledger_.Folded(state_.folded());
  parts_.state_changed();
  AnswerQuestions();
  gate_.Review();
  if (!waiting_.empty() || segment_wanted_) Admit();
}

}  // namespace varve::server
