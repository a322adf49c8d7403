// How a reader finds its stop, and moves it when compaction has removed records before it.
#include <algorithm>
#include <utility>

#include "client/consumer/read_end.h"
#include "client/consumer/reader_core.h"
#include "client/core/status_mapping.h"

namespace varve::client {

Status ReaderCore::StopAtEnd(std::optional<std::chrono::milliseconds> timeout) {
  StopFollowing();
  const Result<std::vector<OffsetAnswer>> ends = FindReadEnds(
      core_, header_internals::PartitionsOf(inbox_->positions()), options_.isolation, timeout);
  if (!ends.ok()) return ends.status();
  const std::lock_guard change(change_mutex_);
  for (const OffsetAnswer& end : *ends) {
    const std::optional<StartPosition> dropped = inbox_->StopAt(end.partition, end.offset);
    if (Status status = dropped ? SeekLocked(end.partition, *dropped) : Status(); !status.ok())
      return status;
  }
  return {};
}

void ReaderCore::RenewStop(const StopRenewal& renewal) {
  if (closed_ || !inbox_->AwaitsRenewal(renewal)) return;
  const auto done = [renewal](ReaderCore& self, const Result<PartitionEnd>& end) {
    if (end.status().retryable()) {
      self.inbox_->SetTrouble(end.status());
      return self.After(kSecond, [renewal](ReaderCore& again) { again.RenewStop(renewal); });
    }
    self.inbox_->SetTrouble(Status());
    // A restore also leaves batches without records, but nothing has replaced those records.
    const Result<int64_t> stop =
        end.ok() ? Result<int64_t>(end->compacted ? end->offset : 0) : end.status();
    std::unique_lock change(self.change_mutex_);
    if (const std::optional<StartPosition> dropped = self.inbox_->FinishRenewal(renewal, stop))
      (void)self.SeekLocked(renewal.partition, *dropped);
    change.unlock();
    self.Deliver();
    // The callback may have looked at AtStop in vain after the last records.
    const CallbackGate::Pass pass(*self.callbacks_);
    if (const Reader::RecordsCallback callback = self.callback_;
        pass && callback && self.inbox_->AtStop())
      self.core_->RunCallback("a records callback", [&] { callback(Records()); });
  };
  LookUpPartitionEnd(*core_, renewal.partition, options_.isolation,
                     core_->options().request_timeout, IfAlive(done));
}

std::optional<StartPosition> ReaderInbox::StopAt(const TopicPartition& partition, int64_t offset) {
  const std::lock_guard turn(poll_mutex_);
  Lock lock(mutex_);
  stopping_ = true;
  Wake();
  const auto at = Find(partition);
  if (at == places_.end()) return std::nullopt;
  at->second.rounds = 0;
  at->second.CancelRenewal();
  return MoveStop(lock, at, offset);
}

std::optional<StartPosition> ReaderInbox::MoveStop(Lock& lock, Places::iterator at,
                                                   int64_t offset) {
  Place& place = at->second;
  place.stop_at = offset;
  RenewStopIfDue(place);
  if (!place.passed_stop) return std::nullopt;
  place.failed = true;  // until the seek
  Drop(lock, at->first);
  return StartPosition::Offset(place.next_offset, place.leader_epoch);
}

void ReaderInbox::RenewStopIfDue(Place& place) {
  if (!place.met_compaction || place.stop_at < 0 || place.next_offset < place.stop_at) return;
  place.met_compaction = false;
  place.renewal = ++last_renewal_;
  on_renew_stop_({*place.partition, place.renewal});
}

bool ReaderInbox::AwaitsRenewal(const StopRenewal& renewal) {
  const std::lock_guard lock(mutex_);
  const auto at = Find(renewal.partition);
  return at != places_.end() && at->second.renewal == renewal.id;
}

std::optional<StartPosition> ReaderInbox::FinishRenewal(const StopRenewal& renewal,
                                                        const Result<int64_t>& end) {
  const std::lock_guard turn(poll_mutex_);
  Lock lock(mutex_);
  const auto at = Find(renewal.partition);
  if (at == places_.end() || at->second.renewal != renewal.id) return std::nullopt;
  Place& place = at->second;
  Wake();
  const bool moves = end.ok() && *end > place.stop_at;
  if (!end.ok() || (moves && ++place.rounds >= kMostReadRounds)) {
    // The renewal stays pending, so the partition never counts as being at its stop.
    items_.push_back({.epoch = at->first,
                      .error = end.ok() ? OvertakenByCompaction(renewal.partition) : end.status()});
    return std::nullopt;
  }
  place.renewal = 0;
  return moves ? MoveStop(lock, at, *end) : std::nullopt;
}

bool ReaderInbox::AtStopLocked() const {
  if (!stopping_ || !deferred_.ok()) return false;
  return std::all_of(places_.begin(), places_.end(), [](const auto& item) {
    const Place& place = item.second;
    if (place.stop_at < 0 || place.next_offset < place.stop_at || place.renewal != 0) return false;
    // An offset beyond the stop may be outside the log, which only the broker can tell.
    return (place.next_offset == place.stop_at && !place.needs_answer) || place.answered ||
           place.paused;
  });
}

bool ReaderInbox::AtStop() const {
  std::lock_guard lock(mutex_);
  return AtStopLocked();
}

}  // namespace varve::client
