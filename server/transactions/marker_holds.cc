#include "server/transactions/marker_holds.h"

#include <algorithm>

#include "common/base/error.h"

namespace varve::server {

void MarkerHolds::Reset(Term term) {
  holds_.clear();
  last_id_ = std::max<uint64_t>(last_id_, term.value() << 32);
}

absl::StatusOr<uint64_t> MarkerHolds::Hold(MonoTime now, const TopicId& topic, const Holder& holder,
                                           Nanos duration,
                                           const std::vector<MissingMarker>& missing) {
  std::erase_if(holds_, [now](const auto& entry) { return entry.second.until <= now; });
  const auto [at, begins] = holds_.try_emplace(topic);
  TopicHold& hold = at->second;
  if (begins) {
    hold.id = ++last_id_;
    hold.until = now + std::min(duration, kLongestMarkerHold);
    for (const MissingMarker& one : missing)
      hold.decided_before.emplace(one.marker.pair, one.marker.decision);
  }
  hold.holders.insert(holder);
  for (const MissingMarker& one : missing)
    if (one.partition.topic == topic && !Delays(now, one))
      return MakeError(Reason::CONCURRENT_TRANSACTIONS, "a transaction's markers are in flight");
  return hold.id;
}

uint64_t MarkerHolds::Release(MonoTime now, const TopicId& topic, const Holder& holder) {
  const auto at = holds_.find(topic);
  if (at == holds_.end() || at->second.holders.erase(holder) == 0) return 0;
  const uint64_t id = now < at->second.until ? at->second.id : 0;
  if (at->second.holders.empty()) holds_.erase(at);
  return id;
}

bool MarkerHolds::Delays(MonoTime now, const MissingMarker& missing) const {
  const auto at = holds_.find(missing.partition.topic);
  return at != holds_.end() && now < at->second.until &&
         !at->second.decided_before.contains({missing.marker.pair, missing.marker.decision});
}

}  // namespace varve::server
