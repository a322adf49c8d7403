// GroupCoordinator: serves the groups of one partition of @groups while this broker leads it.
#ifndef VARVE_SERVER_COORDINATOR_GROUP_COORDINATOR_H_
#define VARVE_SERVER_COORDINATOR_GROUP_COORDINATOR_H_

#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "common/env/await.h"
#include "server/api/broker_memory.h"
#include "server/cluster/clock_watch.h"
#include "server/coordinator/classic_waiters.h"
#include "server/coordinator/cursor_updater.h"
#include "server/coordinator/group_monitor.h"
#include "server/coordinator/heartbeat_waiters.h"
#include "server/coordinator/offset_checker.h"
#include "server/coordinator/topic_tables.h"
#include "server/groups/group_core.h"
#include "server/groups/group_limits.h"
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
  EventSink& events;
  LeaderLookUp look_up;
  Enlister* enlister = nullptr;        // as in TransactionGateParts
  ClockWatch* clock_watch = nullptr;   // pauses the expiry of groups; null: nothing does
  BrokerMemory* memory = nullptr;      // bounds and counts share groups; null: nothing does
  Nanos flush_interval = 5 * kSecond;  // of the fold, when it changed
};

// Confined to the partition's shard. A request is answered when its effects are durable.
//
// Leadership may be lost at every suspension of a coroutine. None of them keeps the core across a
// suspension: each step gets it from the log, which refuses the step if this broker does not lead.
class GroupCoordinator final : public Coordinator {
 public:
  using Log = DecisionLog<GroupCore>;
  template <class T>
  using Answer = Log::Answer<T>;
  template <class T>
  using Decide = Log::Decide<T>;

  // `number`: of the partition in its topic. All outlive the coordinator.
  GroupCoordinator(uint32_t number, Partition& partition, const GroupCoordinatorParts& parts);
  void Start() { log_.Start(); }
  void Stop() override;

  // As DecisionLog.
  template <class T>
  void Ask(size_t bytes, Decide<T> decide, Answer<T> answer) {
    log_.Ask<T>(bytes, std::move(decide), std::move(answer));
  }
  // As Ask, for a request that reads the group's offsets. Those that a recovery has outdated are
  // moved first, as far as their partitions have leaders.
  template <class T>
  void AskAboutOffsets(std::string group, Decide<T> decide, Answer<T> answer) {
    checker_.Check(std::move(group),
                   [this, decide = std::move(decide), answer = std::move(answer)]() mutable {
                     log_.Ask<T>(0, std::move(decide), std::move(answer));
                   });
  }
  // Wraps the answer to a commit, so that a doubtful offset is checked before its client goes on.
  template <class T>
  Answer<T> AfterOffsetCheck(std::string group, Answer<T> answer) {
    return [this, group = std::move(group),
            answer = std::move(answer)](absl::StatusOr<T> result) mutable {
      if (!result.ok()) return answer(std::move(result));
      checker_.CheckIfDue(std::move(group),
                          [answer = std::move(answer), result = std::move(result)]() mutable {
                            answer(std::move(result));
                          });
    };
  }
  // As Ask, for what is a part of a transaction, whose coordinator has to know of it first.
  // Errors are also its: PRODUCER_FENCED, TRANSACTION_ABORTED.
  // `verify_only` as for TransactionGate::Enter. `decide` also gets the transaction's number.
  template <class T>
  using DecideWithin =
      absl::AnyInvocable<absl::StatusOr<T>(GroupCore&, const GroupTimes&, uint64_t number)>;
  template <class T>
  void AskWithin(const OffsetTransaction& transaction, bool verify_only, size_t bytes,
                 DecideWithin<T> decide, Answer<T> answer) {
    scope_.Start(DecideInTransaction<T>(transaction, verify_only, bytes, std::move(decide)),
                 std::move(answer));
  }
  // As Ask, for a request that can release the joins and syncs of other members. Those are answered
  // when this request's result is durable.
  template <class T>
  void AskClassic(size_t bytes, Decide<T> decide, Answer<T> answer) {
    scope_.Start(DecideClassic<T>(bytes, std::move(decide)), std::move(answer));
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
  // As GroupMonitor::Look.
  [[nodiscard]] std::vector<CoordinatedGroup> Look();

 private:
  struct WaitingForTransaction {
    MonoTime until;
    Task then;
  };

  // These two add a typed result to ExecuteInTransaction and ExecuteClassic.
  template <class T>
  AsyncOr<T> DecideInTransaction(OffsetTransaction transaction, bool verify_only, size_t bytes,
                                 DecideWithin<T> decide) {
    absl::StatusOr<T> result;
    const auto step = [&](GroupCore& core, const GroupTimes& times, uint64_t number) {
      result = decide(core, times, number);
      return result.status();
    };
    VARVE_CO_RETURN_IF_ERROR(co_await ExecuteInTransaction(transaction, verify_only, bytes, step));
    co_return std::move(result);
  }
  template <class T>
  AsyncOr<T> DecideClassic(size_t bytes, Decide<T> decide) {
    absl::StatusOr<T> result;
    const auto step = [&](GroupCore& core, const GroupTimes& times) {
      result = decide(core, times);
      return result.status();
    };
    VARVE_CO_RETURN_IF_ERROR(co_await ExecuteClassic(bytes, step));
    co_return std::move(result);
  }

  using TransactionStep = absl::FunctionRef<absl::Status(GroupCore&, const GroupTimes&, uint64_t)>;
  AsyncStatus ExecuteInTransaction(const OffsetTransaction& transaction, bool verify_only,
                                   size_t bytes, TransactionStep step);
  AsyncStatus EndTransaction(TransactionMarker marker);
  void WakeForTransactions(bool all);
  static absl::Status TermEnded();

  AsyncStatus ExecuteClassic(size_t bytes, Log::Step step);
  AsyncOr<MemberAnswer> AnswerHeartbeat(MemberHeartbeat beat, Nanos max_wait, uint64_t call);
  [[nodiscard]] Nanos LongestWait(const MemberHeartbeat& beat) const;
  Async<void> ExpireSessions();

  Log::Owner MakeOwner();
  void Advance(GroupCore& core, const GroupTimes& times) const;
  void OnSettled(GroupCore* core);
  void ArmTimer();

  const uint32_t number_;
  Partition& partition_;
  const GroupCoordinatorParts parts_;
  HeartbeatWaiters heartbeats_;
  ClassicWaiters classic_;
  std::vector<WaitingForTransaction> waiting_for_transaction_;
  uint64_t member_ids_ = 0;  // given out by this object
  Term permitted_in_;        // where the gate's permits are from
  TransactionGate gate_;
  ShardTimer timer_{partition_.shard(), parts_.clock};
  Log log_;
  CursorUpdater cursors_{log_,          partition_.shard(), parts_.clock, parts_.catalogue,
                         parts_.events, parts_.look_up};
  OffsetChecker checker_{
      {log_, partition_.shard(), parts_.clock, parts_.catalogue, parts_.events, parts_.look_up}};
  GroupMonitor monitor_;
  Async<void> expiry_;
  AsyncScope scope_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_GROUP_COORDINATOR_H_
