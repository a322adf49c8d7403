#include "server/partition/producer_ledger.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/defect.h"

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
  if (behind) return MakeError(Reason::DUPLICATE_SEQUENCE, NameOf(batch), " were appended before");
  return MakeError(Reason::OUT_OF_ORDER_SEQUENCE, NameOf(batch), " do not follow: ", next,
                   " is next");
}

}  // namespace

bool ProducerLedger::IsOneTooMany(int64_t producer) const {
  const auto& table = folded_.table(StateSection::kProducers);
  if (table.size() + under_way_.size() < limits::kMaxProducersPerPartition) return false;
  const auto is_new = [&](int64_t id) { return !table.contains(ProducerKey(id)); };
  const auto newcomers = std::count_if(under_way_.begin(), under_way_.end(),
                                       [&](const auto& items) { return is_new(items.first); });
  return table.size() + static_cast<size_t>(newcomers) >= limits::kMaxProducersPerPartition &&
         !under_way_.contains(producer) && is_new(producer);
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
                     " batches of this partition under way");
  return Append{};
}

// One that the log has, or that a later epoch has overtaken, is there. It takes no place among
// those that may be under way: nobody can send it in another order.
ProducerLedger::Verdict ProducerLedger::JudgeMarker(const ProducedBatch& marker) const {
  const std::optional<ProducerState> state = FindProducer(folded_, marker.producer);
  if (state && state->epoch >= marker.epoch && !Planted(Defect::kLateMarkersCount))
    return Appended{};
  const auto at = under_way_.find(marker.producer);
  if (at == under_way_.end()) return Append{};
  if (const Item* equal = FindEqual(at->second, marker))
    return equal->committed ? Verdict(Appended{equal->base_offset, equal->append_time})
                            : Verdict(UnderWay{equal->id});
  return at->second.back().index ? Verdict(Append{}) : Verdict(NotYet{});
}

ProducerLedger::Verdict ProducerLedger::Judge(const ProducedBatch& batch) const {
  if (batch.is_marker()) return JudgeMarker(batch);
  const auto at = under_way_.find(batch.producer);
  const bool none = at == under_way_.end() || Planted(Defect::kRepetitionsAppended);
  const Items* items = none ? nullptr : &at->second;
  const std::optional<ProducerState> state = FindProducer(folded_, batch.producer);
  if (items == nullptr && !state) {
    if (batch.first_sequence != 0)
      return MakeError(Reason::PRODUCER_STATE_LOST, NameOf(batch),
                       " are its first ones that this partition knows of");
    if (IsOneTooMany(batch.producer))
      return MakeError(Reason::OVERLOADED, "the partition remembers ",
                       limits::kMaxProducersPerPartition, " producers, and all are at work");
    return Append{};
  }
  const int16_t epoch = items != nullptr ? items->back().batch.epoch : state->epoch;
  if (batch.epoch < epoch)
    return MakeError(Reason::PRODUCER_FENCED, NameOf(batch), ", but epoch ", epoch, " is at work");
  if (batch.epoch > epoch)
    return batch.first_sequence == 0 ? JudgeNext(items) : Verdict(WhyNotNext(0, batch));
  if (const Item* equal = items == nullptr ? nullptr : FindEqual(*items, batch)) {
    if (equal->committed) return Appended{equal->base_offset, equal->append_time};
    return UnderWay{equal->id};
  }
  if (state && state->epoch == epoch && !Planted(Defect::kRepetitionsForgotten)) {
    if (const RememberedBatch* equal = state->Find(batch))
      return Appended{equal->base_offset, equal->append_time};
  }
  int32_t last = kNoSequence;
  if (items != nullptr) {
    last = items->back().batch.last_sequence;
  } else if (!state->batches.empty()) {
    last = state->batches.back().last_sequence;
  }
  const int32_t next = SequencePlus(last, 1);
  if (batch.first_sequence != next) return WhyNotNext(next, batch);
  return JudgeNext(items);
}

// --- What becomes of proposals
// --------------------------------------------------------------------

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
