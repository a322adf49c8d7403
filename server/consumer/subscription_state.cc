#include "server/consumer/subscription_state.h"

#include <limits>

namespace varve::server {
namespace {

constexpr uint32_t kAllPartitions = std::numeric_limits<uint32_t>::max();
// The memory of a node in a map or a set.
constexpr size_t kPausedEntryBytes = 48;

}  // namespace

absl::Status SubscriptionState::CheckNames() const {
  const v1::Subscription& subscription = context_.options().subscription();
  if (!subscription.pattern().empty()) return absl::OkStatus();
  absl::Status invalid;
  for (const std::string& name : subscription.topics()) {
    const absl::Status found = topology_.FindTopic(name).status();
    if (ReasonOf(found) != Reason::INVALID_TOPIC_NAME) return absl::OkStatus();
    invalid.Update(found);
  }
  return invalid;
}

std::vector<std::pair<std::string, absl::Status>> SubscriptionState::FindMissingTopics() {
  std::vector<std::pair<std::string, absl::Status>> news;
  for (const std::string& name : context_.options().subscription().topics()) {
    const absl::Status found = topology_.FindTopic(name).status();
    if (found.ok())
      missing_.erase(name);
    else if (missing_.insert(name).second)
      news.emplace_back(name, found);
  }
  return news;
}

absl::Status SubscriptionState::SetPaused(const v1::HeldPartitions& paused) {
  size_t bytes = paused.SpaceUsedLong();
  for (const v1::TopicPartitions& topic : paused.topics())
    bytes += kPausedEntryBytes * (2 + static_cast<size_t>(topic.partitions_size()));
  VARVE_ASSIGN_OR_RETURN(paused_memory_, context_.Reserve(MemoryUse::kStreams, bytes));
  paused_.clear();
  for (const v1::TopicPartitions& topic : paused.topics()) {
    std::set<uint32_t>& partitions = paused_[topic.topic()];
    partitions.insert(topic.partitions().begin(), topic.partitions().end());
    if (topic.partitions().empty()) partitions.insert(kAllPartitions);
  }
  return absl::OkStatus();
}

bool SubscriptionState::IsPaused(const HeldPartition& partition) const {
  const auto topic = paused_.find(partition.topic);
  return topic != paused_.end() &&
         (topic->second.contains(kAllPartitions) || topic->second.contains(partition.partition));
}

}  // namespace varve::server
