// MarkerHolds: short pauses in which a coordinator writes no transaction marker to a topic.
#ifndef VARVE_SERVER_TRANSACTIONS_MARKER_HOLDS_H_
#define VARVE_SERVER_TRANSACTIONS_MARKER_HOLDS_H_

#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "server/transactions/transaction_core.h"

namespace varve::server {

inline constexpr Nanos kLongestMarkerHold = 16 * kSecond;

// While every coordinator holds a topic, each transaction has all of its markers there or none.
// Positions that are read from the topic's partitions meanwhile therefore split no transaction.
//
// A pure state machine, kept only in the leader's memory. Overlapping holders of a topic share one
// hold and cannot extend it, so a marker waits for one hold at most.
class MarkerHolds {
 public:
  using Holder = std::pair<NodeId, uint64_t>;

  // Ends all holds. Ids from another term never match those of this one.
  void Reset(Term term);
  // Holds back the markers of transactions that are decided from now on. Returns the hold's id, or
  // CONCURRENT_TRANSACTIONS while `missing` has markers of earlier ones; then call again.
  absl::StatusOr<uint64_t> Hold(MonoTime now, const TopicId& topic, const Holder& holder,
                                Nanos duration, const std::vector<MissingMarker>& missing);
  // Returns the id of the hold that has lasted until now, or 0 if the holder has none.
  uint64_t Release(MonoTime now, const TopicId& topic, const Holder& holder);
  [[nodiscard]] bool Delays(MonoTime now, const MissingMarker& missing) const;

 private:
  struct TopicHold {
    uint64_t id = 0;
    MonoTime until;
    std::set<Holder> holders;
    std::set<std::pair<ProducerPair, uint64_t>> decided_before;
  };

  uint64_t last_id_ = 0;
  std::map<TopicId, TopicHold> holds_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_TRANSACTIONS_MARKER_HOLDS_H_
