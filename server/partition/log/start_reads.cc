#include "server/partition/log/start_reads.h"

#include <algorithm>

namespace varve::server {
namespace {

// Some clients ask for the end even if they begin at the start, and then read there at once.
constexpr int64_t kStartAfterEndMs = 250;

}  // namespace

void StartReads::Remember(std::vector<Request>& list, const Request& request) {
  std::erase_if(list, [&request](const Request& earlier) {
    return earlier.reader == request.reader && earlier.offset == request.offset;
  });
  if (list.size() == kMaxReads) list.erase(list.begin());
  list.push_back(request);
}

std::optional<StartReads::Start> StartReads::StartOf(uint32_t reader, WallTime since,
                                                     WallTime now) const {
  const auto first_since = [&](WallTime time) -> std::optional<Start> {
    const auto matches = [reader, time](const Request& request) {
      return request.reader == reader && request.time >= time;
    };
    const auto start = std::ranges::find_if(starts_, matches);
    const auto end = std::ranges::find_if(ends_, matches);
    if (start != starts_.end() &&
        (end == ends_.end() || start->time <= end->time + kStartAfterEndMs))
      return Start{start->offset, /*is_final=*/true};
    if (end == ends_.end()) return std::nullopt;
    return Start{end->offset, /*is_final=*/now > end->time + kStartAfterEndMs};
  };
  if (const auto start = first_since(since)) return start;
  // This clock may be behind, or the request may be that of another group's member.
  const auto earlier = first_since(since - kReadClockToleranceMs);
  return earlier ? std::optional(Start{earlier->offset, /*is_final=*/false}) : std::nullopt;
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
