#include "server/consumer/consumer_pace.h"

#include <algorithm>

namespace varve::server {
namespace {

constexpr int64_t kFirstPacedRecords = 8;
// The client may hold twice what it has reported in this time.
constexpr Nanos kPaceInterval = 500 * kMillisecond;
constexpr Nanos kWaitBeforeRaise = 2 * kSecond;
// A client that waits for more records must get them all within its progress timeout.
constexpr int64_t kRaisesPerTimeout = 16;

}  // namespace

ConsumerPace::ConsumerPace(int64_t most_records, Nanos progress_timeout)
    : most_records_(most_records),
      longest_wait_(progress_timeout / kRaisesPerTimeout),
      limit_(std::min(kFirstPacedRecords, most_records)) {}

void ConsumerPace::NoteReport(MonoTime now, MonoTime sent, MonoTime begun, int64_t records) {
  if (parallel_) return;
  last_work_ = now - begun;
  quickest_report_ = std::min(quickest_report_.value_or(now - sent), now - sent);
  recent_.push_back({now, records});
  recent_records_ += records;
  // A distant client also needs the records that are on their way.
  const Nanos interval = std::max(kPaceInterval, *quickest_report_);
  while (now - recent_.front().at >= interval || std::ssize(recent_) > most_records_) {
    recent_records_ -= recent_.front().records;
    recent_.pop_front();
  }
  limit_ = std::min(2 * recent_records_, most_records_);
}

void ConsumerPace::NoteParallelWork() {
  parallel_ = true;
  limit_ = most_records_;
}

void ConsumerPace::NoteWait(MonoTime now, MonoTime since) {
  const Nanos patience = std::min(std::max(kWaitBeforeRaise, 2 * last_work_), longest_wait_);
  if (now - std::max(since, raised_at_) < patience) return;
  raised_at_ = now;
  limit_ = std::min(2 * limit_, most_records_);
}

}  // namespace varve::server
