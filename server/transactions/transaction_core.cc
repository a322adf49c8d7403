#include "server/transactions/transaction_core.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/transactions/transaction_defect.h"

namespace varve::server {
namespace {

absl::Status Fenced(const std::string& id, const ProducerPair& pair) {
  return MakeError(Reason::PRODUCER_FENCED, "transactional id \"", id, "\": producer ",
                   pair.producer, " epoch ", pair.epoch,
                   " is not the current producer id and epoch");
}

// Kafka has a separate code for a producer id that does not belong to the transactional id.
absl::Status NotCurrent(const std::string& id, const ProducerPair& pair,
                        const ProducerPair& current) {
  absl::Status why = Fenced(id, pair);
  if (pair.producer != current.producer) SetErrorDetail("foreign_producer", "true", &why);
  return why;
}

absl::Status Unfinished(const std::string& id) {
  return MakeError(Reason::CONCURRENT_TRANSACTIONS, "transactional id \"", id,
                   "\": the markers of the previous transaction are still being written");
}

absl::Status UnknownId(const std::string& id) {
  return MakeError(Reason::UNKNOWN_TRANSACTION, "no producer uses transactional id \"", id, "\"");
}

absl::Status Ended(const std::string& id, const DecidedTransaction& decided) {
  const bool committed = decided.outcome == TransactionOutcome::kCommitted;
  return MakeError(committed ? Reason::TRANSACTION_COMMITTED : Reason::TRANSACTION_ABORTED,
                   "transactional id \"", id, "\": the transaction was ", NameOf(decided.outcome),
                   " by ", NameOf(decided.by));
}

// Why a request under a former pair is refused.
absl::Status WhyFormer(const std::string& id, const TransactionalId& known,
                       const ProducerPair& pair) {
  const DecidedTransaction* over = known.Find(pair);
  if (over == nullptr) return NotCurrent(id, pair, known.pair);
  if (over->by == TransactionDecider::kSuccessor) return Fenced(id, pair);
  return Ended(id, *over);
}

absl::Status CheckOpen(const std::string& id, Nanos timeout) {
  if (id.empty() || id.size() > kMaxTransactionalIdBytes)
    return MakeError(Reason::INVALID_REQUEST, "transactional_id has ", id.size(),
                     " bytes; it must have 1 to ", kMaxTransactionalIdBytes);
  if (timeout < kMinTransactionTimeout || timeout > kMaxTransactionTimeout)
    return MakeError(Reason::INVALID_REQUEST, "transaction_timeout_ms is ", timeout / kMillisecond,
                     "; it must be ", kMinTransactionTimeout / kMillisecond, " to ",
                     kMaxTransactionTimeout / kMillisecond);
  return absl::OkStatus();
}

}  // namespace

// --- The fold
// -------------------------------------------------------------------------------------

absl::Status TransactionCore::Load(std::string_view key, std::string_view value) {
  VARVE_ASSIGN_OR_RETURN(const TransactionKey read, DecodeTransactionKey(key));
  if (read.type == TransactionEntity::kEnlistment) {
    const Enlistment enlistment{read.pair, read.partition};
    VARVE_ASSIGN_OR_RETURN(loaded_[enlistment], ReadEnlistmentValue(value));
    return absl::OkStatus();
  }
  VARVE_ASSIGN_OR_RETURN(ids_[read.id], ReadTransactionalIdValue(value));
  return absl::OkStatus();
}

absl::Status TransactionCore::Begin(MonoTime now) {
  std::map<ProducerPair, Named*> open, decided;
  for (Named& named : ids_) {
    // The enlistments of a shared pair belong to the decided transaction until the next one begins.
    if (!named.second.shares_pair() || named.second.begun != WallTime{})
      open[named.second.pair] = &named;
    if (!named.second.decided.empty()) decided[named.second.decided.back().pair] = &named;
  }
  for (const auto& [enlistment, since] : std::exchange(loaded_, {})) {
    const auto& [pair, partition] = enlistment;
    if (const auto at = open.find(pair); at != open.end()) {
      at->second->second.enlisted[partition] = since;
      at->second->second.deadline = now + at->second->second.timeout;
    } else if (const auto over = decided.find(pair); over != decided.end()) {
      if (Planted(TransactionDefect::kMarkersForgotten)) continue;
      over->second->second.unmarked[partition] = since;
      completing_.insert(over->second->first);
    } else {
      return MakeError(Reason::DATA_LOSS, "a partition is in a transaction of producer ",
                       pair.producer, " epoch ", pair.epoch, ", which no transactional id has");
    }
  }
  return absl::OkStatus();
}

// --- Producers
// ------------------------------------------------------------------------------------

absl::StatusOr<ProducerPair> TransactionCore::NextPair(const ProducerPair& pair) {
  if (Planted(TransactionDefect::kPairUsedTwice) && pair.exists()) return pair;
  if (pair.exists() && pair.epoch < last_epoch_)
    return ProducerPair{pair.producer, static_cast<int16_t>(pair.epoch + 1)};
  if (producer_ids_.empty())
    return MakeError(Reason::STARTING, "the coordinator waits for producer ids");
  const ProducerPair next{producer_ids_.back(), 0};
  producer_ids_.pop_back();
  return next;
}

absl::StatusOr<ProducerPair> TransactionCore::Create(const TransactionTimes& times,
                                                     const std::string& id, Nanos timeout) {
  VARVE_ASSIGN_OR_RETURN(const ProducerPair pair, NextPair({}));
  TransactionalId made;
  made.pair = pair;
  made.timeout = timeout;
  made.changed = times.wall;
  ids_.emplace(id, std::move(made));
  changed_[id];
  return pair;
}

absl::StatusOr<ProducerPair> TransactionCore::Open(const TransactionTimes& times,
                                                   const std::string& id, Nanos timeout,
                                                   const ProducerPair& current) {
  VARVE_RETURN_IF_ERROR(CheckOpen(id, timeout));
  const auto at = LookUp(id);
  if (at == ids_.end()) return Create(times, id, timeout);
  TransactionalId& known = at->second;
  if (current.exists() && current != known.pair) {
    if (!known.Succeeds(current)) return Fenced(id, current);
    return known.pair;
  }
  if (known.ongoing() && !Planted(TransactionDefect::kFormerLeftOpen)) {
    const auto by =
        current.exists() ? TransactionDecider::kProducer : TransactionDecider::kSuccessor;
    VARVE_RETURN_IF_ERROR(Decide(times, *at, TransactionOutcome::kAborted, by).status());
  } else {
    const ProducerPair former = known.pair;
    VARVE_ASSIGN_OR_RETURN(known.pair, NextPair(known.pair));
    if (!current.exists())
      counts_.interruptions.push_back({id, TransactionDecider::kSuccessor, former});
  }
  known.previous = current;
  known.timeout = timeout;
  known.changed = times.wall;
  changed_[id];
  return known.pair;
}

absl::Status TransactionCore::Enlist(const TransactionTimes& times, const EnlistRequest& request) {
  const auto at = LookUp(request.id);
  if (at == ids_.end()) return NotCurrent(request.id, request.pair, {});
  TransactionalId& known = at->second;
  if (request.pair != known.pair) {
    absl::Status why = WhyFormer(request.id, known, request.pair);
    if (!Planted(TransactionDefect::kLateEnlistmentTaken) ||
        ReasonOf(why) == Reason::PRODUCER_FENCED)
      return why;
  }
  const bool verifies = request.verify_only || known.shares_pair();
  if (!verifies || Planted(TransactionDefect::kPairUsedTwice))
    return Add(times, *at, {request.partition}, request.metadata);
  if (known.enlisted.contains(request.partition)) return absl::OkStatus();
  return MakeError(Reason::INVALID_TRANSACTION_STATE, "transactional id \"", request.id,
                   "\": the partition was not added to an open transaction");
}

absl::Status TransactionCore::AddPartitions(const TransactionTimes& times, const std::string& id,
                                            const ProducerPair& pair,
                                            const std::set<TopicPartition>& partitions,
                                            Index metadata) {
  const auto at = LookUp(id);
  if (at == ids_.end()) return UnknownId(id);
  if (pair != at->second.pair) return WhyFormer(id, at->second, pair);
  return Add(times, *at, partitions, metadata);
}

absl::Status TransactionCore::Add(const TransactionTimes& times, Named& named,
                                  const std::set<TopicPartition>& partitions, Index metadata) {
  auto& [id, known] = named;
  if (known.completing() && !Planted(TransactionDefect::kPreviousIgnored)) return Unfinished(id);
  std::vector<TopicPartition> added;
  for (const TopicPartition& partition : partitions)
    if (!known.enlisted.contains(partition)) added.push_back(partition);
  if (added.empty()) return absl::OkStatus();
  if (known.enlisted.size() + added.size() > kMaxTransactionPartitions)
    return MakeError(Reason::OVERLOADED, "a transaction has at most ", kMaxTransactionPartitions,
                     " partitions");
  if (!known.ongoing()) {
    known.begun = std::max(times.wall, WallTime{1});  // 0 is stored when none is open
    known.deadline = times.now + known.timeout;
  }
  known.metadata = std::max(known.metadata, metadata);
  known.changed = times.wall;
  for (const TopicPartition& partition : added) {
    known.enlisted[partition] = times.wall;
    changed_[id].enlistments.insert({known.pair, partition});
  }
  return absl::OkStatus();
}

// --- Ends
// -----------------------------------------------------------------------------------------

absl::StatusOr<ProducerPair> TransactionCore::Decide(const TransactionTimes& times, Named& named,
                                                     TransactionOutcome outcome,
                                                     TransactionDecider by) {
  VARVE_ASSIGN_OR_RETURN(const ProducerPair next, NextPair(named.second.pair));
  Record(times, named, outcome, by, next);
  named.second.previous = {};
  return next;
}

void TransactionCore::Record(const TransactionTimes& times, Named& named,
                             TransactionOutcome outcome, TransactionDecider by,
                             const ProducerPair& next) {
  auto& [id, known] = named;
  const uint64_t number = known.decided.empty() ? 1 : known.decided.back().number + 1;
  known.decided.push_back({known.pair, outcome, by, number, next, times.wall});
  if (known.decided.size() > kRememberedTransactions) known.decided.erase(known.decided.begin());
  ++(outcome == TransactionOutcome::kCommitted ? counts_.committed
                                               : counts_.aborted[static_cast<size_t>(by)]);
  if (by != TransactionDecider::kProducer)
    counts_.interruptions.push_back({id, by, known.pair, known.timeout, known.enlisted.size()});
  known.unmarked = std::exchange(known.enlisted, {});
  if (Planted(TransactionDefect::kPartitionLeftOut)) WronglyDropOneOfSeveral(&known.unmarked);
  if (known.completing()) completing_.insert(id);
  known.pair = next;
  known.begun = WallTime{};
  known.changed = times.wall;
  changed_[id];
}

// Whoever asks again does so because the answer was lost.
absl::StatusOr<ProducerPair> TransactionCore::Repeat(const std::string& id,
                                                     const DecidedTransaction& decided,
                                                     TransactionOutcome outcome) const {
  if (decided.by == TransactionDecider::kSuccessor) return Fenced(id, decided.pair);
  if (Planted(TransactionDefect::kRetriedCommitRefused) &&
      decided.outcome == TransactionOutcome::kCommitted)
    return MakeError(Reason::TRANSACTION_ABORTED, "a planted defect");
  if (decided.outcome == outcome) return decided.next;
  return Ended(id, decided);
}

absl::StatusOr<ProducerPair> TransactionCore::End(const TransactionTimes& times,
                                                  const std::string& id, const ProducerPair& pair,
                                                  TransactionOutcome outcome) {
  const auto at = LookUp(id);
  if (at == ids_.end()) return UnknownId(id);
  const bool counts = Planted(TransactionDefect::kLateEndCounts) && at->second.ongoing();
  const DecidedTransaction* const over = counts ? nullptr : at->second.Find(pair);
  if (over != nullptr) return Repeat(id, *over, outcome);
  if (pair != at->second.pair && !counts) {
    // Another producer id is a former one too; nobody has had a later epoch.
    if (pair.producer != at->second.pair.producer || pair < at->second.pair)
      return NotCurrent(id, pair, at->second.pair);
    return MakeError(Reason::UNKNOWN_TRANSACTION, "transactional id \"", id,
                     "\" remembers no transaction of producer ", pair.producer, " epoch ",
                     pair.epoch);
  }
  if (at->second.completing()) return Unfinished(id);
  return Decide(times, *at, outcome, TransactionDecider::kProducer);
}

absl::Status TransactionCore::EndClassic(const TransactionTimes& times, const std::string& id,
                                         const ProducerPair& pair, TransactionOutcome outcome) {
  const auto at = LookUp(id);
  if (at == ids_.end()) return UnknownId(id);
  const TransactionalId& known = at->second;
  // Not even an abort succeeds after a timeout: the answer could not carry the new epoch.
  if (pair != known.pair) return NotCurrent(id, pair, known.pair);
  if (known.ongoing()) {
    Record(times, *at, outcome, TransactionDecider::kProducer, pair);
    return absl::OkStatus();
  }
  if (known.shares_pair()) return Repeat(id, known.decided.back(), outcome).status();
  return MakeError(Reason::INVALID_TRANSACTION_STATE, "transactional id \"", id,
                   "\" has no open transaction");
}

absl::Status TransactionCore::Abort(const TransactionTimes& times, const std::string& id) {
  const auto at = LookUp(id);
  if (at == ids_.end() || !at->second.ongoing())
    return MakeError(Reason::UNKNOWN_TRANSACTION, "transactional id \"", id,
                     "\" has no open transaction");
  return Decide(times, *at, TransactionOutcome::kAborted, TransactionDecider::kOperator).status();
}

void TransactionCore::EndOverdue(const TransactionTimes& times) {
  for (Named& named : ids_) {
    const TransactionalId& known = named.second;
    if (known.ongoing() && known.deadline <= times.now) {
      // Without a producer id it is due again the next time.
      Decide(times, named, TransactionOutcome::kAborted, TransactionDecider::kTimeout)
          .status()
          .IgnoreError();
    }
  }
}

// --- Markers
// --------------------------------------------------------------------------------------

std::vector<MissingMarker> TransactionCore::MissingMarkers() const {
  std::vector<MissingMarker> out;
  for (const std::string& id : completing_) {
    const TransactionalId& known = ids_.at(id);
    const DecidedTransaction& last = known.decided.back();
    for (const auto& [partition, since] : known.unmarked)
      out.push_back({id,
                     {last.pair, last.outcome, last.number, last.keeps_epoch()},
                     partition,
                     known.metadata});
  }
  return out;
}

void TransactionCore::Marked(const MissingMarker& missing) {
  const auto at = ids_.find(missing.id);
  if (at == ids_.end() || at->second.decided.empty()) return;
  const DecidedTransaction& last = at->second.decided.back();
  const bool current =
      last.number == missing.marker.decision || Planted(TransactionDefect::kLateMarkedCounts);
  if (last.pair != missing.marker.pair || !current ||
      at->second.unmarked.erase(missing.partition) == 0)
    return;
  changed_[missing.id].enlistments.insert({last.pair, missing.partition});
  if (!at->second.completing()) completing_.erase(missing.id);
}

bool TransactionCore::has_open() const {
  return std::any_of(ids_.begin(), ids_.end(),
                     [](const Named& named) { return named.second.ongoing(); });
}

// --- Changes
// --------------------------------------------------------------------------------------

void TransactionCore::Confirm(const std::string& id) {
  if (Find(id) != nullptr) changed_[id];
}

void TransactionCore::AddChanges(const std::string& id, const Changed& changed,
                                 std::vector<storage::StateBatch::Change>* out) const {
  const auto at = ids_.find(id);
  auto& entity = out->emplace_back();
  entity.key = EncodeTransactionKey({.type = TransactionEntity::kTransactionalId, .id = id});
  if (at != ids_.end()) entity.value = TransactionalIdValue(at->second);
  for (const auto& [pair, partition] : changed.enlistments) {
    auto& enlistment = out->emplace_back();
    enlistment.key = EncodeTransactionKey(
        {.type = TransactionEntity::kEnlistment, .pair = pair, .partition = partition});
    if (at == ids_.end()) continue;
    // Of a pair before these two every partition has its marker.
    const TransactionalId& known = at->second;
    const bool last = known.completing() && pair == known.decided.back().pair;
    if (pair != known.pair && !last) continue;
    const auto& now = last ? known.unmarked : known.enlisted;
    if (const auto since = now.find(partition); since != now.end())
      enlistment.value = EnlistmentValue(since->second);
  }
}

std::vector<storage::StateBatch::Change> TransactionCore::TakeChanges(size_t max_bytes) {
  std::vector<storage::StateBatch::Change> out;
  size_t bytes = 0;
  while (!changed_.empty() && bytes < max_bytes) {
    const auto next = changed_.extract(changed_.begin());
    const size_t before = out.size();
    AddChanges(next.key(), next.mapped(), &out);
    for (size_t i = before; i < out.size(); ++i)
      bytes += out[i].key.size() + (out[i].value ? out[i].value->size() : 0);
  }
  return out;
}

}  // namespace varve::server
