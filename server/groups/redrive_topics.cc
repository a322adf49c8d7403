#include "server/groups/redrive_topics.h"

#include "common/base/redrive_topic.h"

namespace varve::server {

std::map<std::string, RedriveTopics> RedriveTopics::Index(
    const std::map<std::string, TopicId>& topics, const std::map<TopicId, uint32_t>& partitions) {
  std::map<std::string, RedriveTopics> groups;
  for (auto at = topics.lower_bound(std::string(kRedriveTopicPrefix));
       at != topics.end() && at->first.starts_with(kRedriveTopicPrefix); ++at) {
    const std::optional<RedriveName> name = ParseRedriveName(at->first);
    const auto source = name ? topics.find(std::string(name->topic)) : topics.end();
    if (source == topics.end()) continue;
    groups[std::string(name->group_hash)].by_source_[source->second] = {at->second,
                                                                        partitions.at(at->second)};
  }
  return groups;
}

void RedriveTopics::AddFollowers(const std::map<TopicId, uint32_t>& assigned,
                                 std::set<TopicPartition>* target) const {
  std::set<TopicPartition> followers;
  for (const TopicPartition& partition : *target) {
    const auto redrive = by_source_.find(partition.topic);
    if (redrive == by_source_.end() || assigned.contains(redrive->second.id)) continue;
    // The source has fewer partitions if it was deleted and created again.
    for (uint32_t number = partition.partition.value(); number < redrive->second.partitions;
         number += assigned.at(partition.topic))
      followers.insert({redrive->second.id, PartitionId(number)});
  }
  target->merge(followers);
}

}  // namespace varve::server
