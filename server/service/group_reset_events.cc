#include "server/service/group_reset_events.h"

namespace varve::server {
namespace {

constexpr EventKind kOffsetsReset{"offsets_reset", EventLevel::kInfo,
                                  "a group's offsets were reset", EventAudience::kOperators};

}  // namespace

std::optional<Offset> GroupPositionIn(const Group* group, const TopicPartition& partition) {
  if (group == nullptr) return std::nullopt;
  if (const auto at = group->offsets.find(partition); at != group->offsets.end())
    return at->second.offset;
  if (const auto at = group->windows.find(partition);
      at != group->windows.end() && at->second.started())
    return at->second.progress.start;
  return std::nullopt;
}

void ResetEvents::Watch(GroupCore& core, const TopicPartition& partition) {
  watched_.emplace(partition, GroupPositionIn(core.Find(group_), partition));
}

void ResetEvents::WatchCommit(GroupCore& core, const std::vector<OffsetToCommit>& offsets) {
  const Group* const group = core.Find(group_);
  if (group == nullptr) return;
  for (const OffsetToCommit& item : offsets)
    if (item.offset < GroupPositionIn(group, item.partition) ||
        (group->type != GroupType::kNone && item.leader_epoch == 0))
      Watch(core, item.partition);
}

void ResetEvents::Compare(GroupCore& core) {
  const Group* const group = core.Find(group_);
  for (const auto& [partition, from] : std::exchange(watched_, {})) {
    const std::optional<Offset> to = GroupPositionIn(group, partition);
    const TopicRef topic = catalogue_.FindById(partition.topic);
    if (to == from || !topic) continue;
    Event event =
        EventBy(author_, kOffsetsReset, to ? "a client set them" : "a client deleted them");
    event.Group(group_).Detail("source", StrCat(topic->name, "/", partition.partition));
    if (from) event.Detail("from", *from);
    if (to) event.Detail("to", *to);
    events_.push_back(std::move(event));
  }
}

}  // namespace varve::server
