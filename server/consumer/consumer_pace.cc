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

ConsumerPace::ConsumerPace(Nanos progress_timeout)
    : longest_wait_(progress_timeout / kRaisesPerTimeout), limit_(kFirstPacedRecords) {}

void ConsumerPace::NoteReport(MonoTime now, const Reply& reply) {
  if (parallel_) return;
  const Nanos taken = now - reply.sent;
  last_work_ = now - reply.oldest_since;
  quickest_report_ = std::min(quickest_report_.value_or(taken), taken);
  recent_.push_back({now, reply.records});
  recent_records_ += reply.records;
  // A distant client also needs the records that are on their way.
  const Nanos interval = std::max(kPaceInterval, *quickest_report_);
  while (now - recent_.front().at >= interval || std::ssize(recent_) > kUnprovenRecords) {
    recent_records_ -= recent_.front().records;
    recent_.pop_front();
  }
  // Many reports at once do not prove that their work was quick.
  const int64_t proven = reply.held * kSecond / std::max<Nanos>(taken, 1);
  limit_ = std::min(2 * recent_records_, std::clamp(proven, kUnprovenRecords, kMostRecords));
}

void ConsumerPace::NoteParallelWork() {
  parallel_ = true;
  limit_ = kUnprovenRecords;
}

void ConsumerPace::NoteWait(MonoTime now, MonoTime since) {
  const Nanos patience = std::min(std::max(kWaitBeforeRaise, 2 * last_work_), longest_wait_);
  if (limit_ >= kUnprovenRecords || now - std::max(since, raised_at_) < patience) return;
  raised_at_ = now;
  limit_ = std::min(2 * limit_, kUnprovenRecords);
}

}  // namespace varve::server
