// GroupCoordinator: one partition of @groups at work: decides for its groups while it leads.
#ifndef VARVE_SERVER_COORDINATOR_GROUP_COORDINATOR_H_
#define VARVE_SERVER_COORDINATOR_GROUP_COORDINATOR_H_

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/api/broker_metrics.h"
#include "server/coordinator/topic_tables.h"
#include "server/groups/group_core.h"
#include "server/partition/coordinator.h"
#include "server/partition/transaction_gate.h"
#include "server/state_machine/decision_log.h"

namespace varve::server {

struct GroupCoordinatorParts {
  storage::StateStore& store;
  const Clock& clock;
  Executor& flusher;  // may block
  TopicTables& topics;
  NamedCells<GroupMetrics>& counts;
  Enlister* enlister = nullptr;        // as in TransactionGateParts
  Nanos flush_interval = 5 * kSecond;  // of the fold, when it changed
};

// As the metrics see it.
struct CoordinatedGroup {
  std::string name;
  size_t members = 0;
  bool own_series = false;
  // Committed offsets; 0 for partitions that members hold and nobody has committed. Empty without
  // series of its own.
  std::map<TopicPartition, Offset> positions;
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
  template <class T>
  void AskWithin(const OffsetTransaction& transaction, size_t bytes, Decide<T> decide,
                 Answer<T> answer) {
    const absl::StatusOr<Term> term = log_.DecidingIn();
    if (!term.ok()) return answer(term.status());
    if (std::exchange(permitted_in_, *term) != *term) gate_.Clear(TermEnded());
    gate_.Enter(transaction.id, transaction.pair,
                [this, term = *term, bytes, decide = std::move(decide),
                 answer = std::move(answer)](const absl::Status& permit) mutable {
                  if (!permit.ok()) return answer(permit);
                  Ask<T>(bytes, InTerm<T>(term, std::move(decide)), std::move(answer));
                });
  }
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
  Decide<T> InTerm(Term term, Decide<T> decide) {
    return [this, term, decide = std::move(decide)](
               GroupCore& core, const GroupTimes& times) mutable -> absl::StatusOr<T> {
      if (const auto now = log_.DecidingIn(); !now.ok() || *now != term) return TermEnded();
      return decide(core, times);
    };
  }
  static absl::Status TermEnded();
  void WakeForTransactions(bool all);

  Log::Owner MakeOwner();
  void OnSettled(GroupCore* core);
  [[nodiscard]] Nanos LongestWait(const std::string& group, const std::string& member) const;
  void Wait(MemberHeartbeat beat, Nanos max_wait, uint64_t call, MemberAnswer nothing_new,
            Answer<MemberAnswer> answer);
  void WakeWaiting(GroupCore& core);
  void ArmTimer();
  void Review();
  void Count(GroupCore& core);
  void ForgetCounts(const std::set<std::string>& groups);

  const uint32_t number_;
  Partition& partition_;
  const GroupCoordinatorParts parts_;
  std::map<MemberName, Waiting> waiting_;
  std::vector<WaitingForTransaction> waiting_for_transaction_;
  bool transaction_ended_ = false;
  Term permitted_in_;  // where the gate's permits are from
  TransactionGate gate_;
  TimerId timer_;
  bool reviewing_ = false;         // it is asked which sessions have ended
  std::set<std::string> counted_;  // groups that have cells
  std::shared_ptr<GroupCoordinator*> self_;
  Log log_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_GROUP_COORDINATOR_H_
