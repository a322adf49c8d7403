// LoopLetters: what a member tells its coordinator about the dead letters of Run or Transform.
#ifndef VARVE_CLIENT_CONSUMER_LOOP_LETTERS_H_
#define VARVE_CLIENT_CONSUMER_LOOP_LETTERS_H_

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "varve/consumer.h"

namespace varve::client {

// Thread-safe. It calls nothing while it holds its lock.
class LoopLetters {
 public:
  void Announce(std::string dead_letter_topic);
  // Absent until a loop has begun, and empty if that has no such topic.
  [[nodiscard]] std::optional<std::string> dead_letter_topic() const;

  // The record, as the consumer has returned it, has become a dead letter. Call it before a commit
  // can pass the record.
  void Note(const ReadRecord& record);
  // Forgets the letters of a transaction that may not have committed.
  void Clear();
  // The offsets of the letters that this commit passes.
  [[nodiscard]] std::vector<int64_t> PassedBy(const PartitionOffset& commit) const;
  void OnCommitted(const PartitionOffset& commit);

 private:
  mutable std::mutex mutex_;
  std::optional<std::string> dead_letter_topic_;
  std::map<TopicPartition, std::set<int64_t>> uncommitted_;
};

// For a partition of a redrive topic, the partition whose dead letters it has.
std::optional<TopicPartition> SourceOfRedrive(const TopicPartition& partition);
// A program never learns of the partitions of redrive topics.
std::vector<TopicPartition> WithoutRedrives(std::vector<TopicPartition> partitions);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_LOOP_LETTERS_H_
