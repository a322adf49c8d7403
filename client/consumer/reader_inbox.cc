#include "client/consumer/reader_inbox.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

#include "client/consumer/record_decoder.h"
#include "client/core/status_mapping.h"
#include "client/core/waiting.h"
#include "common/base/text.h"

namespace varve::client {

std::vector<ReadEpoch> ReaderInbox::Assign(const std::vector<Assignment>& assignments,
                                           bool needs_answer) {
  Lock lock(mutex_);
  for (auto at = places_.begin(); at != places_.end();) {
    Drop(lock, at->first);
    at = places_.erase(at);
  }
  std::vector<ReadEpoch> epochs;
  for (const Assignment& assignment : assignments) {
    Place place;
    place.partition = std::make_shared<const TopicPartition>(assignment.partition);
    place.MoveTo(assignment.from);
    place.needs_answer = needs_answer;
    epochs.push_back(next_epoch_);
    places_[next_epoch_++] = std::move(place);
  }
  stopping_ = false;
  deferred_ = {};
  Wake();
  return epochs;
}

ReadEpoch ReaderInbox::Add(const TopicPartition& partition, const StartPosition& from) {
  std::lock_guard lock(mutex_);
  Place& place = places_[next_epoch_];
  place.partition = std::make_shared<const TopicPartition>(partition);
  place.MoveTo(from);
  return next_epoch_++;
}

std::optional<ReadEpoch> ReaderInbox::Remove(const TopicPartition& partition) {
  Lock lock(mutex_);
  const auto at = Find(partition);
  if (at == places_.end()) return std::nullopt;
  const ReadEpoch removed = at->first;
  Drop(lock, removed);
  places_.erase(at);
  return removed;
}

ReaderInbox::Places::iterator ReaderInbox::Find(const TopicPartition& partition) {
  return std::find_if(places_.begin(), places_.end(),
                      [&](const auto& item) { return *item.second.partition == partition; });
}

std::optional<NextStay> ReaderInbox::Seek(const TopicPartition& partition, const StartPosition& to,
                                          bool needs_answer) {
  Lock lock(mutex_);
  const auto at = Find(partition);
  if (at == places_.end()) return std::nullopt;
  const NextStay stay{at->first, next_epoch_++, to};
  Drop(lock, stay.old_epoch);
  auto moved = places_.extract(at);
  moved.key() = stay.new_epoch;
  moved.mapped().MoveTo(to);
  moved.mapped().needs_answer = needs_answer;
  moved.mapped().failed = false;
  moved.mapped().held.clear();  // an item that is being decoded no longer finds this place
  places_.insert(std::move(moved));
  return stay;
}

void ReaderInbox::Wake() {
  ready_.Set(true);
  changed_.notify_all();
}

Result<int> ReaderInbox::ReadyDescriptor() {
  std::lock_guard lock(mutex_);
  return ready_.Descriptor();
}

void ReaderInbox::ReturnCreditOf(const InboxItem& item) {
  if (!item.batches || item.credit_returned) return;
  const ReadCredit credit = item.credit();
  if (const auto at = places_.find(item.epoch); at != places_.end())
    at->second.held[item.address].Add({-credit.bytes, -credit.records});
  return_credit_(item.address, credit.bytes, credit.records);
}

// Removes what an epoch has in the inbox, and gives back its credit.
void ReaderInbox::Drop(Lock&, ReadEpoch epoch) {
  if (deferred_epoch_ == epoch) deferred_ = {};
  UnparkAll();
  std::erase_if(items_, [&](const InboxItem& item) {
    if (item.epoch != epoch) return false;
    ReturnCreditOf(item);
    return true;
  });
}

std::vector<ReaderPosition> ReaderInbox::positions() const {
  std::lock_guard lock(mutex_);
  std::vector<ReaderPosition> out;
  for (const auto& [epoch, place] : places_) out.push_back(place.Position());
  std::sort(out.begin(), out.end(),
            [](const auto& a, const auto& b) { return a.partition < b.partition; });
  return out;
}

Result<LogPosition> ReaderInbox::PositionOf(const TopicPartition& partition,
                                            std::chrono::milliseconds timeout) {
  Lock lock(mutex_);
  WaitFor(changed_, lock, DeadlineAfter(timeout), [&] {
    const auto at = Find(partition);
    return closed_ || at == places_.end() || at->second.opened || !at->second.refusal.ok();
  });
  const auto at = Find(partition);
  if (at == places_.end())
    return WithPartition(Error(Reason::INVALID_REQUEST, "the partition is not assigned"),
                         partition);
  const Place& place = at->second;
  if (!place.opened && closed_) return Closed("reader");
  if (!place.opened && !place.refusal.ok()) return WithPartition(place.refusal, partition);
  if (!place.opened)
    return OrInterrupted(Error(Reason::DEADLINE_EXCEEDED,
                               "no broker has accepted the reader's position; Poll reports why"));
  LogPosition position = *place.opened;
  if (place.next_offset >= 0) position.offset = place.next_offset;
  if (place.leader_epoch != 0) position.leader_epoch = place.leader_epoch;
  return position;
}

void ReaderInbox::Push(InboxItem item) {
  Lock lock(mutex_);
  const bool news_only = item.news_only();
  const auto at = places_.find(item.epoch);
  if (at != places_.end() && item.batches) at->second.held[item.address].Add(item.credit());
  if (at == places_.end() || at->second.failed) return ReturnCreditOf(item);
  if (!item.error.ok() && !at->second.opened) at->second.refusal = item.error;
  // News replaces older news, so that a program that does not poll costs nothing.
  if (news_only && !items_.empty() && items_.back().epoch == item.epoch &&
      items_.back().news_only()) {
    items_.back() = std::move(item);
  } else {
    items_.push_back(std::move(item));
  }
  ready_.Set(true);
  lock.unlock();  // Otherwise the poller wakes only to wait for the mutex.
  changed_.notify_all();
}

void ReaderInbox::NoteLog(const InboxItem& item, const std::string& topic_id,
                          int64_t high_watermark, int64_t log_start) {
  std::lock_guard lock(mutex_);
  const auto at = places_.find(item.epoch);
  if (at == places_.end()) return;
  if (!at->second.opened)
    at->second.opened = LogPosition{item.next_offset, item.leader_epoch, topic_id};
  at->second.high_watermark = high_watermark;
  if (log_start >= 0) at->second.log_start = log_start;
}

void ReaderInbox::SetTrouble(Status trouble) {
  std::lock_guard lock(mutex_);
  trouble_ = std::move(trouble);
  if (!trouble_.ok()) ready_.Set(true);
}

void ReaderInbox::Close() {
  std::lock_guard lock(mutex_);
  closed_ = true;
  UnparkAll();
  items_.clear();
  Wake();
}

void ReaderInbox::SetMaxRecords(size_t records) {
  std::lock_guard lock(mutex_);
  max_records_ = records;
}

bool ReaderInbox::HasItems() const {
  std::lock_guard lock(mutex_);
  return !items_.empty() || !deferred_.ok();
}

bool ReaderInbox::AwaitItems(MonoTime deadline) {
  Lock lock(mutex_);
  return WaitFor(changed_, lock, deadline,
                 [&] { return closed_ || !items_.empty() || !deferred_.ok(); });
}

uint64_t ReaderInbox::compacted_items() const {
  std::lock_guard lock(mutex_);
  return compacted_items_;
}

std::vector<TopicPartition> ReaderInbox::TakeCompactedPartitions() {
  const std::lock_guard lock(mutex_);
  std::vector<TopicPartition> partitions;
  for (auto& [epoch, place] : places_)
    if (std::exchange(place.compaction_untold, false)) partitions.push_back(*place.partition);
  return partitions;
}

uint64_t ReaderInbox::records_returned() const {
  std::lock_guard lock(mutex_);
  return records_;
}

uint64_t ReaderInbox::bytes_returned() const {
  std::lock_guard lock(mutex_);
  return bytes_;
}

Status WithPartition(const Status& status, const TopicPartition& partition) {
  return WithDetails(
      status, {{"topic", partition.topic}, {"partition", std::to_string(partition.partition)}});
}

std::string DescribePartition(const TopicPartition& partition) {
  return StrCat("partition ", partition.partition, " of topic ", QuoteText(partition.topic));
}

void ReaderInbox::PutBack(const InboxItem& item, size_t limit, size_t kept_from,
                          int64_t next_offset, Records* out) {
  std::vector<ReadRecord>& records = RecordsAccess::records(*out);
  const auto& keep = RecordsAccess::keep(*out);
  Records rest;
  RecordsAccess::records(rest).assign(
      std::make_move_iterator(records.begin() + static_cast<ptrdiff_t>(limit)),
      std::make_move_iterator(records.end()));
  RecordsAccess::keep(rest).assign(keep.begin() + static_cast<ptrdiff_t>(kept_from), keep.end());
  records.resize(limit);
  items_.push_front({.epoch = item.epoch,
                     .next_offset = next_offset,
                     .leader_epoch = item.leader_epoch,
                     .rest = std::make_shared<const Records>(std::move(rest))});
}

void ReaderInbox::TakeRest(InboxItem item, Place& place, int64_t until, Records* out) {
  const Records& rest = *item.rest;
  RecordsAccess::keep(*out).push_back(item.rest);
  if (out->empty())
    RecordsAccess::records(*out).reserve(std::min(rest.size() - item.rest_taken, MaxRecords()));
  for (; item.rest_taken < rest.size() && rest[item.rest_taken].offset < until; ++item.rest_taken) {
    if (out->size() >= MaxRecords()) {
      place.next_offset = rest[item.rest_taken].offset;
      return items_.push_front(std::move(item));
    }
    RecordsAccess::records(*out).push_back(RecordsAccess::Alias(rest[item.rest_taken]));
    ++records_;
  }
  place.next_offset = std::min(item.next_offset, until);
}

void ReaderInbox::PassGap(const InboxItem& item, Place& place) {
  const StartPosition next = StartPosition::Offset(item.next_offset);
  place.MoveTo(next);
  on_refetch_(item.epoch, next);
}

Status ReaderInbox::TakeOne(Lock& lock, Records* out, size_t* bytes) {
  InboxItem item = std::move(items_.front());
  items_.pop_front();
  const auto at = places_.find(item.epoch);
  if (at == places_.end()) return {};
  Place& place = at->second;
  place.answered = true;
  if (!item.error.ok()) {
    if (item.next_offset >= 0) PassGap(item, place);
    return item.error;
  }
  if (item.refetch) {
    on_refetch_(item.epoch, StartPosition::Offset(place.next_offset, place.leader_epoch));
    return {};
  }
  moved_.insert(item.epoch);
  const int64_t until = place.stop_at >= 0 ? place.stop_at : std::numeric_limits<int64_t>::max();
  if (item.next_offset > until) place.passed_stop = true;
  if (item.rest != nullptr) {
    TakeRest(std::move(item), place, until, out);
    return {};
  }
  if (item.batches == nullptr) {
    if (item.next_offset < place.next_offset || place.next_offset >= until) return {};
    place.next_offset = std::min(item.next_offset, until);
    place.leader_epoch = item.leader_epoch;
    return {};
  }
  TakeBatches(lock, std::move(item), until, out, bytes);
  return {};
}

void ReaderInbox::TakeBatches(Lock& lock, InboxItem item, int64_t until, Records* out,
                              size_t* bytes) {
  const Place& place = places_.at(item.epoch);
  const size_t received = item.decoder ? 0 : item.batches->size();
  if (!item.decoder) item.decoder = std::make_shared<BatchDecoder>(item.batches, place.partition);
  const int64_t from = place.next_offset;
  lock.unlock();  // decoding takes long, and only pollers change positions
  const size_t before = out->size();
  const size_t kept_before = RecordsAccess::keep(*out).size();
  const BatchDecoder::Part part = item.decoder->Decode(from, until, poll_bytes_ - *bytes, out);
  if (!part.status.ok()) on_bad_data_(item.epoch);
  lock.lock();
  ReturnCreditOf(item);
  item.credit_returned = true;
  const auto again = places_.find(item.epoch);
  if (again == places_.end()) {  // a seek came between
    RecordsAccess::records(*out).resize(before);
    return;
  }
  *bytes += std::max(received, part.decompressed_bytes);
  bytes_ += received;
  Place& reached = again->second;
  reached.leader_epoch = item.leader_epoch;
  if (part.compacted) {
    reached.met_compaction = reached.compaction_untold = true;
    ++compacted_items_;
  }
  if (part.status.ok()) {
    reached.next_offset = std::min(part.next_offset.value_or(item.next_offset), until);
    if (part.next_offset) items_.push_front(item);
  } else {
    if (out->size() > before) reached.next_offset = (*out)[out->size() - 1].offset + 1;
    reached.failed = true;
    Drop(lock, item.epoch);
    items_.push_front({.epoch = item.epoch, .error = part.status});  // after the records before it
  }
  // The limit may have been lowered meanwhile, below the records of earlier items.
  const size_t limit = reached.paused ? before : std::max(MaxRecords(), before);
  if (out->size() > limit) {
    const int64_t end = std::exchange(reached.next_offset, (*out)[limit].offset);
    PutBack(item, limit, kept_before, end, out);
  }
  records_ += out->size() - before;
}

std::optional<Result<Records>> ReaderInbox::TakeReady(Lock& lock) {
  Records out;
  while (true) {
    if (closed_) return Closed("reader");
    if (!deferred_.ok())
      return WithPartition(std::exchange(deferred_, Status()),
                           *places_.at(deferred_epoch_).partition);
    size_t bytes = 0;
    while (!items_.empty() && bytes < poll_bytes_ && out.size() < MaxRecords() && deferred_.ok() &&
           !closed_) {
      if (ParkFirst()) continue;
      deferred_epoch_ = items_.front().epoch;
      deferred_ = TakeOne(lock, &out, &bytes);
      if (const auto at = places_.find(deferred_epoch_); at != places_.end())
        RenewStopIfDue(at->second);
    }
    if (!out.empty()) return out;
    if (deferred_.ok() && items_.empty() && !closed_) return std::nullopt;
  }
}

Result<Records> ReaderInbox::Poll(std::chrono::milliseconds timeout) {
  const MonoTime deadline = DeadlineAfter(timeout);
  while (true) {
    std::unique_lock turn(poll_mutex_);
    Lock lock(mutex_);
    if (auto ready = TakeReady(lock)) return *std::move(ready);
    ready_.Set(false);
    if (AtStopLocked()) return Records();
    turn.unlock();
    const auto more = [&] { return closed_ || !items_.empty() || AtStopLocked(); };
    if (WaitFor(changed_, lock, deadline, more)) continue;
    if (StopRequested()) return Interrupted(RequestOutcome::kNotApplied);
    if (!trouble_.ok()) return trouble_;
    return Records();
  }
}

Result<Records> ReaderInbox::Take(std::vector<ReaderPosition>* reached, size_t most,
                                  size_t most_by_default) {
  std::unique_lock turn(poll_mutex_);
  Lock lock(mutex_);
  moved_.clear();
  most_in_take_ = max_records_ ? most : std::min(most, most_by_default);
  auto ready = TakeReady(lock);
  most_in_take_ = std::numeric_limits<size_t>::max();
  for (const ReadEpoch epoch : moved_) {
    const auto at = places_.find(epoch);
    if (reached != nullptr && at != places_.end()) reached->push_back(at->second.Position());
  }
  return ready ? *std::move(ready) : Result<Records>(Records());
}

Status ReaderInbox::trouble() const {
  std::lock_guard lock(mutex_);
  return trouble_;
}

}  // namespace varve::client
