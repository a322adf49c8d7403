// Consumers: the consumers of one queue, their credit, and whose turn it is.
#ifndef VARVE_SERVER_QUEUES_CORE_CONSUMERS_H_
#define VARVE_SERVER_QUEUES_CORE_CONSUMERS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "server/queues/core/step.h"
#include "varve/state/v1/queue_store.pb.h"

namespace varve::server::queues {

struct ConsumerId {
  uint64_t session = 0;
  uint64_t consumer = 0;
  auto operator<=>(const ConsumerId&) const = default;
};

// Credit is not stored: a session grants it anew after each attach.
class Consumers {
 public:
  explicit Consumers(bool single_active) : single_active_(single_active) {}

  void Add(ConsumerId id, const pb::QueueConsumerValue& value);
  void Remove(ConsumerId id);
  [[nodiscard]] size_t size() const { return all_.size(); }
  [[nodiscard]] bool contains(ConsumerId id) const { return all_.contains(id); }
  [[nodiscard]] bool has_exclusive() const;
  // Nothing unless the queue delivers to one consumer at a time, and has one.
  [[nodiscard]] std::optional<ConsumerId> single_active_consumer() const {
    if (!single_active_ || by_order_.empty()) return std::nullopt;
    return by_order_.begin()->second;
  }
  // QueueConsumerValue.order for a new consumer.
  [[nodiscard]] uint64_t next_order() const;
  // In the order in which they were added.
  [[nodiscard]] std::vector<ConsumerId> List() const;

  void Grant(ConsumerId id, const pb::QueueCredit& credit);
  // Takes all credit away. Only a consumer whose session is attached is sent notices.
  void Reset(ConsumerId id, bool attached);

  // The consumer with credit that has the highest priority and has waited longest.
  [[nodiscard]] std::optional<ConsumerId> Next() const;
  // How many messages the consumers can take now, if their byte credit lasts.
  [[nodiscard]] uint64_t MessageCredit() const;
  // Pays for one delivery.
  void Charge(ConsumerId id, size_t bytes);
  // Sends DRAINED and READY after the queue has delivered what it could.
  void Notify(bool messages_wait, Step& step);

 private:
  struct Consumer {
    bool exclusive = false;
    int64_t priority = 0;
    uint64_t order = 0;
    uint64_t turn = 0;
    int64_t messages = 0;  // negative if more was withdrawn than it had left
    int64_t bytes = 0;
    bool drain = false;
    bool overlaps = false;
    bool wants_ready = false;
  };
  // Updates the indexes after a change. Call Unlist before one that affects the turn.
  void Enlist(ConsumerId id, const Consumer& consumer);
  void Unlist(ConsumerId id, const Consumer& consumer);
  [[nodiscard]] bool IsActive(ConsumerId id) const;

  const bool single_active_;
  std::map<ConsumerId, Consumer> all_;
  std::map<uint64_t, ConsumerId> by_order_;
  std::map<std::pair<int64_t, uint64_t>, ConsumerId> with_credit_;  // by -priority and turn
  std::set<ConsumerId> draining_;
  std::set<ConsumerId> awaiting_ready_;
  uint64_t turns_ = 0;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_CONSUMERS_H_
