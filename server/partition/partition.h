// Partition: one replica of one partition at work: its Raft group, its log, and those who wait for
// either.
#ifndef VARVE_SERVER_PARTITION_PARTITION_H_
#define VARVE_SERVER_PARTITION_PARTITION_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/env/event_sink.h"
#include "common/env/executor.h"
#include "raft/shell/group.h"
#include "server/api/messages.h"
#include "server/api/status_messages.h"
#include "server/partition/log/append_outcome.h"
#include "server/partition/log/partition_types.h"
#include "server/partition/log/shard_timer.h"
#include "storage/data_directory.h"

namespace varve::v1 {
class PartitionStatus;
}  // namespace varve::v1

namespace varve::server {

class Appender;
class AppliedValues;
class Archive;
class Archiver;
class ClockWatch;
class ClusterView;
class Enlister;
class IndexedReplica;
class IndexStore;
class InsyncGuard;
class LeadershipPolicy;
class LocalReplica;
class LogCleaner;
class LogPin;
class LogStoreAdapter;
class LogVerifier;
class MembershipReconciler;
class PartitionReader;
class ProposalHold;
class RecoveryPace;
class ReplicaEvents;
class ReplicaHealth;
class ReplicaRepair;
class ReplicaReports;
class ReplicaSpace;
class ReplicationThrottle;
class StateKeeper;
struct ClientLimits;
struct PartitionMetrics;

struct PartitionOptions {
  GroupId group;
  ReplicaId self;
  LogPolicy policy;
  ReplicaGoal goal;
  uint64_t seed = 1;  // of election timeouts; another one on each node
  // This replica is to lead the new group first: it does not wait for an election timeout.
  bool leads_first = false;
};

// What a partition reaches beyond its own log; all of it outlives it.
struct PartitionContext {
  storage::DataDirectory& directory;
  const Clock& clock;
  ClockWatch& clock_watch;
  ClusterView& view;
  raft::GroupPeers* peers = nullptr;                 // null: no other node can be reached
  PartitionMetrics* metrics = nullptr;               // of its shard; null: nothing is counted
  ReplicaReports* reports = nullptr;                 // null: nobody listens
  RecoveryPace* recovery = nullptr;                  // of all partitions together; null: no limit
  Enlister* enlister = nullptr;                      // null: transactions are refused
  std::shared_ptr<ClientLimits> client_limits = {};  // null: the defaults, for this partition alone
  ReplicationThrottle* throttle = nullptr;           // null: no limit
  ProposalHold* hold = nullptr;                      // null: proposals are never held
  Archive* archive = nullptr;                        // null: there is no object store
  std::shared_ptr<IndexStore> index_store = {};      // null: no topic can be indexed
};

// Owns the log and the Raft group, and routes calls and Raft events to the components that do the
// work: Appender, PartitionReader, LogCleaner, Archiver, ReplicaRepair, MembershipReconciler,
// LeadershipPolicy, ReplicaSpace and ReplicaHealth.
//
// Confined to its shard; callbacks run there, never from within the call.
//
// Appends are committed in the order of the calls; an append is answered OK only when it is durable
// on a majority. Readers see committed entries only. After Stop every waiting call is answered
// (appends: OUTCOME_UNKNOWN) and later ones get SHUTTING_DOWN.
class Partition final : private raft::GroupListener {
 public:
  using ReadDone = absl::AnyInvocable<void(absl::StatusOr<ReadOutcome>)>;
  using TrimDone = absl::AnyInvocable<void(absl::StatusOr<Offset>)>;
  using ConfirmDone = absl::AnyInvocable<void(absl::Status)>;
  using ProducerDone = absl::AnyInvocable<void(absl::StatusOr<std::optional<ProducerState>>)>;

  Partition(PartitionOptions options, std::unique_ptr<storage::PartitionLog> log, Executor& shard,
            const PartitionContext& context);
  ~Partition() override;

