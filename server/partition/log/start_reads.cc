#include "server/partition/log/start_reads.h"

#include <algorithm>

namespace varve::server {

void StartReads::Add(const StartRead& read, WallTime now) {
  std::erase_if(reads_, [&read](const TimedRead& earlier) {
    return earlier.read.reader == read.reader && earlier.read.offset == read.offset;
  });
  if (reads_.size() == kMaxReads) reads_.erase(reads_.begin());
  reads_.push_back({read, now});
}

bool StartReads::BeganAtStart(uint32_t reader, WallTime since) const {
  constexpr int64_t kClockToleranceMs = 1000;
  return std::ranges::any_of(reads_, [reader, since](const TimedRead& timed) {
    return timed.read.reader == reader && timed.read.offset == timed.read.log_start &&
           timed.time + kClockToleranceMs >= since;
  });
}

std::vector<StartRead> StartReads::Overtaken() const {
  std::vector<StartRead> overtaken;
  for (const TimedRead& timed : reads_)
    if (timed.read.offset < timed.read.log_start) overtaken.push_back(timed.read);
  return overtaken;
}

}  // namespace varve::server
