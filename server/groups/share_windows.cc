#include "server/groups/share_windows.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/groups/group_limits.h"
#include "server/groups/share_values.h"

namespace varve::server {
namespace {

size_t MemoryOf(const ShareProgress& progress) {
  return progress.ranges.size() * sizeof(StoredShareRange);
}

}  // namespace

// A share group is never unloaded.
ShareWindows::ShareWindows(GroupCore& core, const std::string& name) : core_(core), name_(name) {
  const auto at = core.groups_.find(name);
  if (at != core.groups_.end() && at->second.type == GroupType::kShare) group_ = &at->second;
}

absl::Status ShareWindows::CheckGroup(const std::string& name, const Group* group) {
  if (group != nullptr && group->type == GroupType::kShare) return absl::OkStatus();
  return MakeError(Reason::UNKNOWN_GROUP, "group \"", name,
                   group == nullptr ? "\" does not exist" : "\" is not a share group");
}

// --- Leaders

absl::StatusOr<const StoredWindow*> ShareWindows::Read(const TopicPartition& partition,
                                                       Term leader_epoch) {
  StoredWindow* window = Find(partition);
  if (window == nullptr || !window->started())
    return MakeError(Reason::UNKNOWN_PARTITION, "the share group has not started this partition");
  if (leader_epoch < window->leader_epoch)
    return MakeError(Reason::NOT_LEADER, "the partition has a leader with a higher epoch");
  window->leader_epoch = leader_epoch;
  window->state_epoch = core_.NextNumber();
  window->sequence = 0;
  if (window->written_in == Term{}) window->written_in = leader_epoch;
  if (core_.topics_->partitions.contains(partition.topic))
    window->metadata_index = core_.topics_->revision;
  Changed(partition);
  return window;
}

absl::Status ShareWindows::Write(WallTime now, WriteShareStateRequest::Item item) {
  StoredWindow* window = Find(item.partition);
  if (window == nullptr || window->state_epoch != item.state_epoch)
    return MakeError(Reason::SHARE_STATE_FENCED,
                     "the share group's state was reset, deleted, or read by another leader");
  if (!item.progress || item.sequence <= window->sequence) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(CheckRanges(window->progress, *item.progress));
  SetProgress(*std::move(item.progress), window);
  window->sequence = item.sequence;
  window->written_in = window->leader_epoch;
  window->written = now;
  Changed(item.partition);
  ++core_.counts_[name_].commits;
  return absl::OkStatus();
}

// A group's ranges may take as much memory as then stays free, so it never takes the rest.
absl::Status ShareWindows::CheckRanges(const ShareProgress& from, const ShareProgress& to) const {
  if (to.ranges.size() <= std::max(from.ranges.size(), kGuaranteedShareRanges))
    return absl::OkStatus();
  const size_t others = std::min(core_.share_bytes_ - group_->range_bytes, core_.share_budget_);
  const size_t bound = (core_.share_budget_ - others) / 2;
  if (group_->range_bytes + MemoryOf(to) - MemoryOf(from) <= bound) return absl::OkStatus();
  return MakeError(Reason::OVERLOADED, "share group \"", name_, "\" has reached its bound of ",
                   bound / sizeof(StoredShareRange), " stored ranges, because too many of its ",
                   "records are finished out of order; lower share.partition.max.record.locks, ",
                   "or raise memory.limit");
}

// --- Members

absl::Status ShareWindows::CheckCapacity(const std::set<std::string>& topics) const {
  std::set<TopicId> ids;
  for (const std::string& topic : topics)
    if (const auto at = core_.topics_->topics.find(topic); at != core_.topics_->topics.end())
      ids.insert(at->second);
  return CheckCapacityFor(ids);
}

absl::Status ShareWindows::CheckCapacityFor(const std::set<TopicId>& topics) const {
  size_t bytes = 0;
  for (const TopicId& topic : topics)
    if (!HasTopic(topic)) bytes += core_.topics_->partitions.at(topic) * kShareWindowBytes;
  return core_.CheckShareCapacity(bytes);
}

void ShareWindows::Start(WallTime now, const TopicPartition& partition, uint64_t state_epoch,
                         Offset start, Term leader_epoch) {
  const StoredWindow* window = Find(partition);
  if (window != nullptr && !window->started() && window->state_epoch == state_epoch)
    Reset(now, partition, start, /*keeps=*/false, leader_epoch);
}

void ShareWindows::PostponeStart(WallTime now, const TopicPartition& partition,
                                 uint64_t state_epoch) {
  StoredWindow* window = Find(partition);
  if (window == nullptr || window->state_epoch != state_epoch || window->written != WallTime{})
    return;
  window->written = now - kShareStartSkewMs;
  Changed(partition);
}

void ShareWindows::Open(WallTime since) {
  std::set<TopicId> topics;
  for (const auto& [topic, partitions] : group_->topics) topics.insert(topic);
  for (auto at = group_->windows.begin(); at != group_->windows.end();
       at = group_->windows.upper_bound({at->first.topic, PartitionId(UINT32_MAX)}))
    topics.insert(at->first.topic);
  for (const TopicId& topic : topics) OpenTopic(topic, since);
}

// A topic gets all its windows at once. A partition without one was therefore added later, and all
// its records are new to the group.
void ShareWindows::OpenTopic(TopicId topic, WallTime since) {
  const auto count = core_.topics_->partitions.find(topic);
  if (count == core_.topics_->partitions.end() ||
      group_->windows.contains({topic, PartitionId(count->second - 1)}))
    return;
  const Offset start(HasTopic(topic) ? 0 : -1);
  for (uint32_t i = 0; i < count->second; ++i)
    Reset(since, {topic, PartitionId(i)}, start, /*keeps=*/true);
}

// --- Operators

absl::Status ShareWindows::Create(WallTime now) {
  if (const Group* known = core_.Find(name_); known != nullptr) return CheckGroup(name_, known);
  VARVE_ASSIGN_OR_RETURN(GroupCore::NamedGroup * named, core_.FindOrCreate(name_, now, false));
  group_ = &named->second;
  group_->type = GroupType::kShare;
  return absl::OkStatus();
}

absl::Status ShareWindows::Alter(const GroupTimes& times,
                                 const std::vector<OffsetToCommit>& offsets) {
  std::set<TopicId> topics;
  for (const OffsetToCommit& item : offsets) {
    const auto count = core_.topics_->partitions.find(item.partition.topic);
    if (count == core_.topics_->partitions.end() ||
        item.partition.partition.value() >= count->second)
      return MakeError(Reason::STARTING, "the group's coordinator is reading the metadata");
    topics.insert(item.partition.topic);
  }
  VARVE_RETURN_IF_ERROR(CheckCapacityFor(topics));
  VARVE_RETURN_IF_ERROR(Create(times.wall));
  VARVE_RETURN_IF_ERROR(core_.CheckReset(name_));
  for (const TopicId& topic : topics) OpenTopic(topic, WallTime{});
  for (const OffsetToCommit& item : offsets)
    item.offset < Offset(0)
        ? Reset(WallTime{}, item.partition, Offset(-1))
        : Reset(times.wall, item.partition, item.offset, /*keeps=*/false, Term(item.leader_epoch));
  return absl::OkStatus();
}

absl::StatusOr<std::set<TopicId>> ShareWindows::Delete(const std::set<TopicId>& topics) {
  core_.Confirm();
  VARVE_RETURN_IF_ERROR(CheckGroup(name_, core_.Find(name_)));
  VARVE_RETURN_IF_ERROR(core_.CheckReset(name_));
  std::set<TopicId> deleted;
  EraseIf([&](const TopicPartition& partition, const StoredWindow& /*window*/) {
    if (topics.contains(partition.topic)) deleted.insert(partition.topic);
    return topics.contains(partition.topic);
  });
  return deleted;
}

// The proof that a topic was deleted is the same as for committed offsets.
void ShareWindows::DropDeletedTopics(const TopicTable& before) {
  const TopicTable& now = *core_.topics_;
  EraseIf([&](const TopicPartition& partition, const StoredWindow& window) {
    return !now.partitions.contains(partition.topic) &&
           (before.partitions.contains(partition.topic) ||
            (window.metadata_index != Index{} && window.metadata_index < now.revision));
  });
}

// --- Windows

absl::Status ShareWindows::Load(const TopicPartition& partition, std::string_view value) {
  if (group_ == nullptr)
    return MakeError(Reason::DATA_LOSS, "group \"", name_, "\" has a window but is no share group");
  VARVE_ASSIGN_OR_RETURN(StoredWindow window, ReadWindowValue(value));
  ShareProgress progress = std::exchange(window.progress, {});
  const auto [at, added] = group_->windows.emplace(partition, std::move(window));
  if (added) core_.share_bytes_ += kShareWindowBytes;
  SetProgress(std::move(progress), &at->second);
  return absl::OkStatus();
}

bool ShareWindows::Reset(WallTime now, const TopicPartition& partition, Offset start, bool keeps,
                         Term leader_epoch) {
  const auto [at, added] = group_->windows.try_emplace(partition);
  if (keeps && !added) return false;
  if (added) core_.share_bytes_ += kShareWindowBytes;
  StoredWindow& window = at->second;
  SetProgress({start}, &window);
  window.state_epoch = core_.NextNumber();
  window.written_in = leader_epoch;
  window.written = now;
  if (core_.topics_->partitions.contains(partition.topic))
    window.metadata_index = core_.topics_->revision;
  Changed(partition);
  return true;
}

bool ShareWindows::HasTopic(TopicId topic) const {
  if (group_ == nullptr) return false;
  const auto at = group_->windows.lower_bound({topic, PartitionId(0)});
  return at != group_->windows.end() && at->first.topic == topic;
}

StoredWindow* ShareWindows::Find(const TopicPartition& partition) {
  if (group_ == nullptr) return nullptr;
  const auto at = group_->windows.find(partition);
  return at == group_->windows.end() ? nullptr : &at->second;
}

void ShareWindows::EraseIf(
    absl::FunctionRef<bool(const TopicPartition&, const StoredWindow&)> erased) {
  std::erase_if(group_->windows, [&](const auto& entry) {
    if (!erased(entry.first, entry.second)) return false;
    core_.share_bytes_ -= kShareWindowBytes;
    CountRanges(entry.second.progress, {});
    Changed(entry.first);
    return true;
  });
}

void ShareWindows::SetProgress(ShareProgress progress, StoredWindow* window) {
  CountRanges(window->progress, progress);
  window->progress = std::move(progress);
}

void ShareWindows::CountRanges(const ShareProgress& from, const ShareProgress& to) {
  for (size_t* bytes : {&group_->range_bytes, &core_.range_bytes_, &core_.share_bytes_})
    *bytes = *bytes + MemoryOf(to) - MemoryOf(from);
}

// A cursor counts from the window's start offset as it was.
void ShareWindows::Changed(const TopicPartition& partition) {
  if (group_->cursors.erase(partition) > 0) core_.changed_[group_->id].cursors.insert(partition);
  core_.changed_[group_->id].windows.insert(partition);
}

}  // namespace varve::server
