// ReaderInbox: what happens to the items of paused partitions.
#include <iterator>
#include <utility>

#include "client/consumer/reader_inbox.h"

namespace varve::client {

std::optional<ReadEpoch> ReaderInbox::Pause(const TopicPartition& partition, bool paused) {
  std::lock_guard lock(mutex_);
  const auto at = Find(partition);
  if (at == places_.end()) return std::nullopt;
  const ReadEpoch epoch = at->first;
  if (std::exchange(at->second.paused, paused) == paused) return epoch;
  if (!paused) {
    UnparkAll();
    Wake();
  } else if (deferred_epoch_ == epoch && !deferred_.ok()) {
    items_.push_front({.epoch = epoch, .error = std::exchange(deferred_, Status())});
  }
  return epoch;
}

bool ReaderInbox::ParkFirst() {
  InboxItem& item = items_.front();
  const auto at = places_.find(item.epoch);
  if (at == places_.end() || !at->second.paused) return false;
  InboxItem*& last = at->second.last_parked;
  if (item.news_only() && last == nullptr) return false;  // its position skips no record
  if (item.news_only() && last->news_only()) {
    *last = std::move(item);
  } else {
    last = &parked_.emplace_back(std::move(item));
  }
  items_.pop_front();
  return true;
}

// This restores the order of arrival. The next Poll parks again what is still paused.
void ReaderInbox::UnparkAll() {
  if (parked_.empty()) return;
  std::move(parked_.rbegin(), parked_.rend(), std::front_inserter(items_));
  parked_.clear();
  for (auto& [epoch, place] : places_) place.last_parked = nullptr;
}

std::set<ReadEpoch> ReaderInbox::PausedThatBlockOthers(const ReadCredit& window) const {
  std::map<std::string, ReadCredit> paused;
  bool reading = false;
  for (const auto& [epoch, place] : places_) {
    reading = reading || !place.paused;
    if (!place.paused) continue;
    for (const auto& [address, credit] : place.held) paused[address].Add(credit);
  }
  if (!reading) return {};
  const ReadCredit half{window.bytes / 2, window.records / 2};
  std::set<ReadEpoch> blocking;
  for (const auto& [epoch, place] : places_) {
    for (const auto& [address, credit] : place.held)
      if (place.paused && credit.bytes > 0 && paused[address].Reaches(half)) blocking.insert(epoch);
  }
  return blocking;
}

std::vector<ReadEpoch> ReaderInbox::SuspendPaused(const ReadCredit& window) {
  std::lock_guard lock(mutex_);
  const std::set<ReadEpoch> suspended = PausedThatBlockOthers(window);
  if (suspended.empty()) return {};
  UnparkAll();
  std::map<std::string, ReadCredit> kept;
  for (const InboxItem& item : items_)
    if (item.credit_returned) kept[item.address].Add(item.credit());
  std::set<ReadEpoch> truncated;  // the rest of their items will be fetched again
  for (InboxItem& item : std::exchange(items_, {})) {
    if (suspended.contains(item.epoch) && !item.credit_returned) {
      ReturnCreditOf(item);
      item.credit_returned = true;
      const bool too_much = item.batches && kept[item.address].Reaches(window);
      if (too_much || item.refetch || !item.error.ok()) truncated.insert(item.epoch);
      if (truncated.contains(item.epoch)) continue;
      kept[item.address].Add(item.credit());
    }
    items_.push_back(std::move(item));
  }
  for (const ReadEpoch epoch : suspended) items_.push_back({.epoch = epoch, .refetch = true});
  return {suspended.begin(), suspended.end()};
}

}  // namespace varve::client
