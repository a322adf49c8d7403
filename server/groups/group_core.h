// GroupCore: decides for the consumer groups of one coordinator. docs/internals/groups.md has its
// rules.
//
//   core.Attach(state), or core.Load(key, value) for each entity; core.Begin(now, topics)
//   core.Heartbeat(now, ...), core.Commit(now, ...), ...   answers are kept back
//   core.TakeChanges()                                     one batch: append it
//   committed and folded: send the answers. Lost or refused: drop this core, load another one.
#ifndef VARVE_SERVER_GROUPS_GROUP_CORE_H_
#define VARVE_SERVER_GROUPS_GROUP_CORE_H_

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/error.h"
#include "server/groups/classic_group.h"
#include "server/groups/group_settings.h"
#include "server/groups/group_state.h"
#include "server/groups/log_review.h"
#include "server/groups/rebalance_cause.h"
#include "storage/state_store/applied_state.h"
#include "storage/state_store/state_store.h"

namespace varve::server {

// The topics that exist as of one entry of the metadata log. Without internal ones.
struct TopicTable {
  [[nodiscard]] LogHistory HistoryOf(const TopicPartition& partition) const {
    return history ? history(partition) : LogHistory{};
  }
  // The history of an offset that is written now, in this leader epoch.
  [[nodiscard]] OffsetHistory NewHistory(Term epoch) const {
    return {.epoch = epoch,
            .is_stored = epoch == Term{} || feature_level >= kOffsetHistoryFeatureLevel};
  }

  Index revision;
  std::map<std::string, TopicId> topics;   // by name
  std::map<TopicId, uint32_t> partitions;  // of each of them
  uint32_t feature_level = 0;              // of the cluster; 0 until the metadata is known
  // Whether the rights of the member's user let its pattern match the topic. Null: always.
  std::function<bool(const GroupMember&, const std::string& topic)> visible = {};
  std::map<std::string, RedriveTopics> redrives = {};  // from RedriveTopics::Index
  // It follows the leaders, which change between two tables. Null: nothing is known.
  std::function<LogHistory(const TopicPartition&)> history = {};
};

struct GroupTimes {
  MonoTime now;
  WallTime wall;
};

struct MemberHeartbeat {
  std::string group;
  std::string member;
  uint64_t session = 0;
  GroupEpoch epoch;  // 0: joins
  std::optional<Subscription> subscription;
  std::optional<std::set<TopicPartition>> held;  // absent: all that it was assigned
  uint64_t progress = 0;
  std::string client_id;
  bool rejoin = false;                           // of a join: its session was the member before
  std::optional<ConsumerDetails> consumer = {};  // present for Kafka's consumer protocol
  std::string replaces = {};  // of such a join: the static member whose place it takes
  bool share = false;         // of a share group; `consumer` is present too
};
struct MemberAnswer {
  GroupEpoch epoch;
  std::optional<std::vector<TopicPartition>> assignment;  // absent: the heartbeat's epoch knows it
  Nanos heartbeat_interval = 0;
};

struct OffsetToCommit {
  TopicPartition partition;
  Offset offset;
  std::string metadata;
  uint32_t leader_epoch = 0;
  std::vector<int64_t> dead_letters = {};  // offsets of records
};
struct OffsetsToCommit {
  std::string group;
  std::string member;  // empty: without a member
  uint64_t session = 0;
  GroupEpoch epoch;
  uint64_t number = 0;
  std::vector<OffsetToCommit> offsets;
  std::optional<OffsetTransaction> transaction = {};  // that decides about them; absent: at once
};

struct KafkaCommit {
  std::string group;
  KafkaMemberId id;
  int32_t generation = -1;  // or member epoch
  std::vector<OffsetToCommit> offsets;
  std::optional<OffsetTransaction> transaction = {};
  bool copied = false;  // as in KafkaCommitRequest
};

// What happened to a group, for the metrics and the events.
struct GroupCounts {
  uint64_t rebalances = 0;       // partitions were meant for other members
  uint64_t commits = 0;          // offsets of one partition each
  uint64_t members_expired = 0;  // were silent, or made no progress, for too long
  std::vector<RebalanceCause> causes;
  std::map<TopicPartition, int64_t> records_lost = {};
  uint64_t dead_letters = 0;
};

// A pure state machine: no clock, thread or I/O; time is an argument. Not thread-safe.
//
// What is decided counts here at once, so that the next decision builds on it; it counts for others
// when the batch of TakeChanges is committed. Whoever answers earlier, or goes on with a core whose
// batch was not committed, breaks every promise of the groups.
//
// Between two calls, of each group that is no share group and has no assignment due:
//   - a partition is held by at most one member;
//   - a partition that some member subscribes to is the target of exactly one;
//   - a target that nobody else holds is held, or waits for the heartbeat of a KIP-848 member.
class GroupCore {
 public:
  using Times = GroupTimes;
  // `partition`: which coordinator this is; the ids of its groups are no other's.
  explicit GroupCore(uint32_t partition) : partition_(partition) {}

