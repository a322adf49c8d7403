#include "server/service/subscribe_lane.h"

#include <algorithm>

#include "common/base/limits.h"

namespace varve::server {

// A client that seeks without ever reading makes tickets stale.
void SubscribeLane::Push(SubscribeTicket ticket, size_t handles, IsLive is_live) {
  if (ready_.size() > 2 * handles + 64)
    std::erase_if(ready_, [&](const SubscribeTicket& queued) { return !is_live(queued); });
  ready_.push_back(ticket);
}

bool SubscribeLane::HasTurn(IsLive is_live) {
  if (busy_) return false;
  while (!ready_.empty() && !is_live(ready_.front())) ready_.pop_front();
  return !ready_.empty();
}

std::optional<SubscribeLane::Read> SubscribeLane::BeginRead(size_t max_bytes) {
  if (!Reserve(std::max(max_bytes, needed_bytes_))) {
    // The gate grants this much to a client that holds little, even when the budget is used up.
    if (max_bytes <= limits::kMaxSubscribeMessageBytes) return std::nullopt;
    max_bytes = limits::kMaxSubscribeMessageBytes;
    if (!Reserve(std::max(max_bytes, needed_bytes_))) return std::nullopt;
  }
  busy_ = true;
  const SubscribeTicket ticket = ready_.front();
  ready_.pop_front();
  return Read{ticket, max_bytes};
}

bool SubscribeLane::HoldResult(size_t bytes) {
  const bool held = bytes <= reserved_bytes_ || Reserve(bytes);
  needed_bytes_ = held ? 0 : bytes;
  return held;
}

void SubscribeLane::ReleaseMemory() {
  memory_ = MemoryPermit();
  reserved_bytes_ = 0;
}

bool SubscribeLane::Reserve(size_t bytes) {
  ReleaseMemory();
  absl::StatusOr<MemoryPermit> reserved = gate_.Reserve(client_, MemoryUse::kReplies, bytes);
  if (!reserved.ok()) return false;
  memory_ = *std::move(reserved);
  reserved_bytes_ = bytes;
  return true;
}

}  // namespace varve::server
