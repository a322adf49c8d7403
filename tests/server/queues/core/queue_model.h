// QueueModel: what must become of each message of a queue, without storage, batches or failures.
#ifndef VARVE_TESTS_SERVER_QUEUES_CORE_QUEUE_MODEL_H_
#define VARVE_TESTS_SERVER_QUEUES_CORE_QUEUE_MODEL_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "common/base/error.h"

namespace varve::server::queues::model {

inline constexpr int64_t kWindowMs = 700;
inline constexpr uint32_t kLoopingDeliveries = 20;

struct Message {
  std::string body;
  int priority = 0;
  std::string id;
  int64_t delay_ms = 0;
  int place = 0;  // 0 while it waits for its x-delay
  uint32_t deliveries = 0;
  bool fresh = true;  // It has never left the queue.
  int yields = 0;     // its place among the messages that let others pass
  bool operator<(const Message& other) const {
    return std::pair(-priority, place) < std::pair(-other.priority, other.place);
  }
};

struct Settings {
  size_t max_length = 0;
  std::string overflow;
  bool dead_letters = false;
  bool reads_topic = false;  // Its length limit paces the feed, and discards nothing.
  bool quorum = false;
  std::optional<uint32_t> delivery_limit = std::nullopt;
};

// The queue may be deleted and created again with other settings.
struct QueueModel {
  // Stores all of the messages or none.
  Reason Publish(const std::vector<Message>& messages) {
    std::set<std::string> ids;
    size_t length =
        ready.size() + waiting.size() + (settings.overflow == "reject-publish" ? dead.size() : 0);
    Reason refusal = Reason::OK;
    for (const Message& each : messages) {
      if (!each.id.empty() && (seen[each.id] > now_ms || !ids.insert(each.id).second)) continue;
      if (low_disk) return Reason::NO_SPACE;
      if (settings.overflow == "drop-head" || length < settings.max_length) {
        ++length;
        continue;
      }
      refusal = Reason::QUEUE_FULL;
      if (settings.overflow != "reject-publish-dlx" || !settings.dead_letters) continue;
      ++accepted;
      AddLetter(each);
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
    AddLetter(message);
  }
  void AddLetter(const Message& message) {
    dead.insert(message.body);
    if (!declared.dead_letters) letters_of_policy.insert(message.body);
  }
  // The policy has no keys if its max_length is 0.
  void ApplyPolicy() {
    settings = declared;
    if (policy.max_length > 0) {
      settings.max_length = std::min(declared.max_length, policy.max_length);
      if (policy.delivery_limit)
        settings.delivery_limit =
            std::min(declared.delivery_limit.value_or(UINT32_MAX), *policy.delivery_limit);
      settings.dead_letters = declared.dead_letters || policy.dead_letters;
      if (declared.overflow.empty() || declared.quorum) settings.overflow = policy.overflow;
    }
    if (settings.overflow.empty()) settings.overflow = "drop-head";
    if (settings.quorum && settings.dead_letters && !settings.delivery_limit)
      settings.delivery_limit = 20;
    if (policy.dead_letters) return;
    for (const std::string& body : std::exchange(letters_of_policy, {}))
      Drop("dead_letter_unroutable", dead.erase(body) + dead_of_deleted.erase(body));
  }
  void Requeue(const Message& message, int64_t delay_ms) {
    if (settings.delivery_limit && message.deliveries > *settings.delivery_limit)
      return Kill(message, "delivery_limit");
    if (delay_ms == 0) return MakeReady(message);
    waiting.emplace(now_ms + delay_ms, message);
  }
  void MakeReady(Message message) {
    message.yields = 0;
    if (!settings.delivery_limit && message.deliveries >= kLoopingDeliveries) {
      for (const Message& each : ready) message.yields = std::max(message.yields, each.yields);
      ++message.yields;
    }
    ready.insert(message);
  }

  using Position = std::set<Message>::const_iterator;
  [[nodiscard]] Position FirstYielding() const {
    const auto first = std::ranges::min_element(ready, {}, [](const Message& each) {
      return std::tuple(each.yields == 0, each.yields, each.priority, each.place);
    });
    return first != ready.end() && first->yields > 0 ? first : ready.end();
  }
  [[nodiscard]] Position FirstOther() const {
    const auto first = [this](auto wanted) {
      return std::ranges::find_if(
          ready, [&](const Message& each) { return each.yields == 0 && wanted(each); });
    };
    const auto highest = first([](const Message&) { return true; });
    if (!settings.quorum) return highest;
    const auto returned = first([](const Message& each) { return !each.fresh; });
    if (returned != ready.end()) return returned;
    const auto normal = first([](const Message& each) { return each.priority == 0; });
    const bool by_age = fresh_taken % 3 == 2 && normal != ready.end();
    return by_age && normal->place < highest->place ? normal : highest;
  }
  Message Take(Position position) {
    Message message = ready.extract(position).value();
    if (std::exchange(message.fresh, false)) ++fresh_taken;
    return message;
  }
  Message Deliver() {
    const auto yielding = FirstYielding();
    const auto other = FirstOther();
    const bool passes_one = yielding != ready.end() && other != ready.end() && passes < 9;
    passes = passes_one ? passes + 1 : 0;
    return Take(passes_one || yielding == ready.end() ? other : yielding);
  }

  void Advance() {
    for (auto at = waiting.begin(); at != waiting.end() && at->first <= now_ms;) {
      Message& message = at->second;
      if (message.place == 0 && low_disk) {
        ++at;
        continue;
      }
      if (message.place == 0) message.place = ++places;
      MakeReady(message);
      at = waiting.erase(at);
    }
    if (settings.reads_topic) return;
    while (settings.overflow == "drop-head" && ready.size() > settings.max_length)
      Kill(Take(FirstYielding() != ready.end() ? FirstYielding() : FirstOther()), "maxlen");
  }
  void Clear(std::string_view reason) {
    fresh_taken = passes = 0;
    Drop(reason, std::exchange(ready, {}).size() + std::exchange(waiting, {}).size());
  }
  void Delete() {
    Clear("queue_deleted");
    Drop("queue_deleted", std::exchange(held, {}).size());
    dead_of_deleted.merge(dead);
    seen.clear();
  }

  // The bodies that the log must still have.
  void ListLive(std::set<std::string_view>* bodies) const {
    for (const Message& each : ready) bodies->insert(each.body);
    for (const auto& [due, each] : waiting) bodies->insert(each.body);
    for (const auto& [id, each] : held) bodies->insert(each.body);
    bodies->insert(dead.begin(), dead.end());
    bodies->insert(dead_of_deleted.begin(), dead_of_deleted.end());
  }

  Settings declared, policy;
  Settings settings;                        // in effect
  std::set<std::string> letters_of_policy;  // which only the policy gives an exchange
  int64_t now_ms = 0;
  bool low_disk = false;
  std::set<Message> ready;
  std::multimap<int64_t, Message> waiting;
  std::map<uint64_t, Message> held;
  std::multiset<std::string> dead, dead_of_deleted;
  std::map<std::string, int64_t> seen;
  int places = 0;
  int fresh_taken = 0;
  int passes = 0;          // of the first message that yields
  uint64_t accepted = 0;   // confirmed, or dead-lettered at the publish
  uint64_t completed = 0;  // acknowledged, or stored by a dead-letter target
  std::map<std::string_view, uint64_t> drops;
};

}  // namespace varve::server::queues::model

#endif  // VARVE_TESTS_SERVER_QUEUES_CORE_QUEUE_MODEL_H_
