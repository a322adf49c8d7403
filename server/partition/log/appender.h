// Appender: how batches enter the log of a partition while this replica leads it.
#ifndef VARVE_SERVER_PARTITION_LOG_APPENDER_H_
#define VARVE_SERVER_PARTITION_LOG_APPENDER_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "common/log/entry.h"
#include "common/log/producer_state.h"
#include "raft/shell/group.h"
#include "server/cluster/clock_watch.h"
#include "server/cluster/cluster_view.h"
#include "server/partition/log/append_conflicts.h"
#include "server/partition/log/append_outcome.h"
#include "server/partition/log/dirty_budget_wait.h"
#include "server/partition/log/partition_metrics.h"
#include "server/partition/log/proposal_hold.h"
#include "server/partition/log/reached_limit.h"
#include "server/partition/log/segment_roll.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/producers/loss_horizon.h"
#include "server/partition/producers/producer_budget.h"
#include "server/partition/producers/producer_ledger.h"
#include "server/partition/producers/state_keeper.h"
#include "server/partition/producers/transaction_gate.h"
#include "storage/data_directory.h"

namespace varve::server {

struct AppenderParts {
  GroupId group;
  storage::PartitionLog& log;
  storage::DataDirectory& directory;
  Executor& shard;
  const Clock& clock;
  ClockWatch& clock_watch;
  ClusterView& view;
  PartitionMetrics* metrics = nullptr;  // null: nothing is counted
  Enlister* enlister = nullptr;         // null: transactions are refused
  // A segment start was decided, or refused: then the segment goes on.
  std::function<void(bool refused)> segment_decided;
  // More of the log is folded or saved, or its state has failed.
  std::function<void()> state_changed;
  // Answers OK once a majority has confirmed that this replica still leads.
  std::function<void(absl::AnyInvocable<void(absl::Status)>)> confirm_leading;
  std::shared_ptr<ClientLimits> client_limits;
  ProposalHold* hold = nullptr;  // null: proposals are never held
  // LOG_DIVERGED if the position belongs to a history that this log does not continue.
  std::function<absl::Status(const AppendCondition&)> check_history = {};
};

// Proposes batches in the order of the calls: each takes its room from the dirty budget, a batch of
// an idempotent producer is appended once (docs/internals/idempotence.md), and a segment that is
// full ends before the next one. What has to wait holds up what came behind it. Confined to its
// shard; callbacks run there, never from within Append.
class Appender {
 public:
  explicit Appender(AppenderParts parts);
  [[nodiscard]] ClockWatch& clock_watch() const { return parts_.clock_watch; }

  // Before anything else; the group outlives the appender's last call.
  void SetGroup(raft::Group& raft) { raft_ = &raft; }

  // One validated batch of `records` records, to a replica that leads.
  // With `expected_term` it is appended in that term or not at all.
  void Append(FrameBuffer batch, uint32_t records, AppendDone done,
              std::optional<Term> expected_term, AppendOptions options = {});
  // One validated batch of a transaction: it is appended once the partition is enlisted in that
  // (docs/internals/transactions.md).
  void AppendTransactional(std::string transactional_id, FrameBuffer batch, uint32_t records,
                           AppendDone done, AppendOptions options = {});
  // Ends the transaction of the marker's pair here. OK also when it had ended before.
  void Mark(const TransactionMarker& marker, AppendDone done);
  // Answers what is not appended here. LEADER_UNKNOWN waits for a while, until it can say who
  // leads.
  void Refuse(AppendDone done, absl::Status why);
  // Proposes a Meta entry that changes the derived state, in this term or not at all. A segment
  // start states that state, so none is proposed until the entry is decided.
  raft::ProposalId ProposeStateChange(const MetaBody& body);
  [[nodiscard]] bool changes_state() const { return !state_changes_.empty(); }
  [[nodiscard]] bool IsStateChange(raft::ProposalId id) const {
    return state_changes_.contains(id);
  }
  // A new segment begins as soon as the state before it is known.
  void WantSegment();
  // Makes the next batch begin a new segment, even if it must wait for the state.
  void NoteSegmentOverdue() { roll_.NoteOverdue(); }
  // One is wanted, or under way.
  [[nodiscard]] bool segment_under_way() const { return roll_.under_way(); }
  [[nodiscard]] bool disk_is_full() const { return !parts_.directory.AdmitData().ok(); }
  void SetSegmentBytes(uint64_t bytes) { roll_.SetSegmentBytes(bytes); }
  // Empty batches fill the offsets below this one before a client's batch or a marker is appended.
  void SetFirstClientOffset(Offset offset) { first_client_offset_ = offset; }

