#include "server/partition/log/log_end_cache.h"

namespace varve::server {
namespace {

Offset ReadableEnd(const LogBounds& bounds, Isolation isolation) {
  return isolation == Isolation::kReadCommitted ? bounds.last_stable : bounds.high_watermark;
}

}  // namespace

// Only a read-committed read has waited for the state from which the last stable offset follows.
bool LogEndCache::Row::Answers(const Read& other) const {
  return valid && other.from.offset == read.from.offset &&
         (other.from.leader_epoch == Term{} || other.from.leader_epoch == read.from.leader_epoch) &&
         (other.isolation == read.isolation || read.isolation == Isolation::kReadCommitted) &&
         other.from.offset >= ReadableEnd(answer.bounds, other.isolation);
}

void LogEndCache::Store(GroupId group, const Read& read, const Answer& answer, MonoTime now) {
  Row& row = rows_[group];
  row.valid = true;
  row.expires = now + kLifetime;
  row.read = read;
  row.answer = answer;
}

const LogEndCache::Answer* LogEndCache::Find(GroupId group, const Read& read, MonoTime now) const {
  const auto at = rows_.find(group);
  if (at == rows_.end() || now >= at->second.expires || !at->second.Answers(read)) return nullptr;
  return &at->second.answer;
}

bool LogEndCache::AwaitAbove(GroupId group, Offset offset, Isolation isolation, const Wake& wake) {
  const auto at = rows_.find(group);
  if (at == rows_.end() || !at->second.Answers({{offset, Term{}}, isolation})) return false;
  std::vector<Waiter>& waiters = at->second.waiters;
  std::erase_if(waiters, [](const Waiter& waiter) { return waiter.wake.expired(); });
  if (waiters.size() >= kMaxWaitersPerRow) return false;
  waiters.push_back({offset, isolation, wake});
  return true;
}

bool LogEndCache::Update(GroupId group, const LogBounds& bounds) {
  const auto at = rows_.find(group);
  if (at == rows_.end()) return false;
  Row& row = at->second;
  row.valid = false;
  std::erase_if(row.waiters, [&](const Waiter& waiter) {
    if (ReadableEnd(bounds, waiter.isolation) <= waiter.beyond) return waiter.wake.expired();
    Notify(waiter);
    return true;
  });
  if (!row.waiters.empty()) return true;
  rows_.erase(at);
  return false;
}

void LogEndCache::Remove(GroupId group) {
  const auto at = rows_.find(group);
  if (at == rows_.end()) return;
  for (const Waiter& waiter : at->second.waiters) Notify(waiter);
  rows_.erase(at);
}

void LogEndCache::Notify(const Waiter& waiter) {
  if (auto wake = waiter.wake.lock()) shard_.Post([wake = std::move(wake)] { (*wake)(); });
}

}  // namespace varve::server