  // Joins the group: a single voter elects itself.
  void Start();
  // What comes from other nodes for this replica.
  void Receive(std::vector<raft::Message> messages);
  void ReceivePiece(raft::PieceMessage piece);
  void Hear(const raft::PeerNews& news);
  // The disk stalls, or does not any more.
  void SetDiskSlow(bool slow);
  // The disk is full, or not any more. Again while it is: the lead goes where there is room.
  void ReviewRoom();
  // Lets another replica lead, if this one does and there is one that can.
  void HandOver();
  // The directory lost what it had acknowledged: no vote, no acknowledgement from here on.
  void MakeSuspect();
  // Damage was found: segments that hold it are closed, and fetched from another replica.
  void RepairDamage();
  // See LogVerifier::Check.
  absl::StatusOr<bool> VerifyLog();
  // Call before a clean stop, and from time to time. Recovery can pass damage only in entries that
  // it knows to be committed, and an idle log does not record its last commit.
  void RecordCommitIndex();
  void Stop();

  // Proposes one validated batch of `records` records. NOT_LEADER and LEADER_UNKNOWN when another
  // replica leads, OVERLOADED when too much is uncommitted.
  // CLOCK_OFF while this broker's clock is. Batches of idempotent producers:
  // docs/internals/idempotence.md. With `expected_term` it is appended in that term or not at all.
  void Append(FrameBuffer batch, uint32_t records, AppendDone done,
              std::optional<Term> expected_term = std::nullopt, AppendOptions options = {});
  // The same for a batch of a transaction, and for the marker that ends it; as Appender says.
  void AppendTransactional(std::string transactional_id, FrameBuffer batch, uint32_t records,
                           AppendDone done, AppendOptions options = {});
  void Mark(const TransactionMarker& marker, AppendDone done);
  // For appends that need more replicas than a majority.
  [[nodiscard]] InsyncGuard& insync() { return *insync_; }
  // What this partition remembers of a producer, as Appender says.
  void DescribeProducer(int64_t producer, ProducerDone done);
  // The derived state of the log, as far as it is folded here.
  [[nodiscard]] const StateKeeper& state() const;
  // Proposes a change of the members, in this term; what becomes of it shows in core().
  void ProposeConfiguration(const Configuration& next);
  // Takes effect at once where this replica leads, else when it does.
  void SetGoal(ReplicaGoal goal);
  // Hands leadership to the replica on the node: NOT_LEADER, or OVERLOADED when that one cannot
  // take over at once. Succeeds or is given up within an election timeout.
  // `why` is a literal for the event, here and in SetDraining.
  absl::Status TransferTo(NodeId node, const char* why = "a transfer was requested");
  // Whether it leads though another voter is live and could.
  [[nodiscard]] bool has_successor() const;
  // Whether this replica would lead: OVERLOADED says why not.
  [[nodiscard]] absl::Status WouldLead() const;
  // While the broker drains, its replicas hand leadership over and do not campaign.
  void SetDraining(bool draining, const char* why = "the broker is stopping");
  [[nodiscard]] bool draining() const;

  // The read side, for the lookups that have no method here.
  [[nodiscard]] PartitionReader& reader() { return *reader_; }
  // Committed Data entries from `from` on, at most `max_bytes` but at least one; none at the high
  // watermark, and none for 0 bytes. OFFSET_OUT_OF_RANGE below the log start or above the high
  // watermark of a confirmed leader, OFFSET_NOT_AVAILABLE before leadership is confirmed. Markers
  // are never among them. With kReadCommitted the end is the last stable offset, where the oldest
  // open transaction begins, and what was aborted is left out; `next_offset` may lie behind the
  // last entry then.
  // LOG_DIVERGED where the log has not what was read before `from`; "divergent_offset" of its
  // details, if that is known, is the first record that is another one.
  void Read(ReadPoint from, size_t max_bytes, Isolation isolation, ReadDone done);
  // Null unless the topic has had key.index=true since this replica was opened.
  [[nodiscard]] IndexedReplica* indexed() const { return indexed_.get(); }
  // Asks a majority whether this replica still leads. With OK it exists, and its bounds cover all
  // that was acknowledged before the call; else WhyNotServing.
  void ConfirmLeading(ConfirmDone done);

