#include "server/service/group_reset_events.h"

#include "server/cluster/catalogue.h"
#include "server/cluster/event_history.h"
#include "server/coordinator/added_partitions.h"

namespace varve::server {
namespace {

constexpr EventKind kOffsetsReset{"offsets_reset", EventLevel::kInfo,
                                  "a group's offsets were reset", EventAudience::kOperators};

std::string ResetOffsetText(std::optional<Offset> offset) {
  return offset ? StrCat(*offset) : "none";
}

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

void ResetEvents::WatchWholeGroup(GroupCore& core) {
  const Group* const group = core.Find(group_);
  if (group == nullptr) return;
  for (const auto& [partition, offset] : group->offsets) Watch(core, partition);
  for (const auto& [partition, window] : group->windows) Watch(core, partition);
}

void ResetEvents::WatchCommit(GroupCore& core, const std::vector<OffsetToCommit>& offsets) {
  const Group* const group = core.Find(group_);
  if (group == nullptr) return;
  for (const OffsetToCommit& item : offsets)
    if (item.offset < GroupPositionIn(group, item.partition) ||
        ((group->type != GroupType::kNone || HasHadMembers(*group)) && item.leader_epoch == 0))
      Watch(core, item.partition);
}

void ResetEvents::Compare(GroupCore& core) {
  const Group* const group = core.Find(group_);
  // By topic, and by whether the offsets were set. Each list fits into one event.
  std::map<std::pair<std::string, bool>, std::vector<std::string>> moves;
  for (const auto& [partition, from] : std::exchange(watched_, {})) {
    const std::optional<Offset> to = GroupPositionIn(group, partition);
    const TopicRef topic = catalogue_.FindById(partition.topic);
    if (to == from || !topic) continue;
    const std::string move =
        StrCat(partition.partition, ": ", ResetOffsetText(from), " to ", ResetOffsetText(to));
    std::vector<std::string>& lists = moves[{topic->name, to.has_value()}];
    if (lists.empty() || lists.back().size() + 2 + move.size() > EventHistory::kMaxTextBytes) {
      lists.push_back(move);
    } else {
      lists.back() += ", " + move;
    }
  }
  // The offsets are a field, because a merged event lists only some of its details.
  for (const auto& [key, lists] : moves)
    for (const std::string& list : lists) {
      Event event = EventBy(author_, kOffsetsReset,
                            key.second ? "a client set them" : "a client deleted them");
      event.Group(group_).Field("source_topic", key.first).Field("offsets", list);
      events_.push_back(std::move(event));
    }
}

}  // namespace varve::server