  // One entity of the fold, before Begin. DATA_LOSS, UNSUPPORTED_FEATURE.
  absl::Status Load(std::string_view key, std::string_view value);
  // Instead of Load: leaves the idle groups that are indexed in `stored` until they are used.
  absl::Status Attach(std::shared_ptr<storage::AppliedState> stored);
  [[nodiscard]] absl::Status read_failure() const {
    return stored_ ? stored_->failure() : absl::OkStatus();
  }
  // Sessions of all members begin now: they live as long as they would have after a heartbeat.
  absl::Status Begin(MonoTime now, std::shared_ptr<const TopicTable> topics);

  // Members of topics that are new, grew or went get another target, and the offsets of deleted
  // topics go. An older table than the one before is not looked at.
  void SetTopics(MonoTime now, std::shared_ptr<const TopicTable> topics);
  // Call before each round of requests, when all changes taken so far have been applied. Now and
  // then it unloads idle groups. Unless the wall clock is in doubt, it also deletes the Kafka
  // groups that have been unused for `retention`, and all of whose offsets lie below their logs'
  // starts.
  void Advance(const GroupTimes& times, Nanos retention,
               absl::FunctionRef<bool()> clock_is_trusted);
  // The partitions whose log starts that expiry needs. It uses an answer in its next pass.
  [[nodiscard]] const std::set<TopicPartition>& wanted_log_starts() const {
    return wanted_log_starts_;
  }
  // `start` is absent if the leader did not answer.
  void NoteLogStart(const TopicPartition& partition, std::optional<Offset> start);
  // See kAbandonedAfter.
  [[nodiscard]] bool IsAbandoned(const Group& group, WallTime now) const;
  // The idle groups for which `watched` holds are the last to be unloaded.
  void SetWatched(std::function<bool(const std::string&)> watched) {
    watched_ = std::move(watched);
  }
  // How many groups exist besides groups().
  [[nodiscard]] size_t unloaded_groups() const { return unloaded_groups_; }
  // Whether a pass over the unloaded groups needs further calls of Advance.
  [[nodiscard]] bool expiring() const { return expired_through_.has_value(); }
  // Nobody hears the member's answer any more: unless it is heard again soon, its session ends.
  void Disconnected(MonoTime now, const std::string& group, const std::string& member,
                    uint64_t session);
  // Ends the sessions of silent members, and of those whose application stands still.
  void EndSilent(MonoTime now);
  [[nodiscard]] bool has_members() const;

  // Joins, lives, gives up. INVALID_REQUEST, UNKNOWN_MEMBER, MEMBER_FENCED; OVERLOADED at a bound;
  // STARTING while the topics are older than those that the group was assigned by.
  absl::StatusOr<MemberAnswer> Heartbeat(const GroupTimes& times, const MemberHeartbeat& beat);
  absl::Status Leave(MonoTime now, const std::string& group, const std::string& member,
                     uint64_t session);

