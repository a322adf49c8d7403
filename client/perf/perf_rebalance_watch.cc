#include "client/perf/perf_rebalance_watch.h"

#include <algorithm>
#include <map>

namespace varve::cli {
namespace {

// Members hear of a change within milliseconds: after so long without one, none is under way.
constexpr std::chrono::seconds kQuietTime{1};

}  // namespace

void RebalanceWatch::Assigned(uint32_t member, const Partitions& partitions, Time now) {
  std::lock_guard lock(mutex_);
  for (const TopicPartition& partition : partitions)
    places_.at(partition.partition).member = member;
  changed_ = now;
}

void RebalanceWatch::Taken(uint32_t member, const Partitions& partitions, Time now) {
  std::lock_guard lock(mutex_);
  for (const TopicPartition& partition : partitions) {
    Place& place = places_.at(partition.partition);
    // Who lost it may hear of that when the next one has it already.
    if (place.member == member) GiveUp(&place, now);
  }
}

void RebalanceWatch::Gone(uint32_t member, Time now) {
  std::lock_guard lock(mutex_);
  for (Place& place : places_)
    if (place.member == member) GiveUp(&place, now);
}

void RebalanceWatch::GiveUp(Place* place, Time now) {
  place->member.reset();
  if (!place->given_up) place->given_up = now;
  ++place->taken;
  changed_ = now;
}

void RebalanceWatch::Delivered(uint32_t member, uint32_t partition, Time now) {
  std::lock_guard lock(mutex_);
  ++records_;
  Place& place = places_.at(partition);
  if (place.delivered) place.longest = std::max<Nanoseconds>(place.longest, now - *place.delivered);
  place.delivered = now;
  // A member that goes may have had this record under way.
  if (!place.given_up || place.member != member) return;
  place.handover = std::max<Nanoseconds>(place.handover, now - *place.given_up);
  place.given_up.reset();
}

bool RebalanceWatch::Settled(uint32_t members, Time now) const {
  std::lock_guard lock(mutex_);
  if (now - changed_ < kQuietTime) return false;
  std::map<uint32_t, uint32_t> loads;
  for (const Place& place : places_) {
    if (!place.member || !place.delivered || place.given_up) return false;
    ++loads[*place.member];
  }
  if (loads.size() != members) return false;
  const auto [least, most] = std::minmax_element(
      loads.begin(), loads.end(), [](const auto& a, const auto& b) { return a.second < b.second; });
  return most->second - least->second <= 1;
}

uint64_t RebalanceWatch::records() const {
  std::lock_guard lock(mutex_);
  return records_;
}

void RebalanceWatch::Begin() {
  std::lock_guard lock(mutex_);
  for (Place& place : places_) {
    place.former = place.member;
    place.longest = place.handover = Nanoseconds(0);
    place.taken = 0;
  }
}

RebalanceFigures RebalanceWatch::End(std::optional<uint32_t> mover, Time now) const {
  std::lock_guard lock(mutex_);
  RebalanceFigures out;
  for (const Place& place : places_) {
    Nanoseconds longest = place.longest;
    if (place.delivered) longest = std::max<Nanoseconds>(longest, now - *place.delivered);
    const auto stood = static_cast<uint64_t>(longest.count());
    if (mover && (place.former == mover || place.member == mover)) {
      out.moved.Record(stood);
      out.handover.Record(static_cast<uint64_t>(place.handover.count()));
    } else {
      out.staying.Record(stood);
      out.needless += place.taken;
    }
  }
  return out;
}

}  // namespace varve::cli
