// QueueModel: what must become of each message of a queue, without storage, batches or failures.
#ifndef VARVE_TESTS_SERVER_QUEUES_CORE_QUEUE_MODEL_H_
#define VARVE_TESTS_SERVER_QUEUES_CORE_QUEUE_MODEL_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/error.h"

namespace varve::server::queues::model {

inline constexpr int64_t kWindowMs = 700;
inline constexpr uint32_t kDeliveryLimit = 2;

struct Message {
  std::string body;
  int priority = 0;
  std::string id;
  int64_t delay_ms = 0;
  int place = 0;  // 0 while it waits for its x-delay
  uint32_t deliveries = 0;
  bool operator<(const Message& other) const {
    return std::pair(-priority, place) < std::pair(-other.priority, other.place);
  }
};

struct Settings {
  size_t max_length = 0;
  std::string overflow;
  bool dead_letters = false;
  bool reads_topic = false;  // Its length limit paces the feed, and discards nothing.
};

// The queue may be deleted and created again with other settings.
struct QueueModel {
  // Stores all of the messages or none.
  Reason Publish(const std::vector<Message>& messages) {
    std::set<std::string> ids;
    size_t length = ready.size();
    Reason refusal = Reason::OK;
    for (const Message& each : messages) {
      if (!each.id.empty() && (seen[each.id] > now_ms || !ids.insert(each.id).second)) continue;
      if (low_disk) return Reason::NO_SPACE;
      if (settings.overflow == "drop-head" || length < settings.max_length) {
        length += each.delay_ms == 0 ? 1 : 0;
        continue;
      }
      refusal = Reason::QUEUE_FULL;
      if (settings.overflow != "reject-publish-dlx" || !settings.dead_letters) continue;
      ++accepted;
      dead.insert(each.body);
    }
    if (refusal == Reason::OK) Store(messages);
    return refusal;
  }
  void Store(const std::vector<Message>& messages) {
    accepted += messages.size();
    for (Message each : messages) {
      if (!each.id.empty() && seen[each.id] > now_ms) {
        Drop("duplicate");
        continue;
      }
      seen[each.id] = now_ms + kWindowMs;
      if (each.delay_ms > 0) {
        waiting.emplace(now_ms + each.delay_ms, each);
      } else {
        each.place = ++places;
        ready.insert(each);
      }
    }
  }
  void Drop(std::string_view reason, size_t messages = 1) {
    if (messages > 0) drops[reason] += messages;
  }
  void Kill(const Message& message, std::string_view reason) {
    if (!settings.dead_letters) return Drop(reason);
    dead.insert(message.body);
  }
  void Requeue(const Message& message, int64_t delay_ms) {
    if (message.deliveries > kDeliveryLimit) return Kill(message, "delivery_limit");
    waiting.emplace(now_ms + delay_ms, message);
  }
  void Advance() {
    for (auto at = waiting.begin(); at != waiting.end() && at->first <= now_ms;) {
      Message& message = at->second;
      if (message.place == 0 && low_disk) {
        ++at;
        continue;
      }
      if (message.place == 0) message.place = ++places;
      ready.insert(message);
      at = waiting.erase(at);
    }
    if (settings.reads_topic) return;
    while (settings.overflow == "drop-head" && ready.size() > settings.max_length)
      Kill(ready.extract(ready.begin()).value(), "maxlen");
  }
  void Clear(std::string_view reason) {
    Drop(reason, std::exchange(ready, {}).size() + std::exchange(waiting, {}).size());
  }
  void Delete() {
    Clear("queue_deleted");
    Drop("queue_deleted", std::exchange(held, {}).size());
    dead_of_deleted.merge(dead);
    seen.clear();
  }

  Settings settings;
  int64_t now_ms = 0;
  bool low_disk = false;
  std::set<Message> ready;
  std::multimap<int64_t, Message> waiting;
  std::map<uint64_t, Message> held;
  std::multiset<std::string> dead, dead_of_deleted;
  std::map<std::string, int64_t> seen;
  int places = 0;
  uint64_t accepted = 0;   // confirmed, or dead-lettered at the publish
  uint64_t completed = 0;  // acknowledged, or stored by a dead-letter target
  std::map<std::string_view, uint64_t> drops;
};

}  // namespace varve::server::queues::model

#endif  // VARVE_TESTS_SERVER_QUEUES_CORE_QUEUE_MODEL_H_
