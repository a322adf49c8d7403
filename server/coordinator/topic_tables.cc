#include "server/coordinator/topic_tables.h"

#include "server/api/feature_level.h"
#include "server/api/security.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/internal_topics.h"
#include "server/cluster/new_history.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_state.h"

namespace varve::server {
namespace {

LogHistory FindLogHistory(const Catalogue& catalogue, const ClusterView& view,
                          const TopicPartition& partition) {
  const TopicRef topic = catalogue.FindById(partition.topic);
  if (!topic || partition.partition.value() >= topic->partitions.size()) return {};
  const PartitionPlacement& placement = topic->partitions[partition.partition.value()];
  LogHistory history{.first = LeastTermOf(*topic, placement)};
  if (placement.abandoned_through != ReplicaEpoch{}) history.recovery = placement.recovery_term;
  if (const auto leader = view.LeaderOf(placement.group); leader && leader->term >= history.first)
    history.leader = leader->term;
  return history;
}

}  // namespace

static_assert(kCursorFeatureLevel == kFeatureLevel12);
static_assert(kOffsetHistoryFeatureLevel == kFeatureLevel13);

std::shared_ptr<const TopicTable> TopicTables::Now() {
  std::lock_guard lock(mutex_);
  if (table_->revision == catalogue_.revision()) return table_;
  const auto snapshot = catalogue_.TakeSnapshot();
  if (!snapshot) return table_;
  auto next = std::make_shared<TopicTable>();
  next->revision = snapshot->revision;
  next->feature_level = catalogue_.feature_level();
  // A change of rights advances the catalogue's revision too, so the groups then ask again.
  if (security_ != nullptr) {
    next->visible = [security = security_](const GroupMember& member, const std::string& topic) {
      // One unreadable topic fails a native member's whole fetch or commit. Kafka's protocol
      // reports it for each partition, and its patterns match what the user may describe.
      const Operation needed = member.consumer ? Operation::kDescribe : Operation::kRead;
      return security->AllowsUser(member.subscription.user, member.subscription.address, needed,
                                  {Resource::Kind::kTopic, topic});
    };
  }
  for (const TopicRef& topic : snapshot->topics) {
    if (IsInternalTopic(topic->name)) continue;
    next->topics[topic->name] = topic->id;
    next->partitions[topic->id] = static_cast<uint32_t>(topic->partitions.size());
  }
  next->redrives = RedriveTopics::Index(next->topics, next->partitions);
  next->history = [&catalogue = catalogue_, &view = view_](const TopicPartition& partition) {
    return FindLogHistory(catalogue, view, partition);
  };
  table_ = std::move(next);
  return table_;
}

}  // namespace varve::server
