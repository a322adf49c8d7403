// GroupCore: idle groups, which stay in the store until they are used, and the expiry of offsets.
#include <algorithm>
#include <functional>
#include <utility>

#include "common/base/error.h"
#include "server/groups/group_core.h"
#include "server/groups/group_histories.h"
#include "server/groups/group_index.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_state.h"

namespace varve::server {
namespace {

constexpr Nanos kUnloadingInterval = kSecond;
constexpr size_t kLoadedOffsetBytes = 160;
// Passes over the unloaded groups, and their steps.
constexpr Nanos kUnloadedExpiryInterval = 3'600 * kSecond;
constexpr Nanos kUnloadedExpiryPause = 100 * kMillisecond;
constexpr size_t kUnloadedExpiryStepBytes = limits::kMiB;

size_t IdleGroupMemory(const std::string& name, const Group& group) {
  size_t bytes = kIdleGroupBytes + 2 * name.size() + group.classic.protocol_type.size();
  for (const auto& [partition, offset] : group.offsets)
    bytes += kLoadedOffsetBytes + offset.metadata.size();
  return bytes + group.cursors.size() * kLoadedOffsetBytes;
}

}  // namespace

// --- Loading

absl::Status GroupCore::Attach(std::shared_ptr<storage::AppliedState> stored) {
  using storage::FirstKeyOf;
  stored_ = std::move(stored);
  std::set<ConsumerGroupId> may_stay;  // indexed, and without pending offsets
  ForEachIndexedGroup(*stored_, "", [&](const std::string&, ConsumerGroupId id) {
    may_stay.insert(id);
    return true;
  });
  const auto id_in = [](std::string_view key) {
    return DecodeGroupKey(key).value_or(GroupKey{}).group;
  };
  const auto load = [this](std::string_view key, std::string_view value) {
    return stored_->Check(Load(key, value));
  };
  const std::string pending = FirstKeyOf(GroupEntity::kPendingOffset);
  const std::string index = FirstKeyOf(GroupEntity::kNameIndex);
  stored_->Scan(pending, index, [&](std::string_view key, std::string_view) {
    may_stay.erase(id_in(key));
    return true;
  });
  stored_->Scan("", FirstKeyOf(GroupEntity::kMember),
                [&](std::string_view key, std::string_view value) {
                  std::string name;
                  Group group;
                  const bool stays = may_stay.contains(id_in(key)) &&
                                     ReadGroupValue(value, &name, &group).ok() && IsIdle(group);
                  if (stays) ++unloaded_groups_;
                  return stays || load(key, value);
                });
  stored_->Scan(FirstKeyOf(GroupEntity::kMember), FirstKeyOf(GroupEntity::kOffset), load);
  for (const auto& [id, name] : names_) LoadOffsets(id);
  stored_->Scan(pending, index, load);
  const std::string cursors = FirstKeyOf(GroupEntity::kCursor);
  stored_->Scan(FirstKeyOf(GroupEntity::kWindow), cursors, load);  // windows and settings
  // Load refuses the types of a newer version.
  stored_->Scan(FirstKeyOf(cursors.front() + 1), storage::kAfterAllKeys, load);
  return read_failure();
}

void GroupCore::LoadOffsets(ConsumerGroupId id) {
  for (const GroupEntity type : {GroupEntity::kOffset, GroupEntity::kCursor})
    stored_->Scan(EncodeGroupKey({type, id, {}, {}}),
                  EncodeGroupKey({type, ConsumerGroupId(id.value() + 1), {}, {}}),
                  [this](std::string_view key, std::string_view value) {
                    return stored_->Check(Load(key, value));
                  });
}

// A group that has changed and is not in memory was deleted, though the index still has it.
bool GroupCore::IsUnloaded(ConsumerGroupId id) const {
  return !names_.contains(id) && !changed_.contains(id);
}

GroupCore::Groups::iterator GroupCore::LookUp(const std::string& name) {
  const auto at = groups_.find(name);
  if (at != groups_.end() || stored_ == nullptr) return at;
  const std::optional<ConsumerGroupId> id = FindIndexedGroup(*stored_, name);
  return id && IsUnloaded(*id) ? LoadIdle(*id) : at;
}

GroupCore::Groups::iterator GroupCore::LoadIdle(ConsumerGroupId id) {
  std::string name;
  std::optional<Group> group = ReadStoredGroup(*stored_, id, &name);
  if (!group) return groups_.end();
  --unloaded_groups_;
  names_.emplace(id, name);
  const auto at = groups_.emplace(name, *std::move(group)).first;
  LoadOffsets(id);
  if (CheckTopics(at->second).ok()) DropDeletedTopics(*topics_, &at->second);
  GroupHistories(*this, name).ReviewAndStore(MonoTime{});  // It has no member that needs the time.
  added_bytes_ += IdleGroupMemory(name, at->second);
  return at;
}

void GroupCore::ForEachGroup(
    const std::string& after,
    absl::FunctionRef<bool(const std::string&, const Group&)> visit) const {
  bool more = true;
  auto next = groups_.upper_bound(after);
  if (stored_ != nullptr) {
    ForEachIndexedGroup(*stored_, after, [&](const std::string& name, ConsumerGroupId id) {
      for (; more && next != groups_.end() && next->first <= name; ++next)
        more = visit(next->first, next->second);
      if (!more || !IsUnloaded(id)) return more;
      std::string stored_name;
      const std::optional<Group> group = ReadStoredGroup(*stored_, id, &stored_name);
      more = group && visit(stored_name, *group);
      return more;
    });
  }
  for (; more && next != groups_.end(); ++next) more = visit(next->first, next->second);
}

// --- Unloading

bool GroupCore::IsIdle(const Group& group) const {
  return group.type == GroupType::kNone && group.pending.empty() && !classic_.contains(group.id);
}

// Watched groups stay, so that the metrics show the lag of a stopped application. The most recently
// used ones fill the rest of the cache.
void GroupCore::UnloadIdle(MonoTime now) {
  if (now < next_unloading_ && added_bytes_ < kIdleGroupCacheBytes / 8) return;
  next_unloading_ = now + kUnloadingInterval;
  added_bytes_ = 0;
  std::multimap<std::pair<bool, WallTime>, Groups::iterator, std::greater<>> idle;
  for (auto at = groups_.begin(); at != groups_.end(); ++at)
    if (IsIdle(at->second))
      idle.emplace(std::make_pair(watched_ && watched_(at->first), LastUseOf(at->second)), at);
  size_t bytes = 0;
  for (const auto& [rank, at] : idle) {
    const bool watched = rank.first;
    if (bytes < (watched ? 2 : 1) * kIdleGroupCacheBytes) {
      bytes += IdleGroupMemory(at->first, at->second);
    } else if (FindIndexedGroup(*stored_, at->first) == at->second.id) {
      Unload(at);
    } else {
      changed_[at->second.id].indexed_name = at->first;  // The next call unloads it.
      changed_[at->second.id].indexed = true;
    }
  }
}

void GroupCore::Unload(Groups::iterator at) {
  if (changed_.contains(at->second.id)) return;
  counts_[at->first];
  names_.erase(at->second.id);
  groups_.erase(at);
  ++unloaded_groups_;
}

void GroupCore::RemoveFromIndex(const std::string& name, ConsumerGroupId id) {
  if (const auto at = changed_.find(id); at != changed_.end()) at->second.indexed = false;
  if (stored_ != nullptr && FindIndexedGroup(*stored_, name) == id)
    changed_[id].indexed_name = name;
}

// --- Expiry

void GroupCore::Advance(const GroupTimes& times, Nanos retention,
                        absl::FunctionRef<bool()> clock_is_trusted) {
  wall_ = times.wall;
  // Before Begin it is not yet known which topics the members use.
  if (topics_->feature_level == 0) return;
  if (times.now >= next_expiry_) {
    next_expiry_ = times.now + kExpiryInterval;
    std::erase_if(log_starts_, [this](const auto& entry) {
      return !topics_->partitions.contains(entry.first.topic);
    });
    if (clock_is_trusted())
      for (auto at = groups_.begin(); at != groups_.end();) Expire(at++, retention);
  }
  if (stored_ == nullptr) return;
  UnloadIdle(times.now);
  if (times.now >= next_unloaded_expiry_) ExpireUnloaded(times.now, retention, clock_is_trusted());
}

// Below that level, only a Kafka group knows when its last member left.
bool GroupCore::IsAbandoned(const Group& group, WallTime now) const {
  return group.member_count() == 0 && group.pending.empty() &&
         (group.idle_since || topics_->feature_level >= kAbandonmentFeatureLevel) &&
         LastUseOf(group) <= now - kAbandonedAfter / kMillisecond;
}

void GroupCore::Expire(Groups::iterator at, Nanos retention) {
  const Group& group = at->second;
  if (!group.idle_since || !IsIdle(group) || !CheckOffsetsReadable(group).ok()) return;
  if (group.offsets.empty())
    retention = std::min(retention,
                         group.cursors.empty() ? kBareGroupRetention : kUncommittedGroupRetention);
  if (LastUseOf(group) <= wall_ - retention / kMillisecond && HaveLogsPassed(group))
    Delete(std::string(at->first)).IgnoreError();
}

// A Kafka consumer treats an offset below the log start like a missing one, so the deletion of such
// offsets changes nothing for it. An offset at the end of an empty log is still of use, because
// records may come.
bool GroupCore::HaveLogsPassed(const Group& group) {
  bool passed = true;
  for (const auto& [partition, committed] : group.offsets) {
    if (!topics_->partitions.contains(partition.topic)) continue;
    wanted_log_starts_.insert(partition);
    const auto start = log_starts_.find(partition);
    passed = passed && start != log_starts_.end() && committed.offset < start->second;
  }
  return passed;
}

void GroupCore::NoteLogStart(const TopicPartition& partition, std::optional<Offset> start) {
  wanted_log_starts_.erase(partition);
  if (start) {
    log_starts_[partition] = *start;
  } else {
    log_starts_.erase(partition);
  }
}

void GroupCore::ExpireUnloaded(MonoTime now, Nanos retention, bool clock_is_trusted) {
  next_unloaded_expiry_ = now + std::min(retention, kUnloadedExpiryInterval);
  const std::string after = std::exchange(expired_through_, std::nullopt).value_or("");
  if (!clock_is_trusted) return;
  const size_t enough = added_bytes_ + kUnloadedExpiryStepBytes;
  ForEachIndexedGroup(*stored_, after, [&](const std::string& name, ConsumerGroupId id) {
    if (!IsUnloaded(id)) return true;
    if (const auto at = LoadIdle(id); at != groups_.end()) Expire(at, retention);
    if (const auto at = groups_.find(name); at != groups_.end()) Unload(at);
    if (added_bytes_ >= enough) expired_through_ = name;
    return !expiring();
  });
  if (expiring()) next_unloaded_expiry_ = now + kUnloadedExpiryPause;
}

}  // namespace varve::server
