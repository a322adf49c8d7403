#include "client/producer/partition_window.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "client/core/status_mapping.h"
#include "common/base/check.h"

namespace varve::client {
namespace {

// Sequences are 31 bits long and go on at 0.
int32_t SequencePlus(int32_t sequence, uint32_t records) {
  constexpr uint32_t kMask = 0x7fffffff;
  return static_cast<int32_t>((static_cast<uint32_t>(sequence) + records) & kMask);
}

// Whether the partition does not go on with this pair. It is the broker's state that has changed:
// numbers that were right are not any more.
bool RefusesPair(const Status& status) {
  return HasReason(status, Reason::OUT_OF_ORDER_SEQUENCE, Reason::PRODUCER_FENCED,
                   Reason::PRODUCER_STATE_LOST);
}

}  // namespace

// --- What goes out

void PartitionWindow::Adopt(const ProducerPair& pair) {
  pair_ = pair;
  numbering_ = true;
  Renumber(0);
}

void PartitionWindow::Renumber(int32_t first) {
  next_sequence_ = first;
  for (Entry& entry : entries_) {
    entry.renumbered = true;
    entry.first_sequence = next_sequence_;
    next_sequence_ = SequencePlus(next_sequence_, entry.batch->records);
  }
}

size_t PartitionWindow::NextToSend() const {
  const size_t end = failed_ ? 0 : gap_ ? gap_->at : entries_.size();
  for (size_t i = 0; i < end; ++i) {
    // Splitting can leave more batches here than may be in flight.
    if (entries_[i].place - entries_.front().place >= options_.most) break;
    if (entries_[i].attempt == 0) return i;
  }
  return entries_.size();
}

// The span counts, not the number: a broker remembers the newest batches only, and the oldest one
// here may have to be recognised.
bool PartitionWindow::HasRoom() const {
  return !failed_ && !gap_ && !HasRepeat() &&
         (entries_.empty() || next_place_ - entries_.front().place < options_.most);
}

void PartitionWindow::Number(ProducerBatch& batch) const {
  if (options_.numbered) batch.builder.SetProducer(pair_.id, pair_.epoch, next_sequence_);
}

void PartitionWindow::Add(std::unique_ptr<ProducerBatch> batch) {
  if (entries_.empty()) refusal_ = Status();
  Entry entry;
  entry.place = next_place_++;
  entry.first_sequence = next_sequence_;
  next_sequence_ = SequencePlus(next_sequence_, batch->records);
  entry.batch = std::move(batch);
  entries_.push_back(std::move(entry));
}

PartitionWindow::Attempt PartitionWindow::Send() {
  Entry& entry = entries_.at(NextToSend());
  // Each bad record renumbers all batches behind it, so their bytes are copied only when needed.
  if (std::exchange(entry.renumbered, false)) {
    auto bytes = std::make_shared<std::string>(*entry.batch->bytes);  // the old ones may be in use
    StampProducer(bytes.get(), pair_.id, pair_.epoch, entry.first_sequence);
    entry.batch->bytes = std::move(bytes);
  }
  entry.attempt = ++last_attempt_;
  ++under_way_;
  bytes_under_way_ += entry.batch->bytes->size();
  return {entry.attempt, entry.batch.get()};
}

// --- What comes back

void PartitionWindow::Land(Entry& entry) {
  if (std::exchange(entry.attempt, 0) == 0) return;
  --under_way_;
  bytes_under_way_ -= entry.batch->bytes->size();
}

PartitionWindow::Endings PartitionWindow::OnAnswer(uint64_t attempt, const Status& status,
                                                   size_t split_bytes) {
  Endings endings;
  const auto entry = std::find_if(entries_.begin(), entries_.end(),
                                  [&](const Entry& each) { return each.attempt == attempt; });
  if (attempt == 0 || entry == entries_.end()) return endings;
  const auto at = static_cast<size_t>(entry - entries_.begin());
  if (at == 0) refusal_ = status;  // later ones are refused because of it
  if (status.ok()) {
    Land(*entry);
    endings.push_back({std::move(entry->batch), status});
    entries_.erase(entry);
    if (gap_ && at < gap_->at) --gap_->at;
  } else {
    failed_ = true;
    if (!BlamesRecord(status) || !Split(at, status, split_bytes)) Fail(at, status, &endings);
  }
  Settle(&endings);
  return endings;
}

PartitionWindow::Endings PartitionWindow::OnLost(const Status& why) {
  Endings endings;
  for (size_t i = 0; i < entries_.size();) {
    const bool ended = entries_[i].attempt != 0 && Fail(i, why, &endings);
    if (!ended) ++i;
  }
  Settle(&endings);
  return endings;
}

bool PartitionWindow::Fail(size_t at, const Status& status, Endings* endings) {
  Land(entries_[at]);
  ProducerBatch& batch = *entries_[at].batch;
  ++batch.failures;
  const bool unknown = status.outcome() == RequestOutcome::kUnknown;
  batch.doubtful = unknown;
  // That batches are missing is no news while an earlier one has no answer.
  if (options_.numbered && at > 0 && RefusesPair(status)) return false;
  if (options_.numbered && RefusesPair(status) && !batch.maybe_applied) {
    Break(at, true);
    return false;
  }
  if (!status.retryable() || (unknown && !options_.retry_unknown)) {
    End(at, status, endings);
    return true;
  }
  batch.maybe_applied |= unknown;
  return false;
}

bool PartitionWindow::Split(size_t at, const Status& refusal, size_t max_bytes) {
  Entry& whole = entries_[at];
  if (whole.batch->maybe_applied || refusal.outcome() != RequestOutcome::kNotApplied) return false;
  std::vector<std::unique_ptr<ProducerBatch>> batches = whole.batch->Split(max_bytes);
  if (batches.empty()) return false;
  Land(whole);
  std::vector<Entry> parts;
  int32_t sequence = whole.first_sequence;
  for (std::unique_ptr<ProducerBatch>& batch : batches) {
    if (options_.numbered) batch->builder.SetProducer(pair_.id, pair_.epoch, sequence);
    const bool built = batch->Build().ok();
    VARVE_CHECK(built);  // the same records were built before, with the same codec
    ++batch->failures;
    const int32_t first = std::exchange(sequence, SequencePlus(sequence, batch->records));
    parts.push_back({std::move(batch), whole.place + parts.size(), first, 0});
  }
  const size_t added = parts.size() - 1;
  for (size_t i = at + 1; i < entries_.size(); ++i) entries_[i].place += added;
  next_place_ += added;
  if (gap_ && gap_->at > at) gap_->at += added;
  const auto behind = entries_.erase(entries_.begin() + static_cast<ptrdiff_t>(at));
  entries_.insert(behind, std::move_iterator(parts.begin()), std::move_iterator(parts.end()));
  return true;
}

Status PartitionWindow::Late(const ProducerBatch& batch) const {
  const auto timeout = (batch.deadline - batch.created) / kMillisecond;
  const std::string why = refusal_.ok() ? std::string()
                                        : StrCat("; the last refusal was ", refusal_.reason(), ": ",
                                                 refusal_.message());
  return batch.maybe_applied
             ? Error(Reason::OUTCOME_UNKNOWN, "no answer within ", timeout, " ms", why)
             : Error(Reason::DEADLINE_EXCEEDED, "not delivered within ", timeout, " ms", why);
}

PartitionWindow::Endings PartitionWindow::Expire(MonoTime now) {
  Endings endings;
  while (!entries_.empty() && entries_.front().batch->deadline <= now) {
    Entry& entry = entries_.front();
    entry.batch->maybe_applied |= entry.attempt != 0;
    Land(entry);
    const Status late = Late(*entry.batch);
    // One question to the cluster is cheaper than to rely on every refusal of all that time: a
    // number that was taken after all would hide another batch.
    pair_is_spent_ = true;
    End(0, WithOutcome(late, RequestOutcome::kNotApplied), &endings);
  }
  Settle(&endings);
  return endings;
}

PartitionWindow::Endings PartitionWindow::GiveUp(const Status& why) {
  Endings endings;
  while (!entries_.empty()) {
    Entry& entry = entries_.front();
    entry.batch->maybe_applied |= entry.attempt != 0;
    Land(entry);
    End(0, WithOutcome(why, RequestOutcome::kNotApplied), &endings);
  }
  Settle(&endings);
  return endings;
}

std::optional<MonoTime> PartitionWindow::deadline() const {
  if (entries_.empty()) return std::nullopt;
  return entries_.front().batch->deadline;
}

// --- What is missing

Status PartitionWindow::Unknown(const Entry& entry, const Status& status) const {
  Status unknown = ErrorOfWrite(status, /*in_doubt=*/true);
  if (!options_.numbered) return unknown;
  const int32_t last = SequencePlus(entry.first_sequence, entry.batch->records - 1);
  return WithDetails(unknown, {{"producer_id", std::to_string(pair_.id)},
                               {"producer_epoch", std::to_string(pair_.epoch)},
                               {"first_sequence", std::to_string(entry.first_sequence)},
                               {"last_sequence", std::to_string(last)}});
}

void PartitionWindow::End(size_t at, const Status& status, Endings* endings) {
  Entry& entry = entries_[at];
  // That the last attempt did nothing says nothing about one before it.
  const bool unknown = entry.batch->maybe_applied || status.outcome() == RequestOutcome::kUnknown;
  Break(at, unknown);
  const Status fate = unknown ? Unknown(entry, status) : status;
  endings->push_back({std::move(entry.batch), fate});
  entries_.erase(entries_.begin() + static_cast<ptrdiff_t>(at));
}

void PartitionWindow::Break(size_t at, bool maybe_there) {
  if (!options_.numbered) return;
  pair_is_spent_ |= maybe_there;
  if (!gap_ || at < gap_->at) gap_ = Gap{at, entries_[at].first_sequence, maybe_there};
}

void PartitionWindow::Settle(Endings* endings) {
  if (under_way_ > 0) return;
  failed_ = false;
  if (!gap_ || gap_->at > 0) return;
  const Gap gap = *std::exchange(gap_, std::nullopt);
  bool spent = std::exchange(pair_is_spent_, false);
  const Status behind =
      Error(Reason::OUTCOME_UNKNOWN, "the batch was sent after one whose outcome is unknown");
  for (auto entry = entries_.begin(); entry != entries_.end();) {
    if (entry->batch->maybe_applied && gap.maybe_there) {
      const Status fate = Unknown(*entry, behind);
      endings->push_back({std::move(entry->batch), fate});
      entry = entries_.erase(entry);
      continue;
    }
    // Without the batch before it, it was never appended, and its old number never will be: unless
    // that number is given to another batch.
    spent |= std::exchange(entry->batch->maybe_applied, false);
    ++entry;
  }
  if (spent) {
    numbering_ = false;
  } else {
    Renumber(gap.sequence);
  }
}

}  // namespace varve::client
