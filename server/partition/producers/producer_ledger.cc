#include "server/partition/producers/producer_ledger.h"

#include <algorithm>
#include <limits>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/defect.h"
#include "server/partition/producers/state_rebuilder.h"
#include "server/transactions/transaction_defect.h"

namespace varve::server {
namespace {

std::string NameOf(const ProducedBatch& batch) {
  return StrCat("producer ", batch.producer, " epoch ", batch.epoch, ": sequences ",
                batch.first_sequence, " to ", batch.last_sequence);
}

// Of a batch that is none of those remembered, in the epoch whose next sequence is `next`.
absl::Status WhyNotNext(int32_t next, const ProducedBatch& batch) {
  const bool behind = SequenceDistance(next, batch.first_sequence) >= kSequencesBehind &&
                      SequenceDistance(next, batch.last_sequence) >= kSequencesBehind;
  absl::Status why =
      behind ? MakeError(Reason::DUPLICATE_SEQUENCE, NameOf(batch), " were appended before")
             : MakeError(Reason::OUT_OF_ORDER_SEQUENCE, NameOf(batch), " do not follow: ", next,
                         " is next");
  SetErrorDetail("next_sequence", StrCat(next), &why);
  return why;
}

// Where sequences may skip, a later batch does not show that an earlier one was appended.
absl::Status WhyOvertaken(int32_t last, const ProducedBatch& batch) {
  const int64_t next = int64_t{last} + 1;
  absl::Status why = MakeError(
      Reason::OUT_OF_ORDER_SEQUENCE, NameOf(batch), " do not follow: ", next,
      " is next in this partition; with one counter for a topic, count every record, and send a ",
      "request only after the previous one has succeeded or was given up");
  SetErrorDetail("next_sequence", StrCat(next), &why);
  return why;
}

absl::Status WhyNotInTransaction(const ProducedBatch& batch) {
  return MakeError(Reason::INVALID_TRANSACTION_STATE, NameOf(batch),
                   " were used before the current transaction");
}

// A consumer may have read the lost batch, so its retry must not be appended unnoticed. A producer
// that is refused starts a new epoch or transaction, so such a batch is judged by its age instead.
absl::Status CheckNotLost(const StateItems& items, const std::optional<ProducerState>& state,
                          const ProducedBatch& batch, WallTime lost_until, bool sequence_may_skip) {
  if (!SkippedEntries(items)) return absl::OkStatus();
  const bool known = state && !state->batches.empty();
  const bool may_be_first = batch.first_sequence == 0 || sequence_may_skip;
  const bool continues =
      !batch.transactional && (known ? batch.epoch == state->epoch : !may_be_first);
  const bool old = lost_until != WallTime{} && (!state || state->last_append <= lost_until);
  if (!continues && !old) return absl::OkStatus();
  const int64_t records = int64_t{SequenceDistance(batch.first_sequence, batch.last_sequence)} + 1;
  if (!MayBeLostBatch(items, known ? state->batches.back().base_offset : Offset{-1}, records))
    return absl::OkStatus();
  return MakeError(Reason::PRODUCER_STATE_LOST, NameOf(batch),
                   " may have been appended before, in a part of the log that was lost");
}

}  // namespace

bool ProducerLedger::IsNew(int64_t producer) const {
  return !under_way_.contains(producer) &&
         folded_.Find(StateSection::kProducers, ProducerKey(producer)) == nullptr;
}

const ProducerLedger::Item* ProducerLedger::FindEqual(const Items& items,
                                                      const ProducedBatch& batch) {
  const auto at =
      std::find_if(items.begin(), items.end(), [&](const Item& i) { return i.batch == batch; });
  return at == items.end() ? nullptr : &*at;
}

// Of a batch that may follow `items`, as far as its sequence goes.
ProducerLedger::Verdict ProducerLedger::JudgeNext(const Items* items) {
  if (items == nullptr) return Append{};
  if (!items->back().index) return NotYet{};
  const auto open =
      std::count_if(items->begin(), items->end(), [](const Item& i) { return !i.committed; });
  if (open >= static_cast<ptrdiff_t>(kRememberedBatches))
    return MakeError(Reason::OVERLOADED, "producer ", items->back().batch.producer, " has ", open,
                     " batches in flight to this partition");
  return Append{};
}

const ProducerLedger::Items* ProducerLedger::ItemsOf(int64_t producer) const {
  const auto at = under_way_.find(producer);
  return at == under_way_.end() ? nullptr : &at->second;
}

ProducerLedger::Standing ProducerLedger::StandingOf(int64_t producer,
                                                    const std::optional<ProducerState>& state,
                                                    const Items* items) const {
  Standing out;
  if (state) {
    out.epoch = state->epoch;
    out.decision = state->decision;
    if (!state->batches.empty()) out.last_sequence = state->batches.back().last_sequence;
  }
  if (const auto open = FindOpenTransaction(folded_, producer)) {
    out.open_epoch = open->pair.epoch;
    out.open_from = open->first_offset;
  }
  if (items == nullptr) return out;
  for (const Item& item : *items) {
    const ProducedBatch& batch = item.batch;
    if (batch.is_marker()) {
      const auto next = static_cast<int16_t>(batch.epoch + (batch.keeps_epoch ? 0 : 1));
      if (!batch.keeps_epoch || next > out.epoch) out.last_sequence = kNoSequence;
      out.epoch = std::max(out.epoch, next);
      out.decision = batch.decision;
      out.open_epoch.reset();
      continue;
    }
    out.epoch = batch.epoch;
    out.last_sequence = batch.last_sequence;
    if (!batch.transactional || out.open_epoch) continue;
    out.open_epoch = batch.epoch;
    // A batch that has no offset yet will lie behind everything in the log.
    out.open_from = item.index ? item.base_offset : Offset{std::numeric_limits<int64_t>::max()};
  }
  return out;
}

std::optional<int16_t> ProducerLedger::OpenEpoch(int64_t producer) const {
  return StandingOf(producer, std::nullopt, ItemsOf(producer)).open_epoch;
}

// A marker is a duplicate only if committed entries say so, and never because of the producer's
// epoch while the marker's transaction is open. It does not count among the batches in flight.
ProducerLedger::Verdict ProducerLedger::JudgeMarker(const ProducedBatch& marker) const {
  const Standing log = StandingOf(marker.producer, FindProducer(folded_, marker.producer), nullptr);
  const bool overtaken = log.open_epoch ? *log.open_epoch > marker.epoch : log.epoch > marker.epoch;
  const bool repeated = marker.keeps_epoch && log.epoch >= marker.epoch &&
                        log.decision >= marker.decision &&
                        !Planted(TransactionDefect::kDecisionNumberIgnored);
  if ((overtaken || repeated) && !Planted(Defect::kLateMarkersCount)) return Appended{};
  if (Planted(TransactionDefect::kMarkerOvertaken) && log.epoch > marker.epoch) return Appended{};
  if (const auto open = OpenEpoch(marker.producer); open && *open < marker.epoch)
    return MakeError(Reason::CONCURRENT_TRANSACTIONS, "producer ", marker.producer,
                     " still has a transaction of epoch ", *open, " open");
  const Items* items = ItemsOf(marker.producer);
  if (items == nullptr) return Append{};
  if (const Item* equal = FindEqual(*items, marker))
    return equal->committed ? Verdict(Appended{equal->base_offset, equal->append_time})
                            : Verdict(UnderWay{equal->id});
  // A later marker or transaction in flight may make this marker a late one.
  const bool may_be_late = std::any_of(items->begin(), items->end(), [&](const Item& item) {
    return item.batch.is_marker() || item.batch.epoch > marker.epoch;
  });
  return items->back().index && !may_be_late ? Verdict(Append{}) : Verdict(NotYet{});
}

// While a transaction is open, its producer appends nothing but batches of that transaction. Any
// other batch would change the epoch or the open range that the marker has to find.
absl::Status ProducerLedger::CheckTransaction(const ProducedBatch& batch,
                                              const Standing& standing) {
  if (!standing.open_epoch || Planted(TransactionDefect::kMarkerOvertaken)) return absl::OkStatus();
  if (batch.epoch > *standing.open_epoch)
    return MakeError(Reason::CONCURRENT_TRANSACTIONS, NameOf(batch),
                     " must wait for the marker of the transaction of epoch ",
                     *standing.open_epoch);
  if (batch.transactional) return absl::OkStatus();
  return MakeError(Reason::INVALID_TRANSACTION_STATE, NameOf(batch),
                   " are not transactional, but the producer has an open transaction here");
}

// A transactional batch is a duplicate only of a batch that the open transaction contains.
ProducerLedger::Verdict ProducerLedger::JudgeDuplicate(const ProducedBatch& batch,
                                                       const Standing& standing,
                                                       const Appended& original) {
  const bool contained = standing.open_epoch && original.base_offset >= standing.open_from;
  if (!batch.transactional || contained || Planted(TransactionDefect::kAbortedRemembered))
    return original;
  return WhyNotInTransaction(batch);
}

ProducerLedger::Verdict ProducerLedger::JudgeNewcomer(const ProducedBatch& batch,
                                                      bool any_first_sequence) {
  if (batch.first_sequence != 0 && !any_first_sequence)
    return MakeError(Reason::PRODUCER_STATE_LOST, NameOf(batch),
                     " do not start at 0, and this partition has no state for the producer");
  return Append{};
}

ProducerLedger::Verdict ProducerLedger::Judge(const ProducedBatch& batch, bool any_first_sequence,
                                              WallTime restored, WallTime lost_until,
                                              bool sequence_may_skip) const {
  if (batch.is_marker()) return JudgeMarker(batch);
  const Items* items = Planted(Defect::kRepetitionsAppended) ? nullptr : ItemsOf(batch.producer);
  const std::optional<ProducerState> state = FindProducer(folded_, batch.producer);
  const Standing now = StandingOf(batch.producer, state, items);
  if (batch.epoch < now.epoch)
    return MakeError(Reason::PRODUCER_FENCED, NameOf(batch), ", but epoch ", now.epoch,
                     " is at work");
  if (absl::Status status = CheckTransaction(batch, now); !status.ok()) return status;
  const int32_t next = SequencePlus(now.last_sequence, 1);
  const int32_t expected = batch.epoch == now.epoch ? next : 0;
  const bool follows = sequence_may_skip
                           ? batch.epoch > now.epoch || batch.first_sequence > now.last_sequence
                           : batch.first_sequence == expected;
  if (items == nullptr && (!state || follows))
    VARVE_RETURN_IF_ERROR(CheckNotLost(folded_, state, batch, lost_until, sequence_may_skip));
  if (items == nullptr && !state) return JudgeNewcomer(batch, any_first_sequence || follows);
  const bool may_skip = any_first_sequence && items == nullptr && state->last_append < restored;
  if (batch.epoch > now.epoch)
    return follows || may_skip ? JudgeNext(items) : Verdict(WhyNotNext(0, batch));
  if (const Item* equal = items == nullptr ? nullptr : FindEqual(*items, batch)) {
    if (!equal->committed) return UnderWay{equal->id};
    return JudgeDuplicate(batch, now, {equal->base_offset, equal->append_time});
  }
  if (state && state->epoch == now.epoch && !Planted(Defect::kRepetitionsForgotten)) {
    if (const RememberedBatch* equal = state->Find(batch))
      return JudgeDuplicate(batch, now, {equal->base_offset, equal->append_time});
  }
  if (follows) return JudgeNext(items);
  if (sequence_may_skip) return WhyOvertaken(now.last_sequence, batch);
  absl::Status why = WhyNotNext(next, batch);
  if (may_skip && SequenceDistance(next, batch.first_sequence) < kSequencesBehind) return Append{};
  const bool outside = batch.transactional && !now.open_epoch;
  return outside && ReasonOf(why) == Reason::DUPLICATE_SEQUENCE ? WhyNotInTransaction(batch) : why;
}

// --- What becomes of proposals

template <class Use>
void ProducerLedger::With(raft::ProposalId id, Use use) {
  const auto producer = producers_.find(id);
  if (producer == producers_.end()) return;
  Items& items = under_way_.at(producer->second);
  const auto at =
      std::find_if(items.begin(), items.end(), [&](const Item& i) { return i.id == id; });
  use(items, at);
}

void ProducerLedger::Proposed(raft::ProposalId id, const ProducedBatch& batch) {
  under_way_[batch.producer].push_back({id, batch, std::nullopt, {}, {}});
  producers_.emplace(id, batch.producer);
  ++unsettled_;
}

void ProducerLedger::Accepted(raft::ProposalId id, Index index, Offset base_offset,
                              WallTime append_time) {
  With(id, [&](Items&, Items::iterator at) {
    at->index = index;
    at->base_offset = base_offset;
    at->append_time = append_time;
    in_log_.emplace(index, at->batch.producer);
    --unsettled_;
  });
}

void ProducerLedger::Committed(raft::ProposalId id) {
  With(id, [&](Items&, Items::iterator at) { at->committed = true; });
  producers_.erase(id);
}

void ProducerLedger::Refused(raft::ProposalId id) {
  With(id, [&](Items& items, Items::iterator at) {
    const int64_t producer = at->batch.producer;
    items.erase(at);
    --unsettled_;
    if (items.empty()) under_way_.erase(producer);
  });
  producers_.erase(id);
}

void ProducerLedger::Folded(Index index) {
  for (; !in_log_.empty() && in_log_.begin()->first <= index; in_log_.erase(in_log_.begin())) {
    const auto at = under_way_.find(in_log_.begin()->second);
    producers_.erase(at->second.front().id);
    at->second.pop_front();
    if (at->second.empty()) under_way_.erase(at);
  }
}

void ProducerLedger::Clear() {
  under_way_.clear();
  producers_.clear();
  in_log_.clear();
  unsettled_ = 0;
}

bool ProducerLedger::HasOpen(int64_t producer) const {
  const auto at = under_way_.find(producer);
  return at != under_way_.end() && !at->second.back().committed;
}

bool ProducerLedger::has_transactional() const {
  return std::any_of(under_way_.begin(), under_way_.end(), [](const auto& producer) {
    return std::any_of(producer.second.begin(), producer.second.end(),
                       [](const Item& item) { return item.batch.transactional; });
  });
}

StateDigest ProducerLedger::DigestAhead() const {
  VARVE_CHECK(unsettled_ == 0 && !has_transactional());
  StateDigest digest = folded_.digest();
  if (Planted(Defect::kUnderWayLeftOut)) return digest;
  for (const auto& [producer, items] : under_way_) {
    const std::string key = ProducerKey(producer);
    ProducerState state = FindProducer(folded_, producer).value_or(ProducerState{});
    for (const Item& item : items) state.Add(item.batch, item.base_offset, item.append_time);
    digest = DigestAfterPut(digest, StateSection::kProducers, key,
                            folded_.Find(StateSection::kProducers, key), EncodeProducer(state));
  }
  return digest;
}

}  // namespace varve::server
