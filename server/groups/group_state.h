// What a coordinator knows of a group, and how that is written: keys and values of
// docs/internals/groups.md.
#ifndef VARVE_SERVER_GROUPS_GROUP_STATE_H_
#define VARVE_SERVER_GROUPS_GROUP_STATE_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "server/groups/group_dead_letters.h"
#include "server/groups/group_types.h"
#include "server/groups/redrive_topics.h"
#include "server/groups/share_messages.h"

namespace varve::server {

// A partition that a member has; nobody else has it.
struct Holding {
  GroupEpoch since;    // names this holding: of one member and one partition alone
  GroupEpoch revoked;  // 0: to be read; else the member was asked then to give it up
  bool operator==(const Holding&) const = default;
};

struct GroupMember {
  [[nodiscard]] bool is_classic() const { return consumer && !consumer->classic_protocols.empty(); }
  void Hear(MonoTime now) {
    heard = now;
    disconnected.reset();
  }

  // Who it is.
  uint64_t session = 0;
  std::vector<uint64_t> former_sessions;  // the newest first, at most kMaxFormerSessions
  std::string client_id;
  WallTime joined;
  GroupEpoch joined_epoch;  // whoever names an older one speaks of a membership that ended
  Subscription subscription;
  std::optional<ConsumerDetails> consumer;  // absent: a native member
  // What it has.
  GroupEpoch epoch;
  std::map<TopicPartition, Holding> held;
  std::set<TopicPartition> target;

  // Volatile: begins anew with each coordinator.
  std::set<TopicId> topics;  // that it subscribes to, of those that exist
  MonoTime heard;
  std::optional<MonoTime> disconnected;  // since then, and not heard after it
  MonoTime progressed;
  uint64_t progress = 0;
  std::optional<MonoTime> asked;  // since when it has something to give up
  // The held partitions that a KIP-848 member has reported as its own. Absent if this coordinator
  // has seen neither its join nor a report.
  std::optional<std::set<TopicPartition>> acknowledged;
};

// What the coordinator stores of a share group's window on one partition.
struct StoredWindow {
  // Whether the start offset is known. No member is assigned the partition before.
  [[nodiscard]] bool started() const { return progress.start >= Offset(0); }
  bool operator==(const StoredWindow&) const = default;

  ShareProgress progress = {Offset(-1)};
  uint64_t state_epoch = 0;  // no other window of the coordinator has had it
  uint64_t sequence = 0;     // of the last write in that epoch
  Term leader_epoch = {};    // of the last read
  Term written_in = {};      // as in ReadShareStateReply; 0: no leader has seen `progress`
  // Before the window has started, and unless 0: "latest" includes the records appended since then.
  WallTime written = {};
  Index metadata_index = {};  // the topic existed at this metadata entry; 0: not known
};

// The group owes nothing in [from, to) of a partition: those offsets have no committed record, or
// their loss has been counted. Without a committed offset, the group's work begins at `to`.
struct GroupCursor {
  Offset from;  // the committed offset when this was written, or where the group began
  Offset to;
  // Present while the group has no members after a loss: lost records that are not reported.
  std::optional<int64_t> withheld = {};
  // A group without offsets forgets the cursor if its last member leaves before this time. Such a
  // member had a look and did not hang.
  WallTime kept_from = {};
  Index metadata_index = {};  // the topic existed at this metadata entry
  // When the member joined whose start this is. The start of a later member replaces it.
  WallTime member_joined = {};
  bool operator==(const GroupCursor&) const = default;
};

// Commits in quick succession that have moved a group forwards in a partition.
struct CommitStep {
  Offset from;
  Offset to;
  WallTime first_time;
  WallTime time;
};

struct Group {
  [[nodiscard]] size_t member_count() const { return members.size() + classic_members; }

