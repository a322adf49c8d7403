#include "server/queues/core/consumers.h"

#include <algorithm>
#include <limits>

namespace varve::server::queues {

void Consumers::Add(ConsumerId id, const pb::QueueConsumerValue& value) {
  all_[id] = Consumer{value.exclusive(), value.priority(), value.order(), ++turns_};
  by_order_[value.order()] = id;
}

void Consumers::Remove(ConsumerId id) {
  const auto found = all_.find(id);
  if (found == all_.end()) return;
  Unlist(id, found->second);
  by_order_.erase(found->second.order);
  all_.erase(found);
}

bool Consumers::has_exclusive() const { return !all_.empty() && all_.begin()->second.exclusive; }

uint64_t Consumers::next_order() const {
  return by_order_.empty() ? 0 : by_order_.rbegin()->first + 1;
}

std::vector<ConsumerId> Consumers::List() const {
  std::vector<ConsumerId> ids;
  ids.reserve(by_order_.size());
  for (const auto& [order, id] : by_order_) ids.push_back(id);
  return ids;
}

void Consumers::Enlist(ConsumerId id, const Consumer& consumer) {
  if (consumer.messages > 0 && consumer.bytes > 0)
    with_credit_[{-consumer.priority, consumer.turn}] = id;
  if (consumer.messages > 0 && consumer.drain) draining_.insert(id);
  if (consumer.messages <= 0 && consumer.wants_ready) awaiting_ready_.insert(id);
}

void Consumers::Unlist(ConsumerId id, const Consumer& consumer) {
  with_credit_.erase({-consumer.priority, consumer.turn});
  draining_.erase(id);
  awaiting_ready_.erase(id);
}

void Consumers::Grant(ConsumerId id, const pb::QueueCredit& credit) {
  constexpr int64_t kMaxBytes = std::numeric_limits<int64_t>::max() / 2;
  constexpr int64_t kMaxMessages = std::numeric_limits<uint32_t>::max();
  Consumer& consumer = all_.at(id);
  Unlist(id, consumer);
  consumer.messages = std::clamp<int64_t>(
      consumer.messages + credit.messages() - credit.withdrawn(), -kMaxMessages, kMaxMessages);
  consumer.bytes =
      std::min(consumer.bytes + std::clamp<int64_t>(credit.bytes(), 0, kMaxBytes), kMaxBytes);
  consumer.drain = credit.drain();
  consumer.overlaps = credit.overlaps();
  consumer.wants_ready = consumer.wants_ready || credit.drain() || credit.overlaps();
  Enlist(id, consumer);
}

void Consumers::Reset(ConsumerId id, bool attached) {
  Consumer& consumer = all_.at(id);
  Unlist(id, consumer);
  consumer.messages = 0;
  consumer.bytes = 0;
  consumer.drain = false;
  consumer.wants_ready = attached;
  Enlist(id, consumer);
}

bool Consumers::IsActive(ConsumerId id) const {
  return !single_active_ || by_order_.begin()->second == id;
}

std::optional<ConsumerId> Consumers::Next() const {
  if (with_credit_.empty()) return std::nullopt;
  if (!single_active_) return with_credit_.begin()->second;
  const ConsumerId active = by_order_.begin()->second;
  const Consumer& consumer = all_.at(active);
  if (consumer.messages <= 0 || consumer.bytes <= 0) return std::nullopt;
  return active;
}

uint64_t Consumers::MessageCredit() const {
  uint64_t sum = 0;
  for (const auto& [turn, id] : with_credit_)
    if (IsActive(id)) sum += static_cast<uint64_t>(all_.at(id).messages);
  return sum;
}

void Consumers::Charge(ConsumerId id, size_t bytes) {
  Consumer& consumer = all_.at(id);
  Unlist(id, consumer);
  --consumer.messages;
  consumer.bytes -= static_cast<int64_t>(bytes);
  consumer.turn = ++turns_;
  Enlist(id, consumer);
}

void Consumers::Notify(bool messages_wait, Step& step) {
  for (auto at = draining_.begin(); at != draining_.end();) {
    const ConsumerId id = *at++;
    if (messages_wait && IsActive(id)) continue;
    Consumer& consumer = all_.at(id);
    const int64_t unused = consumer.overlaps ? 0 : consumer.messages;
    step.AddNotice(id.session, id.consumer, pb::QueueConsumerNotice::DRAINED)
        ->set_unused_credit(static_cast<uint32_t>(unused));
    Unlist(id, consumer);
    consumer.messages -= unused;
    consumer.drain = false;
    Enlist(id, consumer);
  }
  for (auto at = awaiting_ready_.begin(); messages_wait && at != awaiting_ready_.end();) {
    const ConsumerId id = *at++;
    if (!IsActive(id)) continue;
    step.AddNotice(id.session, id.consumer, pb::QueueConsumerNotice::READY);
    all_.at(id).wants_ready = false;
    awaiting_ready_.erase(id);
  }
}

}  // namespace varve::server::queues