  // One status for each offset, in order: PARTITION_NOT_HELD, STALE_COMMIT, UNSTABLE_OFFSET_COMMIT.
  // As a whole: UNKNOWN_MEMBER, MEMBER_FENCED, GROUP_NOT_EMPTY; STARTING as for heartbeats: what
  // this broker calls an unknown topic may exist.
  absl::StatusOr<std::vector<absl::Status>> Commit(const GroupTimes& times,
                                                   const OffsetsToCommit& commit);
  // The transaction's offsets count from now on, or are forgotten. Takes about `max_bytes` of them;
  // false: there are more. It must be one that nothing can be committed in any more. `decision` is
  // the marker's number: a late marker leaves the next transaction of a classic producer alone.
  bool EndTransaction(const GroupTimes& times, const ProducerPair& pair, TransactionOutcome outcome,
                      size_t max_bytes = SIZE_MAX, uint64_t decision = UINT64_MAX);
  // What somebody hears who wants the committed offset now.
  [[nodiscard]] static absl::Status Undecided(const PendingOffset& pending);
  // Whether its offsets may be set. UNKNOWN_GROUP, GROUP_NOT_EMPTY, UNSTABLE_OFFSET_COMMIT.
  // With `create`, an unknown group is accepted if its name is valid.
  [[nodiscard]] absl::Status CheckReset(const std::string& group, bool create = false);
  // Sets offsets as nobody's. Errors: those of CheckReset, and with `create` OVERLOADED.
  absl::Status Reset(const GroupTimes& times, const std::string& group,
                     const std::vector<OffsetToCommit>& offsets, bool create = false);
  // These set offsets of a topic that is being restored, and that no member can hold yet. The first
  // creates the group if necessary; OVERLOADED. INCONSISTENT_GROUP_PROTOCOL: the group has become a
  // share group since, or with `share` is one no longer.
  absl::Status RestoreOffsets(const GroupTimes& times, const std::string& group, bool expires,
                              const std::vector<OffsetToCommit>& offsets, bool share = false);
  // Gives each group with a member that subscribes to `topic` those offsets that it lacks. Returns
  // the number of groups that lacked all of them.
  size_t StartSubscribers(const GroupTimes& times, const std::string& topic,
                          const std::vector<OffsetToCommit>& offsets);
  // UNKNOWN_GROUP, GROUP_NOT_EMPTY.
  absl::Status Delete(const std::string& group);
  // Deletes all positions of a consumer group or share group in the topic, and returns the number
  // of their partitions. UNKNOWN_GROUP, GROUP_SUBSCRIBED_TO_TOPIC, and the errors of TopicsInUse.
  absl::StatusOr<size_t> GiveUpTopic(const std::string& group, TopicId topic, bool dry_run = false);

  // --- Cursors. These calls ignore a group that is not in memory.

  // Whether the cluster's feature level allows cursors. Otherwise the two calls below do nothing.
  [[nodiscard]] bool keeps_cursors() const;
  // Stores where a member has begun, unless the partition has a committed offset. Returns false if
  // the losses before that start must be counted first.
  bool StoreStart(const std::string& group, const TopicPartition& partition,
                  const MemberStart& start);
  // Whether CountLosses applies to the partition. The leaders count for a share group, but only
  // while a member fetches.
  [[nodiscard]] bool CountsLossesIn(const Group& group, const TopicPartition& partition) const;
  // Counts the records that the logs have deleted before the group had committed them.
  void CountLosses(const std::string& group,
                   const std::vector<std::pair<TopicPartition, LogReview>>& logs);

  // --- Kafka clients. consumer_protocol.h adds the members of KIP-848.