  ConsumerGroupId id;
  GroupType type = GroupType::kNone;
  GroupEpoch epoch;
  WallTime created;
  Index metadata_index;  // the targets were computed from the topics as of this entry
  ClassicHeader classic;
  // Present if only Kafka clients have used the group, which then expires: when it was created, or
  // last lost all its members.
  std::optional<WallTime> idle_since;
  WallTime emptied;  // Of any other group: when it last lost all its members; 0: not known.
  std::map<std::string, GroupMember> members;  // not those of a classic group
  std::map<TopicPartition, CommittedOffset> offsets;
  std::map<TopicPartition, PendingOffset> pending;
  std::map<TopicPartition, StoredWindow> windows;  // of a share group, instead of those two
  std::map<TopicPartition, GroupCursor> cursors;
  uint64_t records_lost = 0;
  GroupDeadLetters dead_letters;
  size_t range_bytes = 0;  // Derived: the memory of the ranges of its windows.

  // Derived: how many members its ClassicGroup has.
  size_t classic_members = 0;
  // Derived: who has each partition that some member has. Empty in a share group.
  std::map<TopicPartition, std::string> holders;
  // Volatile: topics that some member subscribes to, and their partitions, as the targets were
  // computed from them.
  std::map<TopicId, uint32_t> topics;
  RedriveTopics redrives;  // Volatile: as the targets were computed from them.
  // Volatile: the targets are outdated, and are computed at `next_assignment` or later.
  bool assignment_due = false;
  MonoTime next_assignment;
  // Volatile: how many members hold other partitions than their targets. It is absent from a change
  // that may concern other members until all members have been reconciled.
  std::optional<size_t> unsettled_members;
  // Volatile: the steps since the losses were last counted. They may have skipped records.
  std::map<TopicPartition, std::vector<CommitStep>> commit_steps;
  // Volatile: the leader epochs of the partitions that it reads without an offset. In a share
  // group, those in which the windows were checked.
  std::map<TopicPartition, Term> seen_epochs;
};

// The first offset whose deletion would be a new loss. Absent without a commit, a cursor or a
// share group's start offset.
std::optional<Offset> FirstOwedOffset(const Group& group, const TopicPartition& partition);
// The latest of its creation, its commits and the departure of its last member.
WallTime LastUseOf(const Group& group);

// --- Keys

enum class GroupEntity : uint8_t {
  kCoordinator = 1,
  kGroup = 2,
  kMember = 3,
  kAssignment = 4,
  kOffset = 5,
  kPendingOffset = 6,
  kNameIndex = 7,  // feature level 6; see group_index.h
  kWindow = 8,     // feature level 9, like the next
  kSettings = 9,
  kCursor = 10,  // feature level 12
};
// Only the fields that belong to the type are set.
struct GroupKey {
  GroupEntity type = GroupEntity::kCoordinator;
  ConsumerGroupId group;
  std::string member;  // for kSettings, the name of the group
  TopicPartition partition;
  bool operator==(const GroupKey&) const = default;
};
std::string EncodeGroupKey(const GroupKey& key);
// DATA_LOSS unless the bytes are exactly one key; UNSUPPORTED_FEATURE for what a newer version
// wrote.
absl::StatusOr<GroupKey> DecodeGroupKey(std::string_view bytes);

// --- Values. Reading: DATA_LOSS when the bytes are not such a value.

std::string CoordinatorValue(uint64_t next_group);
absl::StatusOr<uint64_t> ReadCoordinatorValue(std::string_view value);
std::string GroupValue(std::string_view name, const Group& group);
// Sets the name and the group's own fields.
absl::Status ReadGroupValue(std::string_view value, std::string* name, Group* group);
std::string MemberValue(const GroupMember& member);
absl::Status ReadMemberValue(std::string_view value, GroupMember* member);
std::string AssignmentValue(const GroupMember& member);
absl::Status ReadAssignmentValue(std::string_view value, GroupMember* member);
// A history requires kOffsetHistoryFeatureLevel.
std::string OffsetValue(const CommittedOffset& offset, bool with_history = true);
absl::StatusOr<CommittedOffset> ReadOffsetValue(std::string_view value);
std::string PendingOffsetValue(const PendingOffset& pending, bool with_history = true);
absl::StatusOr<PendingOffset> ReadPendingOffsetValue(std::string_view value);
std::string CursorValue(const GroupCursor& cursor);
absl::StatusOr<GroupCursor> ReadCursorValue(std::string_view value);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_GROUP_STATE_H_