  // What a leader remembers of the producer, once every batch of it is decided; none when it has
  // appended nothing, or nothing for long. NOT_LEADER when another one leads meanwhile.
  using ProducerDone = absl::AnyInvocable<void(absl::StatusOr<std::optional<ProducerState>>)>;
  void DescribeProducer(int64_t producer, ProducerDone done);
  [[nodiscard]] const StateKeeper& state() const { return state_; }
  [[nodiscard]] StateKeeper& state() { return state_; }
  [[nodiscard]] ReachedLimit& reached_limit() { return reached_limit_; }

  // News of the group, as its listener gets them.
  void OnProposal(const raft::ProposalResult& result);
  void OnRoleChange(const raft::RoleChange& change);
  void OnLeadershipConfirmed();
  // Before anybody is told of the commit, and whenever more of the log is durable.
  void OnCommitted(Index index);
  // Answers everything that is left; afterwards nothing may be asked.
  void Stop();

 private:
  struct Waiting {
    FrameBuffer batch;
    uint32_t records;
    AppendDone done;
    std::optional<Term> expected_term;
    ProducedBatch produced;
    AppendOptions options;
    Nanos earlier_dirty_wait = 0;  // dirty_wait_.total() when the batch arrived
  };
  struct Proposed {
    size_t dirty_bytes;  // reserved; the log gives them back once the entry is in a segment
    MonoTime begun;
    AppendDone done;
    std::vector<AppendDone> repeated;  // later attempts, answered with the first one
    std::shared_ptr<AppendTimes> times;
    std::optional<Term> conditional_in;  // the term, if the batch has a condition
  };
  enum class Admission : uint8_t { kAppend, kAnswered, kWait };

  void Admit();
  [[nodiscard]] bool NeedsGap(const Waiting& next) const;
  // Puts empty batches in front of those that wait. False while earlier ones are in flight.
  bool QueueGap();
  void OnGapDecided(Term term, const absl::Status& status);
  Admission AdmitConditional(Waiting* next);
  void NoteWritten(raft::ProposalId id, Index index);
  void NoteDurable();
  // If proposals are held, Admit runs again afterwards.
  bool IsHeld();
  void Propose(Waiting next);
  bool BeginWantedSegment();
  void OnSegmentDecided(const raft::ProposalResult& result);
  void Answer(Proposed append, const raft::ProposalResult& result);
  absl::Status WhyNotAppended(const raft::ProposalResult& result) const;
  void Reply(AppendDone done, absl::StatusOr<AppendOutcome> outcome);
  void NameLeader();
  // Reports `why` once a majority has confirmed this leader, and otherwise a retriable error.
  void RefuseIfLeading(AppendDone done, absl::Status why);

  // appender_producers.cc
  Admission AdmitProducer(Waiting* next);
  // The argument of ProducerLedger::Judge; nullopt while it is not known.
  std::optional<WallTime> LostUntil(const Waiting& next);
  Admission Act(const ProducerLedger::Verdict& verdict, Waiting* next);
  [[nodiscard]] std::optional<ProducerPair> FindStranded(const ProducerPair& later) const;
  void ResolveStranded(const std::string& transactional_id, const ProducerPair& stranded);
  absl::Status AdmitNewProducer();
  void CountProducers();
  void ExpireIdle();
  [[nodiscard]] std::vector<WallTime> LastAppends() const;
  void AnswerQuestions();
  void OnStateChanged();
  const StateItems* KnownState();

  const AppenderParts parts_;
  raft::Group* raft_ = nullptr;
  StateKeeper state_;
  ProducerLedger ledger_;
  TransactionGate gate_;
  std::deque<Waiting> waiting_;
  DirtyBudgetWait dirty_wait_{parts_.directory, parts_.shard, parts_.clock, [this] { Admit(); }};
  SegmentRoll roll_{parts_.log, parts_.directory};
  AppendConflicts conflicts_{std::bind_front(&Appender::RefuseIfLeading, this),
                             parts_.client_limits};
  std::vector<std::pair<Index, std::shared_ptr<AppendTimes>>> not_durable_;  // ascending
  bool awaits_release_ = false;
  std::map<raft::ProposalId, Proposed> proposed_;
  std::multimap<int64_t, ProducerDone> questions_;  // about producers
  std::optional<raft::ProposalId> unplaced_;        // the last batch, until Raft gives it an offset

  Offset first_client_offset_ = {};
  std::optional<Term> gap_term_;  // in which empty batches are in flight

  std::vector<AppendDone> nameless_;  // refused, and nobody leads
  ShardTimer name_timer_{parts_.shard, parts_.clock};

  std::optional<raft::ProposalId> expiry_;
  std::set<raft::ProposalId> state_changes_;
  LossHorizon loss_horizon_{parts_.log, [this] { Admit(); }};
  ProducerBudget producer_budget_{parts_.client_limits};
  ShardTimer expiry_timer_{parts_.shard, parts_.clock};
  ReachedLimit reached_limit_{parts_.group, parts_.clock, parts_.client_limits};
  bool stopped_ = false;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_APPENDER_H_
