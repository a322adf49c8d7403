// GroupCore: where a group's work in a partition begins, and which deleted records it has lost.
#include <algorithm>
#include <utility>

#include "server/groups/group_core.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_state.h"

namespace varve::server {
namespace {

// Commits within this time share a step. At the limit, the last step takes all further ones.
constexpr int64_t kCommitStepMs = 100;
constexpr size_t kMaxCommitSteps = 128;

int64_t CountUsedOffsets(const UnusedOffsets& gaps, Offset from, Offset to) {
  return from < to ? to - from - gaps.Count({from, to}) : 0;
}

// The records in [from, to) that the group has not finished. A share group finishes some out of
// order.
int64_t CountUnfinished(const Group& group, const TopicPartition& partition,
                        const UnusedOffsets& gaps, Offset from, Offset to) {
  int64_t count = CountUsedOffsets(gaps, from, to);
  const auto window = group.windows.find(partition);
  if (window == group.windows.end()) return count;
  for (const StoredShareRange& range : window->second.progress.ranges)
    if (range.state == StoredRecordState::kAcknowledged ||
        range.state == StoredRecordState::kArchived)
      count -= CountUsedOffsets(gaps, std::max(from, range.first), std::min(to, range.last + 1));
  return count;
}

// A reader skips deleted records only after the leader has refused its read. Whoever that reader
// was, a commit that came later and passed the log start has passed records that were gone.
int64_t CountSkipped(const CommitStep& step, const LogReview& log) {
  int64_t skipped = 0;
  Offset counted = step.from;
  for (const RefusedRead& read : log.refused) {
    if (read.time > step.time + kReadClockToleranceMs || read.log_start > step.to) continue;
    skipped += CountUsedOffsets(log.gaps, std::max(read.offset, counted), read.log_start);
    counted = std::max(counted, read.log_start);
  }
  return skipped;
}

// Forgets each step, unless it is so new that the log's answer may lack its refused read.
int64_t TakeSkipped(Group* group, const TopicPartition& partition, const LogReview& log) {
  const auto steps = group->commit_steps.find(partition);
  if (steps == group->commit_steps.end()) return 0;
  int64_t sum = 0;
  std::erase_if(steps->second, [&](const CommitStep& step) {
    const int64_t skipped = CountSkipped(step, log);
    sum += skipped;
    return skipped > 0 || step.time < log.asked_at;
  });
  if (steps->second.empty()) group->commit_steps.erase(steps);
  return sum;
}

}  // namespace

bool GroupCore::keeps_cursors() const { return topics_->feature_level >= kCursorFeatureLevel; }

bool GroupCore::StoreStart(const std::string& name, const TopicPartition& partition,
                           const MemberStart& start) {
  const auto at = groups_.find(name);
  if (!keeps_cursors() || at == groups_.end() || !topics_->partitions.contains(partition.topic))
    return true;
  Group& group = at->second;
  const bool had_a_look =
      group.member_count() == 0 && group.offsets.empty() && wall_ < start.kept_from;
  if (had_a_look || group.offsets.contains(partition)) return true;
  const auto [stored, is_new] = group.cursors.try_emplace(partition);
  GroupCursor next = stored->second;
  if (!is_new && next.to < start.log_start) return false;
  if (is_new || start.is_known) next.from = next.to = start.offset;
  if (is_new) next.metadata_index = topics_->revision;
  next.kept_from = is_new ? start.kept_from : std::min(next.kept_from, start.kept_from);
  next.member_joined = start.joined;
  if (std::exchange(stored->second, next) != next || is_new)
    changed_[group.id].cursors.insert(partition);
  return true;
}

void GroupCore::NoteStep(Group* group, const TopicPartition& partition,
                         const CommittedOffset& next) const {
  const std::optional<Offset> from = FirstOwedOffset(*group, partition);
  if (!keeps_cursors() || !from || next.offset <= *from || next.copied) return;
  std::vector<CommitStep>& steps = group->commit_steps[partition];
  if (steps.size() < kMaxCommitSteps && (steps.empty() || steps.back().to != *from ||
                                         next.committed > steps.back().first_time + kCommitStepMs))
    steps.push_back({*from, next.offset, next.committed, next.committed});
  steps.back().to = std::max(steps.back().to, next.offset);
  steps.back().time = next.committed;
}

void GroupCore::CountLosses(const std::string& name,
                            const std::vector<std::pair<TopicPartition, LogReview>>& logs) {
  const auto at = groups_.find(name);
  if (!keeps_cursors() || at == groups_.end()) return;
  for (const auto& [partition, log] : logs)
    if (CountsLossesIn(at->second, partition)) AdvanceCursor(&*at, partition, log);
}

bool GroupCore::CountsLossesIn(const Group& group, const TopicPartition& partition) const {
  return topics_->partitions.contains(partition.topic) && FirstOwedOffset(group, partition) &&
         (group.type != GroupType::kShare || (topics_->feature_level >= kAbandonmentFeatureLevel &&
                                              !group.topics.contains(partition.topic)));
}

// A group without members reports one loss in a partition, and withholds further ones until it
// returns, so that it does not alert for ever.
void GroupCore::AdvanceCursor(NamedGroup* named, const TopicPartition& partition,
                              const LogReview& log) {
  Group& group = named->second;
  const std::optional<Offset> owed = FirstOwedOffset(group, partition);
  const auto committed = group.offsets.find(partition);
  const bool has_commit = committed != group.offsets.end();
  // The group of a mirror's copy reads at the source.
  if (has_commit && committed->second.copied) return;
  const auto stored = group.cursors.find(partition);
  const GroupCursor before = stored == group.cursors.end() ? GroupCursor{} : stored->second;

  GroupCursor next = before;
  if (has_commit) next.from = committed->second.offset;
  next.to = std::max(*owed, log.log_start);
  if (log.asked <= next.to) next.to = std::max(next.to, log.first_record);
  int64_t lost = TakeSkipped(&group, partition, log) +
                 CountUnfinished(group, partition, log.gaps, *owed, log.log_start);
  const bool has_moved = stored != group.cursors.end() && next.from != before.from;
  const bool is_empty = group.member_count() == 0;
  if (before.withheld && is_empty && !has_moved) {
    next.withheld = *before.withheld + std::exchange(lost, 0);
  } else {
    next.withheld = lost > 0 && is_empty ? std::optional<int64_t>(0) : std::nullopt;
    lost += before.withheld.value_or(0);
  }

  if (next.to > *owed || next.withheld != before.withheld || lost > 0) {
    next.metadata_index = topics_->revision;
    group.cursors[partition] = next;
    changed_[group.id].cursors.insert(partition);
  }
  if (lost == 0) return;
  group.records_lost += static_cast<uint64_t>(lost);
  changed_[group.id].group = true;
  counts_[named->first].records_lost[partition] += lost;
}

void GroupCore::EraseCursors(
    Group* group, absl::FunctionRef<bool(const TopicPartition&, const GroupCursor&)> erases) {
  std::erase_if(group->cursors, [&](const auto& entry) {
    if (!erases(entry.first, entry.second)) return false;
    changed_[group->id].cursors.insert(entry.first);
    return true;
  });
  std::erase_if(group->commit_steps,
                [group](const auto& entry) { return !group->offsets.contains(entry.first); });
}

}  // namespace varve::server
