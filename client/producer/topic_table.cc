#include "client/producer/topic_table.h"

#include <mutex>
#include <utility>

#include "common/env/random.h"

namespace varve::client {

TopicTable::TopicTable(const ProducerOptions& options, Partitioner partitioner)
    : partitioner_(std::move(partitioner)) {
  window_.numbered = options.idempotent;
  window_.most = options.idempotent ? static_cast<size_t>(options.max_in_flight) : 1;
  window_.retry_unknown = options.retry_unknown;
}

ProducerTopic* TopicTable::Get(std::string_view name) {
  ProducerTopic* const last = last_found_.load(std::memory_order_acquire);
  if (last != nullptr && last->name() == name && !last->retired()) return last;
  {
    std::shared_lock lock(mutex_);
    if (const auto at = current_.find(name); at != current_.end()) {
      last_found_.store(at->second.get(), std::memory_order_release);
      return at->second.get();
    }
  }
  std::unique_lock lock(mutex_);
  if (sealed_) return nullptr;
  std::unique_ptr<ProducerTopic>& topic = current_[std::string(name)];
  if (topic == nullptr) {
    topic = std::make_unique<ProducerTopic>(std::string(name),
                                            static_cast<uint32_t>(SystemRandom()->Below(1 << 20)),
                                            window_, partitioner_ ? &partitioner_ : nullptr);
  }
  return topic.get();
}

void TopicTable::Retire(ProducerTopic& topic) {
  std::unique_lock lock(mutex_);
  if (topic.retired()) return;
  topic.Retire();
  retired_.push_back(std::move(current_.extract(topic.name()).mapped()));
}

std::vector<ProducerTopic*> TopicTable::Current() {
  std::shared_lock lock(mutex_);
  std::vector<ProducerTopic*> topics;
  topics.reserve(current_.size());
  for (const auto& [name, topic] : current_) topics.push_back(topic.get());
  return topics;
}

std::vector<ProducerTopic*> TopicTable::Retired() {
  std::shared_lock lock(mutex_);
  std::vector<ProducerTopic*> topics;
  topics.reserve(retired_.size());
  for (const auto& topic : retired_) topics.push_back(topic.get());
  return topics;
}

void TopicTable::Seal() {
  std::unique_lock lock(mutex_);
  sealed_ = true;
}

}  // namespace varve::client
