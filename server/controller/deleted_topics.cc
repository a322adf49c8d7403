#include "server/controller/deleted_topics.h"

#include <algorithm>

#include "server/cluster/new_history.h"

namespace varve::server {

// The term does not follow the clock as that of a restore does, because readers would then take
// the new log for a restored one.
void DeletedTopics::Note(const TopicEntry& topic, const ClusterView& view) {
  constexpr uint64_t kTermsSkippedWithoutLeader = 2'000;
  Term used = FirstTermFor(topic.name);
  for (const PartitionPlacement& placement : topic.partitions) {
    const Term least = LeastTermOf(topic, placement);
    const auto leader = view.LeaderOf(placement.group);
    used = std::max({used, least, leader ? leader->term : least + kTermsSkippedWithoutLeader});
  }
  if (const auto earlier = by_name_.extract(topic.name); !earlier.empty())
    deletions_.erase(earlier.mapped());
  // The view may lack the latest elections.
  const Term first = std::min(used + kTermsLeftForLostElections + 1, kMaxTerm);
  const auto added = deletions_.insert(deletions_.end(), Deletion{topic.name, first});
  by_name_.emplace(added->name, added);
  if (deletions_.size() <= kMaxNames) return;
  by_name_.erase(deletions_.front().name);
  deletions_.pop_front();
}

Term DeletedTopics::FirstTermFor(std::string_view name) const {
  const auto at = by_name_.find(name);
  return at == by_name_.end() ? Term{} : at->second->first_free_term;
}

}  // namespace varve::server
