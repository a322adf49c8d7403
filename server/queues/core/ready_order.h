// ReadyOrder: the order in which a queue delivers its ready messages.
#ifndef VARVE_SERVER_QUEUES_CORE_READY_ORDER_H_
#define VARVE_SERVER_QUEUES_CORE_READY_ORDER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>

#include "server/queues/core/lane.h"
#include "server/queues/core/taken_messages.h"

namespace varve::server::queues {

using Lanes = std::map<uint32_t, Lane, std::greater<>>;  // by priority

// Walks through the ready messages and changes nothing. It is valid until they change.
//
// Priorities are strict, and a requeued message precedes its lane. With `weighted` priorities,
// those of a quorum queue in RabbitMQ 4.2, all requeued messages come first, and every third turn
// goes to the older one of the two lanes' heads. Messages that yield share one delivery in ten.
class ReadyOrder {
 public:
  static constexpr uint32_t kNormalLane = 0;
  static constexpr uint32_t kHighLane = 1;
  static constexpr uint32_t kLaneTurns = 3;
  static constexpr uint32_t kPassesPerTurn = 9;
  struct Turns {
    uint32_t lane = 0;    // messages that have left weighted lanes, modulo kLaneTurns
    uint32_t passes = 0;  // deliveries that have passed the first message that yields
  };

  ReadyOrder(const Lanes& lanes, const TakenMessages& taken, bool weighted, Turns turns);

  // Nullopt at the end, or if `unread_lane` has to be read first.
  std::optional<Taken> Next();
  [[nodiscard]] std::optional<uint32_t> unread_lane() const { return unread_lane_; }

 private:
  std::optional<Taken> NextStrict();
  std::optional<Taken> NextWeighted();
  // The message at `*position` of the lane, which it then passes.
  std::optional<Taken> TakeFrom(Lanes::const_iterator lane, size_t* position);

  const Lanes& lanes_;
  const TakenMessages& taken_;
  const bool weighted_;
  Turns turns_;
  std::set<uint64_t, TakenMessages::DeliveryOrder>::const_iterator requeued_;
  TakenMessages::Timeline::const_iterator yielding_;
  Lanes::const_iterator lane_;  // the highest that may have a message left
  size_t position_ = 0;         // within `lane_`, or within the high lane if they are weighted
  size_t normal_position_ = 0;
  std::optional<uint32_t> unread_lane_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_READY_ORDER_H_
