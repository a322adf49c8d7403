#include "server/coordinator/topic_tables.h"

#include "server/api/feature_level.h"
#include "server/groups/group_limits.h"

namespace varve::server {

static_assert(kKafkaGroupsFeatureLevel == kKafkaFeatureLevel);

std::shared_ptr<const TopicTable> TopicTables::Now() {
  std::lock_guard lock(mutex_);
  if (table_->revision == catalogue_.revision()) return table_;
  const auto snapshot = catalogue_.TakeSnapshot();
  if (!snapshot) return table_;
  auto next = std::make_shared<TopicTable>();
  next->revision = snapshot->revision;
  next->feature_level = catalogue_.feature_level();
  for (const TopicRef& topic : snapshot->topics) {
    if (IsInternalTopic(topic->name)) continue;
    next->topics[topic->name] = topic->id;
    next->partitions[topic->id] = static_cast<uint32_t>(topic->partitions.size());
  }
  table_ = std::move(next);
  return table_;
}

}  // namespace varve::server
