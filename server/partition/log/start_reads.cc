#include "server/partition/log/start_reads.h"

#include <algorithm>

namespace varve::server {
namespace {

constexpr int64_t kClockToleranceMs = 1000;

}  // namespace

void StartReads::Remember(std::vector<TimedRead>& list, const TimedRead& timed) {
  std::erase_if(list, [&timed](const TimedRead& earlier) {
    return earlier.read.reader == timed.read.reader && earlier.read.offset == timed.read.offset;
  });
  if (list.size() == kMaxReads) list.erase(list.begin());
  list.push_back(timed);
}

void StartReads::Add(const StartRead& read, WallTime now) { Remember(reads_, {read, now}); }

void StartReads::AddEnd(uint32_t reader, Offset end, WallTime now) {
  Remember(ends_, {{.reader = reader, .offset = end, .log_start = {}}, now});
}

bool StartReads::BeganAtStart(uint32_t reader, WallTime since) const {
  return std::ranges::any_of(reads_, [reader, since](const TimedRead& timed) {
    return timed.read.reader == reader && timed.read.offset == timed.read.log_start &&
           timed.time + kClockToleranceMs >= since;
  });
}

std::optional<Offset> StartReads::FirstEnd(uint32_t reader, WallTime since) const {
  for (const TimedRead& timed : ends_)
    if (timed.read.reader == reader && timed.time + kClockToleranceMs >= since)
      return timed.read.offset;
  return std::nullopt;
}

std::vector<StartRead> StartReads::Overtaken() const {
  std::vector<StartRead> overtaken;
  for (const TimedRead& timed : reads_)
    if (timed.read.offset < timed.read.log_start) overtaken.push_back(timed.read);
  return overtaken;
}

}  // namespace varve::server
