#include "client/consumer/loop_letters.h"

#include <utility>

#include "common/base/redrive_topic.h"

namespace varve::client {

void LoopLetters::Announce(std::string dead_letter_topic) {
  const std::lock_guard lock(mutex_);
  dead_letter_topic_ = std::move(dead_letter_topic);
}

std::optional<std::string> LoopLetters::dead_letter_topic() const {
  const std::lock_guard lock(mutex_);
  return dead_letter_topic_;
}

void LoopLetters::Note(const ReadRecord& record) {
  const std::lock_guard lock(mutex_);
  uncommitted_[{std::string(record.topic), record.partition}].insert(record.offset);
}

void LoopLetters::Clear() {
  const std::lock_guard lock(mutex_);
  uncommitted_.clear();
}

std::vector<int64_t> LoopLetters::PassedBy(const PartitionOffset& commit) const {
  const std::lock_guard lock(mutex_);
  const auto at = uncommitted_.find(commit.partition);
  if (at == uncommitted_.end()) return {};
  return {at->second.begin(), at->second.lower_bound(commit.offset)};
}

void LoopLetters::OnCommitted(const PartitionOffset& commit) {
  const std::lock_guard lock(mutex_);
  const auto at = uncommitted_.find(commit.partition);
  if (at == uncommitted_.end()) return;
  at->second.erase(at->second.begin(), at->second.lower_bound(commit.offset));
  if (at->second.empty()) uncommitted_.erase(at);
}

std::optional<TopicPartition> SourceOfRedrive(const TopicPartition& partition) {
  const std::optional<RedriveName> name = ParseRedriveName(partition.topic);
  if (!name) return std::nullopt;
  return TopicPartition{std::string(name->topic), partition.partition};
}

std::vector<TopicPartition> WithoutRedrives(std::vector<TopicPartition> partitions) {
  std::erase_if(partitions, [](const TopicPartition& one) { return IsRedriveTopic(one.topic); });
  return partitions;
}

}  // namespace varve::client
