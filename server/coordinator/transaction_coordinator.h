// TransactionCoordinator: one partition of @transactions at work: decides for its transactional ids
// while it leads.
#ifndef VARVE_SERVER_COORDINATOR_TRANSACTION_COORDINATOR_H_
#define VARVE_SERVER_COORDINATOR_TRANSACTION_COORDINATOR_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/base/error.h"
#include "server/api/broker_metrics.h"
#include "server/api/peer_service.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/clock_watch.h"
#include "server/partition/coordinator.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/state_machine/decision_log.h"
#include "server/transactions/marker_holds.h"
#include "server/transactions/transaction_core.h"

namespace varve::server {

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
  Nanos id_expiration = kDefaultTransactionalIdExpiration;
  Nanos flush_interval = 5 * kSecond;  // of the fold, when it changed
};

// Confined to the partition's shard. Sends markers until every partition has its own: at once, and
// again and again.
class TransactionCoordinator final : public Coordinator {
 public:
  using Log = DecisionLog<TransactionCore>;
  template <class T>
  using Answer = Log::Answer<T>;

  // All outlive the coordinator.
  TransactionCoordinator(Partition& partition, TransactionCoordinatorParts parts);
  ~TransactionCoordinator() override;
  void Start() { log_.Start(); }
  void Stop() override;
  void AddTo(PartitionCensus* census) const override;

  // As DecisionLog.
  template <class T>
  void Ask(size_t bytes, Log::Decide<T> decide, Answer<T> answer) {
    log_.Ask<T>(bytes, std::move(decide), std::move(answer));
  }
  // The same for an answer that must not come from a deposed coordinator: if the request writes
  // nothing, a majority has to confirm the leadership instead.
  template <class T>
  void AskCurrent(size_t bytes, Log::Decide<T> decide, Answer<T> answer) {
    auto read_only = std::make_shared<bool>(false);
    Ask<T>(
        bytes,
        [read_only, decide = std::move(decide)](TransactionCore& core,
                                                const TransactionTimes& times) mutable {
          absl::StatusOr<T> result = decide(core, times);
          // A request to try again promises nothing, so it needs no confirmation.
          *read_only =
              !core.has_changes() && ReasonOf(result.status()) != Reason::CONCURRENT_TRANSACTIONS;
          return result;
        },
        [this, read_only, answer = std::move(answer)](absl::StatusOr<T> got) mutable {
          if (!*read_only) return answer(std::move(got));
          Confirm([answer = std::move(answer), got = std::move(got)](absl::Status leads) mutable {
            if (!leads.ok()) return answer(std::move(leads));
            answer(std::move(got));
          });
        });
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
  // id's previous transaction has become complete. `bytes` as in Ask.
  void AskPatiently(std::string id, size_t bytes, Step step, Answer<EnlistReply> answer);
  // As MarkerHolds::Hold, or as MarkerHolds::Release if `duration` is 0.
  void HoldMarkers(TopicId topic, MarkerHolds::Holder holder, Nanos duration,
                   Answer<uint64_t> answer);

 private:
  struct Waiting {
    std::string id;
    size_t bytes = 0;
    Step step;
    MonoTime until;
    Answer<EnlistReply> answer;
  };
  void Confirm(absl::AnyInvocable<void(absl::Status)> done);
  void Prepare(TransactionCore& core, const TransactionTimes& times) const;
  void OnSettled(TransactionCore* core);
  void Attempt(Waiting request);
  void AttemptAgain(const TransactionCore& core);
  void SendMarkers(const TransactionCore& core);
  void Send(const MissingMarker& missing);
  void OnMarked(const MissingMarker& missing, const absl::Status& status);
  void FetchProducerId(Task then);
  void KeepProducerId(const TransactionCore& core);
  void ArmTimer(const TransactionCore* core);

  Partition& partition_;
  const TransactionCoordinatorParts parts_;
  std::vector<Waiting> waiting_;  // for transactions that are being completed
  using Receiver = std::tuple<ProducerPair, uint64_t, TopicPartition>;  // with the decision number
  std::map<Receiver, MonoTime> sent_;  // markers: under way, or not to be sent again before
  MarkerHolds holds_;
  ShardTimer timer_{partition_.shard(), parts_.clock};
  size_t opening_ = 0;     // unanswered calls of Open, each of which may take a producer id
  bool fetching_ = false;  // a producer id to keep
  std::shared_ptr<TransactionCoordinator*> self_;
  Log log_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_TRANSACTION_COORDINATOR_H_