  // Moves the log start up to `before`, or to the high watermark; `done` gets the log start, which
  // may lie above. A Trim entry decides it. OFFSET_OUT_OF_RANGE beyond the high watermark;
  // NOT_LEADER and the like as Append.
  void TrimTo(std::optional<Offset> before, TrimDone done);
  // Takes effect with the next decision.
  void SetPolicy(const LogPolicy& policy);
  // Rolls and trims what is due by now, if this replica leads.
  void ReviewRetention();
  // As LogCleaner::StartOfLastBytes.
  [[nodiscard]] Offset StartOfLastBytes(uint64_t bytes) const;
  // Uploads and evicts what is due, if this replica leads a tiered partition.
  void ReviewArchive();
  // Null unless the topic's settings have mentioned tiering.
  [[nodiscard]] const Archiver* archiver() const { return archiver_.get(); }
  // The archived segments, as far as the derived state is folded; null if there are none.
  [[nodiscard]] const std::shared_ptr<const ArchiveList>& archived() const;
  // Loads the derived state if that has not happened. Returns whether it is current.
  bool WakeState();
  // A compacted log is compacted soon, though that may not be worth it yet. Bytes that no pass has
  // looked at.
  uint64_t CompactNow();

  // For the backup: keeps the log's files while they are uploaded.
  [[nodiscard]] LogPin& pin();
  // When this replica's role or term last changed.
  [[nodiscard]] MonoTime role_since() const { return role_since_; }

  // Calls `wake` once when a leader is known, and, if that is this replica, when its leadership is
  // confirmed (at once, posted, if it is already).
  void AwaitLeader(Task wake);
  // Why this replica does not serve: NOT_LEADER with the leader's address, or OFFSET_NOT_AVAILABLE
  // while there is no leader, or one that is not confirmed.
  [[nodiscard]] absl::Status WhyNotServing() const;

  // Called after every advance of the foldable index, with it; at most one listener.
  void SetCommitListener(absl::AnyInvocable<void(Index)> listener);
  // Last index that folds may apply: committed, and durable in this replica's own journal. Of the
  // metadata, the journal also has that it is committed: no restart goes back behind a decision.
  [[nodiscard]] Index foldable_index() const;
  [[nodiscard]] const storage::PartitionLog& log() const { return *log_; }
  // Entries [from, foldable index], for folds; as PartitionLog::Read.
  void ReadCommitted(Index from, size_t max_bytes, storage::PartitionLog::ReadDone done);
  // Committed entries on this disk from an offset on; as PartitionLog::ReadOffset.
  void ReadCommittedFrom(Offset from, size_t max_bytes, storage::PartitionLog::ReadDone done);

  [[nodiscard]] GroupId group() const { return options_.group; }
  [[nodiscard]] bool serving() const;
  // REPLICA_SUSPECT when the log is: it serves what is committed and verifies, and nothing else.
  [[nodiscard]] absl::Status suspicion() const { return log_->suspicion(); }
  // It is, and there are other voters: whoever asks is sent to them.
  [[nodiscard]] bool out_of_service() const;
  // As far as they are known: the last stable offset may be too high after a start (FindBounds).
  [[nodiscard]] LogBounds bounds() const;
  [[nodiscard]] UnusedOffsets offset_gaps() const;  // below the high watermark
  [[nodiscard]] Offset log_start() const;
  // Whether that is final; see LocalReplica.
  [[nodiscard]] absl::StatusOr<bool> KnowsStart() const;
  [[nodiscard]] Term leader_epoch() const;
  [[nodiscard]] NodeId leader() const;
  [[nodiscard]] uint64_t size_bytes() const { return log_->size_bytes(); }
  // Of a snapshot or a repair that is being fetched beside the log.
  [[nodiscard]] uint64_t staged_bytes() const;
  // Returns the bytes of the batches that were appended and read here since the last call.
  uint64_t TakeTrafficBytes();
  [[nodiscard]] Index commit_index() const;
  [[nodiscard]] CompactionBacklog compaction_backlog() const;
  // The fold of this log is durable up to here: a start would go on from there.
  void NoteFolded(Index durable);
  // It has so much, durable or not.
  void NoteApplied(Index applied);
  // The log's owner estimates what a complete compaction would leave. From then on, the log is
  // compacted whenever most of it is garbage.
  void NoteLiveBytes(uint64_t bytes);
  // Committed entries that the fold lacks; 0 for a log without one.
  [[nodiscard]] uint64_t apply_lag() const;
  // Why the log's owner cannot fold it here; OK when it has everything again. Until then another
  // replica is to lead.
  void NoteFoldFailure(absl::Status why);
  // From these values, entries that no replica has are written again.
  void SetAppliedValues(std::weak_ptr<AppliedValues> values);
  [[nodiscard]] const raft::Core& core() const { return raft_->core(); }
  [[nodiscard]] bool asleep() const { return raft_->asleep(); }
  [[nodiscard]] ReplicaId self() const { return options_.self; }
  [[nodiscard]] const std::string& data_path() const { return directory_.path(); }
  [[nodiscard]] Executor& shard() { return shard_; }
  [[nodiscard]] EventSink& events() const;
  // All but the topic's name and number. `placed`: where the metadata wants replicas; members alone
  // count when it is empty.
  [[nodiscard]] v1::PartitionStatus Describe(const std::vector<ReplicaId>& placed);
  // The members as their leader sees them; none on any other replica.
  [[nodiscard]] std::vector<ReplicaStatus> DescribeReplicas();
  // Voters that are not in sync, if it leads; else 0.
  [[nodiscard]] size_t VotersOutOfSync() const;
  // What is wrong or stuck about this replica, and, if it leads, about the others.
  void AddConditions(std::vector<Condition>* out);
  // AddConditions also asks `source`, for as long as its owner keeps it.
  using ConditionSource = std::function<void(std::vector<Condition>*)>;
  void AddConditionSource(std::weak_ptr<const ConditionSource> source);
  // Takes the results of the coordinator, and reports those that are refusals at a limit.
  void NoteIfLimitReached(const absl::Status& result);

