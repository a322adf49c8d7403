#include "server/coordinator/topic_tables.h"

#include "server/api/feature_level.h"
#include "server/api/security.h"
#include "server/groups/group_limits.h"

namespace varve::server {

static_assert(kCursorFeatureLevel == kFeatureLevel12);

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
  table_ = std::move(next);
  return table_;
}

}  // namespace varve::server
