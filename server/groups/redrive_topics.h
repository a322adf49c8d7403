// RedriveTopics: the topics through which groups get their dead letters back.
#ifndef VARVE_SERVER_GROUPS_REDRIVE_TOPICS_H_
#define VARVE_SERVER_GROUPS_REDRIVE_TOPICS_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "common/base/topic_partition.h"

namespace varve::server {

// The redrive topics of one group. They take no part in the assignment: each of their partitions
// follows the partition with the same number in the source topic. A plain value.
class RedriveTopics {
 public:
  struct Topic {
    TopicId id;
    uint32_t partitions = 0;
    bool operator==(const Topic&) const = default;
  };

  // Finds them for all groups, by RedriveHash of the group. One whose source is gone is left out.
  static std::map<std::string, RedriveTopics> Index(const std::map<std::string, TopicId>& topics,
                                                    const std::map<TopicId, uint32_t>& partitions);

  // Adds the partitions that follow those of a member's target, except in the topics that the
  // group assigns anyway because a member has named them.
  void AddFollowers(const std::map<TopicId, uint32_t>& assigned,
                    std::set<TopicPartition>* target) const;
  [[nodiscard]] const std::map<TopicId, Topic>& by_source() const { return by_source_; }
  bool operator==(const RedriveTopics&) const = default;

 private:
  std::map<TopicId, Topic> by_source_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_REDRIVE_TOPICS_H_
