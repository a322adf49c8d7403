#include "server/object_storage/backup/restore/restored_groups.h"

#include <algorithm>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/groups/group_state.h"
#include "server/groups/share_values.h"

namespace varve::server {
namespace {

// The term differs between restores. An epoch must stay far below 2^24, because librdkafka 2.16
// reads a member id up to the next zero byte, which it expects to be the epoch's first one.
uint64_t RestoredEpoch(uint64_t epoch, Term term) {
  constexpr uint64_t kLastRaisedEpoch = uint64_t{1} << 23;
  constexpr uint64_t kMostSkippedEpochs = uint64_t{1} << 20;
  return epoch < kLastRaisedEpoch ? epoch + 1 + term.value() % kMostSkippedEpochs : epoch;
}

absl::StatusOr<std::string> WithoutMembers(std::string_view value, Term term, WallTime now) {
  std::string name;
  Group group;
  VARVE_RETURN_IF_ERROR(ReadGroupValue(value, &name, &group));
  if (group.type != GroupType::kNone && group.idle_since)
    group.idle_since = std::max(*group.idle_since, now);
  if (group.type != GroupType::kShare) group.type = GroupType::kNone;
  group.epoch = GroupEpoch(RestoredEpoch(group.epoch.value(), term));
  if (group.classic != ClassicHeader{})
    group.classic = {
        ClassicState::kEmpty,
        static_cast<int32_t>(RestoredEpoch(static_cast<uint64_t>(group.classic.generation), term)),
        group.classic.protocol_type, "", ""};
  return GroupValue(name, group);
}

// The leader of the partition passes a gap by itself. `emptied`: the partition begins again at
// offset 0 and at the first epoch.
absl::StatusOr<std::string> RestoredWindow(std::string_view value, Term term, bool emptied) {
  VARVE_ASSIGN_OR_RETURN(StoredWindow window, ReadWindowValue(value));
  if (emptied) window.progress = {Offset(0)};
  // The start offset must not apply to new records. The term of a restore has none of them.
  if (window.written_in == Term{}) window.written_in = term;
  window.leader_epoch = {};
  return WindowValue(window);
}

}  // namespace

bool IsMembershipKey(std::string_view key) {
  if (key.empty()) return false;
  const auto type = static_cast<GroupEntity>(key.front());
  return type == GroupEntity::kGroup || type == GroupEntity::kMember ||
         type == GroupEntity::kAssignment || type == GroupEntity::kPendingOffset ||
         type == GroupEntity::kWindow;
}

absl::Status FenceGroupMembers(const KeyedValues& groups, WallTime now, bool drops_pending,
                               LogTail* tail) {
  std::vector<KeyedChange> changes;
  for (const auto& [key, value] : groups) {
    VARVE_ASSIGN_OR_RETURN(const GroupKey entity, DecodeGroupKey(key));
    if (entity.type == GroupEntity::kOffset || entity.type == GroupEntity::kWindow) continue;
    if (entity.type == GroupEntity::kPendingOffset && !drops_pending) continue;
    changes.push_back({key, std::nullopt});
    if (entity.type != GroupEntity::kGroup) continue;
    VARVE_ASSIGN_OR_RETURN(changes.back().value, WithoutMembers(value, tail->term(), now));
  }
  return tail->AddChanges(changes);
}

bool IsOffsetKey(std::string_view key) {
  return !key.empty() && static_cast<GroupEntity>(key.front()) == GroupEntity::kOffset;
}

absl::Status MoveOffsetsOverGaps(const KeyedValues& groups, const RestoredGaps& gaps,
                                 LogTail* tail) {
  std::vector<KeyedChange> changes;
  for (const auto& [key, value] : groups) {
    VARVE_ASSIGN_OR_RETURN(const GroupKey entity, DecodeGroupKey(key));
    const auto gap = gaps.find(entity.partition);
    if (entity.type == GroupEntity::kWindow) {
      const bool emptied = gap != gaps.end() && gap->second.second == Offset(0);
      VARVE_ASSIGN_OR_RETURN(std::string window, RestoredWindow(value, tail->term(), emptied));
      changes.push_back({key, std::move(window)});
    }
    if (entity.type != GroupEntity::kOffset) continue;
    VARVE_ASSIGN_OR_RETURN(CommittedOffset committed, ReadOffsetValue(value));
    if (gap == gaps.end() || committed.offset < gap->second.first) continue;
    committed.offset = gap->second.second;
    committed.leader_epoch = 0;
    changes.push_back({key, OffsetValue(committed)});
  }
  return tail->AddChanges(changes);
}

}  // namespace varve::server
