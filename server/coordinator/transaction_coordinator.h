// TransactionCoordinator: serves the transactional ids of one partition of @transactions while this
// broker leads it.
#ifndef VARVE_SERVER_COORDINATOR_TRANSACTION_COORDINATOR_H_
#define VARVE_SERVER_COORDINATOR_TRANSACTION_COORDINATOR_H_

#include <functional>
#include <map>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/base/error.h"
#include "common/env/await.h"
#include "common/env/lifetime.h"
#include "server/api/activity_metrics.h"
#include "server/api/peer_service.h"
#include "server/cluster/clock_watch.h"
#include "server/partition/coordinator.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/state_machine/decision_log.h"
#include "server/transactions/marker_holds.h"
#include "server/transactions/transaction_core.h"

namespace varve::server {

class Catalogue;
class TransactionLinks;

struct TransactionCoordinatorParts {
  storage::StateStore& store;
  const Clock& clock;
  Executor& flusher;  // may block
  const Catalogue& catalogue;
  TransactionLinks& links;
  TransactionMetrics& counts;
  // Answers an id that nobody had before, on any thread.
  std::function<void(absl::AnyInvocable<void(absl::StatusOr<int64_t>)>)> take_producer_id;
  int16_t last_epoch = kLastTransactionEpoch;  // as TransactionCore
  ClockWatch* clock_watch = nullptr;           // pauses the expiry of ids; null: nothing does
  Nanos flush_interval = 5 * kSecond;          // of the fold, when it changed
};

// Confined to the partition's shard. A request is answered when its effects are durable, and each
// marker is sent until its partition has it.
//
// Leadership may be lost at every suspension of a coroutine. None of them keeps the core across a
// suspension: each step gets it from the log, which refuses the step if this broker does not lead.
class TransactionCoordinator final : public Coordinator {
 public:
  using Log = DecisionLog<TransactionCore>;
  template <class T>
  using Answer = Log::Answer<T>;

  // All outlive the coordinator.
  TransactionCoordinator(Partition& partition, TransactionCoordinatorParts parts);
  void Start() { log_.Start(); }
  void Stop() override;
  void AddTo(PartitionCensus* census) const override;

  // As DecisionLog.
  template <class T>
  void Ask(size_t bytes, Log::Decide<T> decide, Answer<T> answer) {
    log_.Ask<T>(bytes, std::move(decide), std::move(answer));
  }
  // As DecisionLog::Ask, for an answer that must not come from a deposed coordinator: if the
  // request writes nothing, a majority has to confirm the leadership instead.
  template <class T>
  void AskCurrent(size_t bytes, Log::Decide<T> decide, Answer<T> answer) {
    Serve<T>(DecideAsLeader<T>(bytes, std::move(decide)), std::move(answer));
  }
  // As TransactionCore::Open, once there is a producer id to give. CANCELLED, and no change, if
  // the request is `abandoned` by then: it would fence the retry that its caller has sent
  // meanwhile.
  void Open(std::string id, Nanos timeout, ProducerPair current, std::function<bool()> abandoned,
            Answer<ProducerPair> answer);
  // As TransactionCore::Enlist, but for a while it waits until the transaction before is complete.
  void Enlist(EnlistRequest request, Answer<EnlistReply> answer);
  using Step = std::function<absl::Status(TransactionCore& core, const TransactionTimes& times)>;
  // Runs `step`, and for a while runs it again whenever it answers CONCURRENT_TRANSACTIONS and the
  // id's previous transaction has become complete. `bytes` as in DecisionLog::Ask.
  void AskPatiently(std::string id, size_t bytes, Step step, Answer<EnlistReply> answer);
  // As MarkerHolds::Hold, or as MarkerHolds::Release if `duration` is 0.
  void HoldMarkers(TopicId topic, MarkerHolds::Holder holder, Nanos duration,
                   Answer<uint64_t> answer);

 private:
  // A request that waits until the previous transaction of its id has all its markers.
  struct Waiting {
    std::string id;
    MonoTime until;
    absl::AnyInvocable<void(absl::Status)> wake;
  };
  // Answers a request exactly once, even if the replica is closed and its coroutine is cancelled.
  template <class T>
  struct OwedAnswer {
    OwedAnswer(Executor& home, Answer<T> owed) : shard(home), answer(std::move(owed)) {}
    OwedAnswer(OwedAnswer&& other) noexcept
        : shard(other.shard), answer(std::exchange(other.answer, nullptr)) {}
    ~OwedAnswer() {
      if (answer) shard.Post([owed = std::move(answer)]() mutable { owed(ReplicaClosed()); });
    }
    void operator()(absl::StatusOr<T> result) { std::exchange(answer, nullptr)(std::move(result)); }

    Executor& shard;
    Answer<T> answer;
  };
  static absl::Status ReplicaClosed();

  template <class T>
  void Serve(AsyncOr<T> work, Answer<T> answer) {
    scope_.Start(std::move(work), OwedAnswer<T>(partition_.shard(), std::move(answer)));
  }
  template <class T>
  AsyncOr<T> DecideAsLeader(size_t bytes, Log::Decide<T> decide) {
    absl::StatusOr<T> result;
    const auto step = [&](TransactionCore& core, const TransactionTimes& times) {
      result = decide(core, times);
      return result.status();
    };
    VARVE_CO_RETURN_IF_ERROR(co_await ExecuteAsLeader(bytes, step));
    co_return std::move(result);
  }
  AsyncStatus ExecuteAsLeader(size_t bytes, Log::Step step);
  AsyncStatus ConfirmLeadership();

  AsyncOr<ProducerPair> OpenProducer(std::string id, Nanos timeout, ProducerPair current,
                                     std::function<bool()> abandoned);
  Async<void> FetchProducerId();

  AsyncOr<EnlistReply> ExecuteWhenComplete(std::string id, size_t bytes, Step step);
  AsyncStatus AwaitCompletion(const std::string& id, MonoTime until);
  void WakeWaiting(const TransactionCore& core);

  void SendMarkers(const TransactionCore& core);
  Async<void> DeliverMarker(MissingMarker missing);
  AsyncStatus WriteMarker(const MissingMarker& missing);

  Log::Owner MakeOwner();
  void Prepare(TransactionCore& core, const TransactionTimes& times) const;
  void OnSettled(TransactionCore* core);
  void Report(const TransactionCounts& decided);
  void ArmTimer(const TransactionCore* core);

  Partition& partition_;
  const TransactionCoordinatorParts parts_;
  std::vector<Waiting> waiting_;
  using Receiver = std::tuple<ProducerPair, uint64_t, TopicPartition>;  // with the decision number
  std::map<Receiver, MonoTime> sent_;  // markers: in flight, or not to be sent again before
  MarkerHolds holds_;
  ShardTimer timer_{partition_.shard(), parts_.clock};
  size_t opening_ = 0;  // unanswered calls of Open, each of which may take a producer id
  Log log_;
  Lifetime lifetime_;
  Async<void> refill_;  // fetches a spare producer id
  AsyncScope scope_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_TRANSACTION_COORDINATOR_H_