  // As ClassicGroup::Join; creates the group if necessary.
  absl::Status JoinClassic(const GroupTimes& times, const ClassicJoinRequest& request,
                           const std::string& new_id, ClassicTicket ticket);
  // Returns what `use` returns; UNKNOWN_MEMBER if the group has no classic members.
  absl::Status WithClassic(const std::string& group,
                           absl::FunctionRef<absl::Status(ClassicGroup&)> use);
  [[nodiscard]] const ClassicGroup* FindClassic(const Group& group) const;
  // Who reads each partition, if the group is a stable classic group of consumers.
  [[nodiscard]] std::map<TopicPartition, std::string> ClassicHolders(const Group& group) const;
  // Answers to joins and syncs since the last call. Send them when the changes are durable.
  std::vector<ClassicAnswer> TakeClassicAnswers() { return std::exchange(classic_answers_, {}); }
  // Commits all of the offsets or none. UNKNOWN_MEMBER, MEMBER_FENCED, ILLEGAL_GENERATION,
  // REBALANCE_IN_PROGRESS, STALE_COMMIT, OVERLOADED.
  absl::Status CommitKafka(const GroupTimes& times, const KafkaCommit& commit);
  // STARTING while the topics are older than the group's offsets. A Kafka client would otherwise
  // hear that a partition has no offset, and skip or repeat its records.
  [[nodiscard]] absl::Status CheckOffsetsReadable(const Group& group) const;
  // One status for each partition: GROUP_SUBSCRIBED_TO_TOPIC. As a whole: UNKNOWN_GROUP,
  // GROUP_NOT_EMPTY.
  absl::StatusOr<std::vector<absl::Status>> DeleteOffsets(
      const std::string& group, const std::vector<TopicPartition>& partitions);

  // --- Settings and share groups. share_protocol.h and share_windows.h have the rest of the
  // latter.

  // The group need not exist.
  [[nodiscard]] const GroupSettings& SettingsOf(const std::string& group) const;
  // INVALID_REQUEST, GROUP_FULL.
  absl::Status SetSettings(const std::string& group, GroupSettings settings,
                           bool validate_only = false);
  // Of the groups that have overrides.
  [[nodiscard]] const std::map<std::string, GroupSettings>& settings() const { return settings_; }
  // The memory of windows and settings, and how far it may grow.
  [[nodiscard]] size_t share_bytes() const { return share_bytes_; }
  void SetShareBudget(size_t bytes) { share_budget_ = bytes; }

  // Adds a change that changes nothing: when it is committed, what is read now was the newest.
  void Confirm() { coordinator_changed_ = true; }
  // Loads the group if necessary. Null if it does not exist.
  [[nodiscard]] const Group* Find(const std::string& name);
  // Visits the groups after `after` by name, until `visit` returns false. Idle groups may come
  // without their offsets.
  void ForEachGroup(const std::string& after,
                    absl::FunctionRef<bool(const std::string&, const Group&)> visit) const;
  // The groups in memory, which include all with members or pending offsets.
  [[nodiscard]] const std::map<std::string, Group>& groups() const { return groups_; }
  // UNSUPPORTED_FEATURE for a group whose members are of a type that this version does not know. Of
  // such a one the offsets alone are here, and whoever would change it is answered so.
  [[nodiscard]] static absl::Status CheckType(const std::string& name, const Group& group);
  // The topics that its members subscribe to. It fails if their subscriptions are not known.
  [[nodiscard]] absl::StatusOr<std::set<TopicId>> TopicsInUse(const std::string& name,
                                                              const Group& group) const;
  [[nodiscard]] const RedriveTopics& RedrivesOf(const std::string& group) const;
  // What most of its members ask for.
  [[nodiscard]] static Assignor AssignorOf(const Group& group);
  [[nodiscard]] static bool IsStable(const Group& group);

  // What changed since the last call, each entity once, group by group: as many groups as fit into
  // about `max_bytes`, at least one. None: there is nothing more. Each batch is whole by itself.
  std::vector<storage::StateBatch::Change> TakeChanges(size_t max_bytes = SIZE_MAX);
  // Members whose epoch changed since the last call, and those who are no more: group, member.
  std::vector<std::pair<std::string, std::string>> TakeNews() { return std::exchange(news_, {}); }
  // By name, since the last call; a deleted or unloaded group is among them.
  std::map<std::string, GroupCounts> TakeCounts() { return std::exchange(counts_, {}); }

