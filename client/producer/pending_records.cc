#include "client/producer/pending_records.h"

#include <utility>

#include "client/core/waiting.h"

namespace varve::client {
namespace {

constexpr int kNewestCountBits = 32;

uint64_t NewestCount(uint64_t newest) { return static_cast<uint32_t>(newest); }

}  // namespace

FlushTicket PendingRecords::Add() {
  const auto low_bits = static_cast<uint32_t>(newest_.fetch_add(1) >> kNewestCountBits);
  // A flush may be beginning, so the two numbers can differ a little in either direction.
  const FlushNumber near = next_flush_.load();
  const auto distance = static_cast<int32_t>(low_bits - static_cast<uint32_t>(near));
  const FlushNumber flush = near + static_cast<FlushNumber>(int64_t{distance});
  return {flush, flush};
}

FlushTicket PendingRecords::AddFollowUp(const FlushTicket& parent, bool parent_failed) {
  const std::lock_guard lock(mutex_);
  const FlushTicket ticket = parent_failed ? parent : FlushTicket{next_flush_, parent.sent_before};
  if (ticket.awaited_from == next_flush_) {
    ++newest_;
  } else {
    ++older_[ticket.awaited_from];
  }
  return ticket;
}

void PendingRecords::Remove(std::span<const OriginRun> runs) {
  const std::lock_guard lock(mutex_);
  uint64_t newest = 0;
  bool emptied = false;
  for (const OriginRun& run : runs) {
    const FlushNumber flush = run.origin.ticket.awaited_from;
    if (flush == next_flush_) {
      newest += run.records;
    } else if ((older_.at(flush) -= run.records) == 0) {
      older_.erase(flush);
      emptied = true;
    }
  }
  if (NewestCount(newest_.fetch_sub(newest)) == newest || emptied) NotifyFlushes();
}

uint64_t PendingRecords::count(FlushNumber up_to) const {
  const std::lock_guard lock(mutex_);
  return CountLocked(up_to);
}

FlushNumber PendingRecords::BeginFlush() {
  const std::lock_guard lock(mutex_);
  const FlushNumber flush = next_flush_++;
  const uint64_t records = NewestCount(newest_.exchange((flush + 1) << kNewestCountBits));
  if (records > 0) older_[flush] = records;
  return flush;
}

uint64_t PendingRecords::Await(FlushNumber flush, MonoTime deadline) {
  std::unique_lock lock(mutex_);
  if (WaitFor(reported_, lock, deadline, [&] { return IsReported(flush); })) return 0;
  return CountLocked(flush);
}

void PendingRecords::WhenReported(FlushNumber flush, std::function<void()> done) {
  const std::lock_guard lock(mutex_);
  waiting_[flush] = std::move(done);
  NotifyFlushes();
}

void PendingRecords::Cancel(FlushNumber flush) {
  const std::lock_guard lock(mutex_);
  waiting_.erase(flush);
}

bool PendingRecords::IsReported(FlushNumber flush) const {
  if (!older_.empty() && older_.begin()->first <= flush) return false;
  return flush < next_flush_ || NewestCount(newest_) == 0;
}

uint64_t PendingRecords::CountLocked(FlushNumber up_to) const {
  uint64_t records = up_to < next_flush_ ? 0 : NewestCount(newest_);
  for (auto at = older_.begin(); at != older_.end() && at->first <= up_to; ++at)
    records += at->second;
  return records;
}

void PendingRecords::NotifyFlushes() {
  while (!waiting_.empty() && IsReported(waiting_.begin()->first))
    waiting_.extract(waiting_.begin()).mapped()();
  reported_.notify_all();
}

}  // namespace varve::client