 private:
  void OnCommitted(Index index, Offset high_watermark) override;
  void OnProposal(raft::ProposalResult result) override;
  void OnRead(const raft::ReadResult& read) override;
  void OnRoleChange(const raft::RoleChange& change) override;
  void OnDurable() override;
  void OnLeadershipConfirmed() override;
  void OnPrepareInstall(const raft::PrepareInstall& prepare) override;
  void OnStageInstall(const raft::StageInstall& stage) override;
  void OnRefusedMessage(const raft::RefusedMessage&) override {}  // The group counts them.

  absl::Status WhyNotLeading() const;
  absl::Status CheckAppend(const AppendOptions& options);
  void CampaignFirst(int attempts);
  void ReachLeastTerm();
  void OnStateChanged();
  void ApplyTierPolicy();
  void ApplyIndexPolicy();
  void WriteCommitIndex();
  void WakeLeaderWaiters();

  const PartitionOptions options_;
  Executor& shard_;
  ClusterView& view_;
  const storage::DataDirectory& directory_;
  // Each of these may refer to those above it.
  std::unique_ptr<storage::PartitionLog> log_;
  std::unique_ptr<LogStoreAdapter> log_store_;
  std::unique_ptr<raft::Group> raft_;
  std::unique_ptr<Appender> appender_;
  std::unique_ptr<LocalReplica> replica_;
  std::unique_ptr<ReplicaHealth> health_;
  std::unique_ptr<ReplicaSpace> space_;
  std::unique_ptr<LeadershipPolicy> leadership_;
  std::unique_ptr<LogVerifier> verifier_;
  std::unique_ptr<MembershipReconciler> members_;
  std::unique_ptr<ReplicaEvents> events_;
  std::unique_ptr<LogCleaner> cleaner_;
  std::unique_ptr<Archiver> archiver_;
  std::unique_ptr<ReplicaRepair> repair_;
  std::unique_ptr<PartitionReader> reader_;
  const std::shared_ptr<IndexStore> index_store_;
  std::unique_ptr<IndexedReplica> indexed_;

  ShardTimer first_election_;
  std::vector<Task> leader_waiters_;
  NodeId noted_leader_;  // in the view
  NodeId doubted_leader_;
  bool state_failed_ = false;
  uint64_t appended_bytes_ = 0;  // since TakeTrafficBytes
  absl::AnyInvocable<void(Index)> commit_listener_;
  Index foldable_told_;
  Index commit_written_;  // metadata partition only: the commit index last given to the journal
  std::unique_ptr<InsyncGuard> insync_;
  ProposalHold* const hold_;
  std::unique_ptr<LogPin> pin_;  // made when it is first used
  std::vector<std::weak_ptr<const ConditionSource>> condition_sources_;
  MonoTime role_since_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_PARTITION_H_