 private:
  friend class GroupHistories;
  friend class GroupMigration;
  friend class ShareWindows;
  using NamedGroup = std::pair<const std::string, Group>;
  using ClassicGroups = std::map<ConsumerGroupId, ClassicGroup>;

  absl::StatusOr<MemberAnswer> Join(const GroupTimes& times, const MemberHeartbeat& beat);
  absl::StatusOr<NamedGroup*> FindOrCreate(const std::string& name, WallTime now, bool by_kafka);
  [[nodiscard]] static absl::Status CheckJoinable(const std::string& name, const Group& group,
                                                  GroupType type);
  static absl::Status CheckName(std::string_view what, std::string_view name, size_t max_bytes);
  [[nodiscard]] absl::Status CheckJoin(const Group& group, const MemberHeartbeat& beat) const;
  void RenameMember(const std::string& from, const std::string& to, Group* group);
  void BecomeEmpty(Group* group);
  void Absorb(ClassicGroups::iterator at);
  absl::Status LoadMember(const GroupKey& entity, std::string_view value, NamedGroup* named);
  absl::Status AdmitKafkaCommit(MonoTime now, const Group* group, const KafkaCommit& commit);
  [[nodiscard]] CommittedOffset NewOffset(const OffsetToCommit& item, WallTime now) const;
  void StoreOffset(NamedGroup* named, const TopicPartition& partition, CommittedOffset offset,
                   const std::optional<OffsetTransaction>& transaction);
  void CountDeadLetters(NamedGroup* named, uint64_t count);
  void DropDeletedTopics(const TopicTable& before, Group* group);
  absl::StatusOr<GroupMember*> FindMember(const std::string& group, const std::string& member,
                                          uint64_t session);
  absl::Status CommitOne(const GroupTimes& times, const OffsetsToCommit& commit,
                         const GroupMember* member, const OffsetToCommit& item, NamedGroup* named);
  [[nodiscard]] absl::Status CheckTopics(const Group& group) const;
  void BeginSession(const GroupTimes& times, const MemberHeartbeat& beat, Group* group,
                    GroupMember* member);
  void Subscribe(const Subscription& wants, Group* group, const std::string& member);
  void GiveUp(const MemberHeartbeat& beat, Group* group, GroupMember* member);
  void RemoveMember(const std::string& name, std::string_view reason, Group* group);
  void Resolve(GroupMember* member) const;
  // What members subscribe to, of the topics that exist.
  [[nodiscard]] std::map<TopicId, uint32_t> SubscribedTopics(const Group& group) const;
  void MembersChanged(Group* group);
  void Retarget(MonoTime now, Group* group);
  // `caller` is the member whose heartbeat is being answered, if any.
  void Settle(MonoTime now, Group* group, const GroupMember* caller = nullptr);
  // Like Settle, but visits only the caller unless the group has changed.
  void SettleAfterHeartbeat(MonoTime now, const std::string& name, Group* group,
                            GroupMember* caller);
  // `next` is the epoch of any change.
  void SettleMember(MonoTime now, const std::string& name, bool is_caller, GroupEpoch next,
                    Group* group, GroupMember* member);
  [[nodiscard]] MemberAnswer Answer(const GroupMember& member, GroupEpoch known) const;

  // For a group's id or a window's state epoch. No number is used twice.
  uint64_t NextNumber() {
    coordinator_changed_ = true;
    return next_group_++;
  }

  // group_core_cursors.cc
  void NoteStep(Group* group, const TopicPartition& partition, const CommittedOffset& next) const;
  void AdvanceCursor(NamedGroup* named, const TopicPartition& partition, const LogReview& log);
  // Also forgets the steps of offsets that are gone.
  void EraseCursors(Group* group,
                    absl::FunctionRef<bool(const TopicPartition&, const GroupCursor&)> erases);

