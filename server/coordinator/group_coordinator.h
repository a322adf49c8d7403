// GroupCoordinator: one partition of @groups at work: decides for its groups while it leads.
#ifndef VARVE_SERVER_COORDINATOR_GROUP_COORDINATOR_H_
#define VARVE_SERVER_COORDINATOR_GROUP_COORDINATOR_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/api/broker_memory.h"
#include "server/api/broker_metrics.h"
#include "server/cluster/clock_watch.h"
#include "server/coordinator/classic_waiters.h"
#include "server/coordinator/cursor_updater.h"
#include "server/coordinator/topic_tables.h"
#include "server/groups/group_core.h"
#include "server/groups/group_limits.h"
#include "server/groups/reading_position.h"
#include "server/partition/coordinator.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/producers/transaction_gate.h"
#include "server/partition/state_machine/decision_log.h"

namespace varve::server {

struct GroupCoordinatorParts {
  storage::StateStore& store;
  const Clock& clock;
  Executor& flusher;  // may block
  TopicTables& topics;
  NamedCells<GroupMetrics>& counts;
  const Catalogue& catalogue;
  LeaderLookUp look_up;
  Enlister* enlister = nullptr;       // as in TransactionGateParts
  ClockWatch* clock_watch = nullptr;  // pauses the expiry of groups; null: nothing does
  Nanos offsets_retention = kDefaultOffsetsRetention;
  BrokerMemory* memory = nullptr;      // bounds and counts share groups; null: nothing does
  Nanos flush_interval = 5 * kSecond;  // of the fold, when it changed
};

// As the metrics see it.
struct CoordinatedGroup {
  std::string name;
  size_t members = 0;
  bool own_series = false;
  std::map<TopicPartition, ReadingPosition> positions;  // empty without series of its own
  size_t count = 1;  // One entry without a name stands for all unloaded groups.
  bool share = false;
};

// Confined to the partition's shard.
class GroupCoordinator final : public Coordinator {
 public:
  using Log = DecisionLog<GroupCore>;
  template <class T>
  using Answer = Log::Answer<T>;
  template <class T>
  using Decide = Log::Decide<T>;

  // `number`: of the partition in its topic. All outlive the coordinator.
  GroupCoordinator(uint32_t number, Partition& partition, const GroupCoordinatorParts& parts);
  ~GroupCoordinator() override;
  void Start() { log_.Start(); }
  void Stop() override;

  // As DecisionLog.
  template <class T>
  void Ask(size_t bytes, Decide<T> decide, Answer<T> answer) {
    log_.Ask<T>(bytes, std::move(decide), std::move(answer));
  }
  // The same for what is a part of a transaction, whose coordinator has to know of it first.
  // Errors are also its: PRODUCER_FENCED, TRANSACTION_ABORTED.
  // `verify_only` as for TransactionGate::Enter. `decide` also gets the transaction's number.
  template <class T>
  using DecideWithin =
      absl::AnyInvocable<absl::StatusOr<T>(GroupCore&, const GroupTimes&, uint64_t number)>;
  template <class T>
  void AskWithin(const OffsetTransaction& transaction, bool verify_only, size_t bytes,
                 DecideWithin<T> decide, Answer<T> answer) {
    const absl::StatusOr<Term> term = log_.DecidingIn();
    if (!term.ok()) return answer(term.status());
    if (std::exchange(permitted_in_, *term) != *term) gate_.Clear(TermEnded());
    gate_.Enter(
        transaction.id, transaction.pair,
        [this, term = *term, pair = transaction.pair, bytes, decide = std::move(decide),
         answer = std::move(answer)](const absl::Status& permit) mutable {
          if (!permit.ok()) return answer(permit);
          Ask<T>(bytes, InTerm<T>(term, gate_.TransactionNumber(pair), std::move(decide)),
                 std::move(answer));
        },
        verify_only);
  }
  // As Ask, for a request that can release the joins and syncs of other members. Those are answered
  // when this request's result is durable.
  template <class T>
  void AskClassic(size_t bytes, Decide<T> decide, Answer<T> answer) {
    using Both = std::pair<absl::StatusOr<T>, std::vector<ClassicAnswer>>;
    Ask<Both>(
        bytes,
        [decide = std::move(decide)](GroupCore& core, const GroupTimes& times) mutable {
          absl::StatusOr<T> result = decide(core, times);
          return Both(std::move(result), core.TakeClassicAnswers());
        },
        [this, answer = std::move(answer)](absl::StatusOr<Both> got) mutable {
          if (!got.ok()) return answer(got.status());
          for (ClassicAnswer& released : got->second) classic_.Deliver(std::move(released));
          answer(std::move(got->first));
        });
  }
  // A join or a sync. If `enter` returns OK, the state machine answers its ticket, now or later.
  using EnterBarrier =
      absl::AnyInvocable<absl::Status(GroupCore&, const GroupTimes&, ClassicTicket)>;
  void AwaitClassic(size_t bytes, EnterBarrier enter, ClassicWaiters::Answer answer);
  // An id in the form of a UUID that no coordinator has given out. Call it while deciding.
  std::string NewMemberId();
  // Runs `then` when a transaction has ended here, or nobody decides here, or after `max_wait`.
  void AfterTransaction(Nanos max_wait, Task then);
  void Mark(const TransactionMarker& marker, absl::AnyInvocable<void(absl::Status)> done) override;
  // Answers when there is something new for the member, or after `max_wait`, of which a third of
  // the session timeout counts. `call` names the heartbeat for Disconnected; 0: nothing does.
  void Heartbeat(MemberHeartbeat beat, Nanos max_wait, uint64_t call, Answer<MemberAnswer> answer);
  // Who waits for the answer to that heartbeat is gone. Nothing happens if it does not wait.
  void Disconnected(const std::string& group, const std::string& member, uint64_t call);
  // The groups that it decides for, in order of name; none unless it leads. What it counted of
  // others is forgotten.
  [[nodiscard]] std::vector<CoordinatedGroup> Look();

