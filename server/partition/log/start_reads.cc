#include "server/partition/log/start_reads.h"

#include <algorithm>

namespace varve::server {

void StartReads::AddStart(const Request& read, Offset previous) {
  for (auto at = starts_.rbegin(); at != starts_.rend(); ++at) {
    if (at->reader != read.reader || at->offset != previous) continue;
    if (read.time > at->time + kSeekAfterStartMs) break;
    at->offset = read.offset;
    return;
  }
  if (starts_.size() == kMaxReads) starts_.erase(starts_.begin());
  starts_.push_back(read);
}

std::optional<StartReads::Start> StartReads::StartOf(uint32_t reader, WallTime since) const {
  const auto first_since = [&](WallTime time) {
    return std::ranges::find_if(starts_, [reader, time](const Request& request) {
      return request.reader == reader && request.time >= time;
    });
  };
  if (const auto start = first_since(since); start != starts_.end())
    return Start{start->offset, /*is_certain=*/true};
  // This clock may be behind, or the request may be that of another group's member.
  const auto earlier = first_since(since - kReadClockToleranceMs);
  return earlier == starts_.end() ? std::nullopt : std::optional(Start{earlier->offset});
}

void StartReads::AddRefused(const RefusedRead& read) {
  const auto is_same = [&read](const RefusedRead& earlier) {
    return earlier.offset == read.offset && earlier.log_start == read.log_start;
  };
  if (std::ranges::any_of(refused_, is_same)) return;
  if (refused_.size() == kMaxReads) refused_.erase(refused_.begin());
  refused_.push_back(read);
}

}  // namespace varve::server