  // group_core_kafka.cc
  void EraseOffset(Group* group, const TopicPartition& partition);

  // group_core_settings.cc
  void KeepSettings(const std::string& group, GroupSettings settings);
  // GROUP_FULL unless so many bytes of new windows or settings fit.
  [[nodiscard]] absl::Status CheckShareCapacity(size_t bytes) const;

  // group_core_idle.cc
  using Groups = std::map<std::string, Group>;
  // As groups_.find, after loading the group if necessary.
  Groups::iterator LookUp(const std::string& name);
  Groups::iterator LoadIdle(ConsumerGroupId id);
  void LoadOffsets(ConsumerGroupId id);
  [[nodiscard]] bool IsIdle(const Group& group) const;
  [[nodiscard]] bool IsUnloaded(ConsumerGroupId id) const;
  void UnloadIdle(MonoTime now);
  void Unload(Groups::iterator at);
  void RemoveFromIndex(const std::string& name, ConsumerGroupId id);
  void Expire(Groups::iterator at, Nanos retention);
  bool HaveLogsPassed(const Group& group);
  void ExpireUnloaded(MonoTime now, Nanos retention, bool clock_is_trusted);

  const uint32_t partition_;
  std::shared_ptr<const TopicTable> topics_ = std::make_shared<TopicTable>();
  uint64_t next_group_ = 1;
  std::map<std::string, Group> groups_;  // by name
  std::map<ConsumerGroupId, std::string> names_;
  // Groups that have pending offsets, or had them when they were deleted.
  std::map<ProducerPair, std::set<ConsumerGroupId>> undecided_;
  ClassicGroups classic_;     // those that are not idle
  size_t classic_bytes_ = 0;  // the sum of their bytes()
  std::vector<ClassicAnswer> classic_answers_;
  WallTime wall_;  // as of Advance
  MonoTime next_expiry_;
  std::set<TopicPartition> wanted_log_starts_;
  std::map<TopicPartition, Offset> log_starts_;    // the latest answers
  std::shared_ptr<storage::AppliedState> stored_;  // null: all groups are in memory
  size_t added_bytes_ = 0;  // of the groups created or loaded since UnloadIdle last looked
  MonoTime next_unloading_;
  size_t unloaded_groups_ = 0;
  std::function<bool(const std::string&)> watched_;
  std::optional<std::string> expired_through_;  // the position of the pass over unloaded groups
  MonoTime next_unloaded_expiry_;
  std::map<std::string, GroupSettings> settings_;  // by the name of the group
  size_t share_bytes_ = 0;
  size_t range_bytes_ = 0;  // the part of it that the ranges of windows take
  size_t share_budget_ = SIZE_MAX;
  std::set<std::string> history_checks_due_;  // see GroupHistories

  // Changed since TakeChanges; what is not there any more gets a tombstone.
  struct Changed {
    bool group = false;
    std::string indexed_name;  // empty: the index stays as it is
    bool indexed = false;      // whether that name enters the index or leaves it
    std::set<std::string> members;
    std::set<std::string> assignments;
    std::set<TopicPartition> offsets;
    std::set<TopicPartition> pending;
    std::set<TopicPartition> windows;
    std::set<TopicPartition> cursors;
  };
  void AddChanges(ConsumerGroupId id, const Changed& changed,
                  std::vector<storage::StateBatch::Change>* out) const;
  [[nodiscard]] std::optional<std::string> StoredMember(const Group* group, GroupEntity entity,
                                                        const std::string& member) const;
  bool coordinator_changed_ = false;
  std::map<ConsumerGroupId, Changed> changed_;
  std::set<std::string> changed_settings_;
  std::vector<std::pair<std::string, std::string>> news_;
  std::map<std::string, GroupCounts> counts_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_GROUP_CORE_H_