 private:
  // A heartbeat that has nothing new yet.
  struct Waiting {
    MemberHeartbeat beat;
    MonoTime until;
    uint64_t call = 0;
    MemberAnswer nothing_new;
    Answer<MemberAnswer> answer;
  };
  using MemberName = std::pair<std::string, std::string>;  // group, member
  struct WaitingForTransaction {
    MonoTime until;
    Task then;
  };

  // A permit holds for the term in which it was asked for: another leader may have ended the
  // transaction since.
  template <class T>
  Decide<T> InTerm(Term term, uint64_t number, DecideWithin<T> decide) {
    return [this, term, number, decide = std::move(decide)](
               GroupCore& core, const GroupTimes& times) mutable -> absl::StatusOr<T> {
      if (const auto now = log_.DecidingIn(); !now.ok() || *now != term) return TermEnded();
      return decide(core, times, number);
    };
  }
  static absl::Status TermEnded();
  void WakeForTransactions(bool all);

  Log::Owner MakeOwner();
  void Advance(GroupCore& core, const GroupTimes& times) const;
  void OnSettled(GroupCore* core);
  [[nodiscard]] Nanos LongestWait(const std::string& group, const std::string& member) const;
  void Wait(MemberHeartbeat beat, Nanos max_wait, uint64_t call, MemberAnswer nothing_new,
            Answer<MemberAnswer> answer);
  void WakeWaiting(GroupCore& core);
  void ArmTimer();
  void Review();
  void Count(GroupCore& core);
  std::shared_ptr<GroupMetrics> CellsOf(const std::string& name, const Group& group);
  void ReportLoss(const std::string& group, const TopicPartition& partition, int64_t records);
  void AddConditions(std::vector<Condition>* out);
  void Charge(size_t share_bytes);
  void ForgetCounts(const std::set<std::string>& groups);

  const uint32_t number_;
  Partition& partition_;
  const GroupCoordinatorParts parts_;
  std::map<MemberName, Waiting> waiting_;
  std::vector<WaitingForTransaction> waiting_for_transaction_;
  ClassicWaiters classic_;
  uint64_t member_ids_ = 0;  // given out by this object
  bool transaction_ended_ = false;
  Term permitted_in_;  // where the gate's permits are from
  TransactionGate gate_;
  ShardTimer timer_{partition_.shard(), parts_.clock};
  bool reviewing_ = false;                            // it is asked which sessions have ended
  std::set<std::string> counted_;                     // groups that have cells
  std::map<std::string, MonoTime> unattended_since_;  // groups whose dead letters wait for a member
  size_t charged_ = 0;                                // to BrokerMemory::share_groups
  Log log_;
  CursorUpdater cursors_{log_, partition_.shard(), parts_.clock, parts_.catalogue, parts_.look_up};
  std::shared_ptr<const Partition::ConditionSource> conditions_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_GROUP_COORDINATOR_H_
