#include "server/coordinator/pending_starts.h"

#include <algorithm>

#include "server/groups/group_state.h"

namespace varve::server {
namespace {

// Without a fetch of the member, the leader's estimate is stored after the first time. A fetch
// still replaces it until the second, which is Kafka's default of max.poll.interval.ms.
constexpr Nanos kEstimateStartAfter = 30 * kSecond;
constexpr Nanos kAwaitFirstFetch = 300 * kSecond;

// A Kafka member that leaves within its progress timeout has only had a look, as a console consumer
// does, unless its group has lost its members before. A native member commits by itself, so one
// that leaves without a commit has work left.
WallTime CursorKeptFrom(const Group& group, const ReadingPosition& position) {
  const bool has_returned = group.idle_since && *group.idle_since > group.created;
  if (position.kafka_reader == 0 || has_returned) return position.joined;
  return position.joined + position.progress_timeout / kMillisecond;
}

}  // namespace

void PendingStarts::Collect(const GroupCore& core, MonoTime now, bool only_stable) {
  std::erase_if(rebalancing_, [&](const auto& entry) {
    const auto& [name, since] = entry;
    const auto at = core.groups().find(name);
    if (at == core.groups().end()) return true;
    const Group& group = at->second;
    if (group.type == GroupType::kShare || group.member_count() == 0) return true;
    const bool stable = GroupCore::IsStable(group);
    if (stable || !only_stable) List(core, name, group, since, now);
    return stable;
  });
}

void PendingStarts::List(const GroupCore& core, const std::string& name, const Group& group,
                         WallTime since, MonoTime now) {
  for (auto [partition, position] : ReadingPositionsOf(core, name, group)) {
    if (group.offsets.contains(partition)) continue;
    // A Kafka member does not resume at the cursor, but where its reset policy says.
    if (const auto cursor = group.cursors.find(partition);
        cursor != group.cursors.end() &&
        (position.kafka_reader == 0 || position.joined <= cursor->second.member_joined))
      continue;
    position.offset.reset();
    const Start start{position, std::max(since, position.joined), now,
                      CursorKeptFrom(group, position)};
    const auto [at, added] = starts_.try_emplace({name, partition}, start);
    if (!added && at->second.position.joined != position.joined) at->second = start;
  }
}

std::vector<std::pair<PendingStarts::Key, PendingStarts::Start>> PendingStarts::Next(size_t limit) {
  std::vector<std::pair<Key, Start>> next;
  for (auto at = starts_.upper_bound(last_asked_); next.size() < std::min(limit, starts_.size());
       ++at) {
    if (at == starts_.end()) at = starts_.begin();
    next.emplace_back(*at);
  }
  if (!next.empty()) last_asked_ = next.back().first;
  return next;
}

bool PendingStarts::Settle(const Key& key, const Start& asked, const LookUpResult& found,
                           MonoTime now, GroupCore& core) {
  const auto at = starts_.find(key);
  if (at == starts_.end() || at->second.position.joined != asked.position.joined) return false;
  const Group* const group = core.Find(key.first);
  if (group == nullptr || group->offsets.contains(key.second)) {
    Drop(key);
    return false;
  }
  if (!found.status.ok()) return false;

  const Nanos waited = now - asked.listed;
  // A consumer that has got no records yet may still seek.
  const bool has_begun = found.reader_start && (*found.reader_start < found.bounds.high_watermark ||
                                                waited >= kSeekAfterStartMs * kMillisecond);
  const bool is_final = has_begun || asked.position.kafka_reader == 0 ||
                        group->member_count() == 0 || waited >= kAwaitFirstFetch;
  if (!is_final && waited < kEstimateStartAfter) return false;
  const MemberStart start{.offset = found.reader_start.value_or(found.offset),
                          .kept_from = asked.kept_from,
                          .joined = asked.position.joined,
                          .is_known = found.reader_start.has_value(),
                          .log_start = found.bounds.log_start};
  const bool had_cursor = group->cursors.contains(key.second);
  if (core.StoreStart(key.first, key.second, start) && is_final) Drop(key);
  return asked.position.kafka_reader != 0 && !start.is_known && !had_cursor &&
         group->cursors.contains(key.second);
}

}  // namespace varve::server
