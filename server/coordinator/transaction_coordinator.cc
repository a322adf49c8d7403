#include "server/coordinator/transaction_coordinator.h"

#include <algorithm>
#include <iterator>
#include <limits>

#include "common/base/error.h"
#include "server/api/defect.h"
#include "server/coordinator/transaction_links.h"
#include "server/partition/partition_census.h"

namespace varve::server {
namespace {

// How often overdue transactions are looked for, and, while some are being completed, whatever
// waits for that.
constexpr Nanos kOverdueInterval = 500 * kMillisecond;
constexpr Nanos kCompletingInterval = 20 * kMillisecond;
// A marker that was not taken is sent again after so long: leaders move within some milliseconds.
constexpr Nanos kMarkerPause = 50 * kMillisecond;
// An enlistment waits at most so long for the transaction before.
constexpr Nanos kLongestWait = 2 * kSecond;
constexpr size_t kRequestBytes = 512;
constexpr MonoTime kUnderWay{std::numeric_limits<int64_t>::max()};

constexpr EventKind kTransactionTimedOut{"transaction_timed_out", EventLevel::kWarn,
                                         "a transaction was aborted"};
constexpr EventKind kTransactionAborted{"transaction_aborted", EventLevel::kInfo,
                                        "a transaction was aborted"};
constexpr EventKind kProducerFenced{"producer_fenced", EventLevel::kInfo,
                                    "a transactional producer was fenced"};

Event InterruptionEvent(const TransactionCounts::Interruption& what) {
  if (what.by == TransactionDecider::kTimeout)
    return Event(kTransactionTimedOut, "its producer did not end it within its timeout")
        .Detail("timeout_ms", what.timeout / kMillisecond);
  if (what.by == TransactionDecider::kOperator)
    return {kTransactionAborted, "an operator requested it"};
  return {kProducerFenced,
          what.partitions == 0
              ? "another producer took its transactional id"
              : "another producer took its transactional id, which aborted its transaction"};
}

}  // namespace

TransactionCoordinator::TransactionCoordinator(Partition& partition,
                                               TransactionCoordinatorParts parts)
    : partition_(partition),
      parts_(std::move(parts)),
      self_(std::make_shared<TransactionCoordinator*>(this)),
      log_(
          "the transactions", partition, parts_.store, parts_.clock, parts_.flusher,
          parts_.flush_interval,
          Log::Owner{
              .load = [this](StoredFold& fold) -> absl::StatusOr<std::unique_ptr<TransactionCore>> {
                auto core = std::make_unique<TransactionCore>(parts_.last_epoch);
                VARVE_RETURN_IF_ERROR(core->Attach(fold.NewReader()));
                VARVE_RETURN_IF_ERROR(core->Begin(parts_.clock.Now()));
                sent_.clear();
                holds_.Reset(partition_.leader_epoch());
                return core;
              },
              .prepare = [this](TransactionCore& core,
                                const TransactionTimes& times) { Prepare(core, times); },
              .settled = [this](TransactionCore* core) { OnSettled(core); },
              .refused =
                  [this](const absl::Status& why) {
                    for (Waiting& one : std::exchange(waiting_, {})) one.answer(why);
                  },
          }) {}

TransactionCoordinator::~TransactionCoordinator() { *self_ = nullptr; }

void TransactionCoordinator::Stop() {
  timer_.Cancel();
  log_.Stop(BrokerStopping());
}

void TransactionCoordinator::Prepare(TransactionCore& core, const TransactionTimes& times) const {
  core.UnloadIdle();
  core.EndOverdue(times);
  ClockWatch* const watch = parts_.clock_watch;
  const Nanos expiration = parts_.id_expiration;
  core.ExpireIdle(times, watch == nullptr ? expiration : watch->Extend(expiration),
                  [watch] { return watch == nullptr || watch->Check().empty(); });
}

// --- Producers
// ------------------------------------------------------------------------------------

void TransactionCoordinator::FetchProducerId(Task then) {
  parts_.take_producer_id([&shard = partition_.shard(), self = self_,
                           then = std::move(then)](absl::StatusOr<int64_t> id) mutable {
    shard.Post([self, id = std::move(id), then = std::move(then)]() mutable {
      if (*self == nullptr) return;
      if (id.ok())
        (*self)->Ask<bool>(
            0,
            [id = *id](TransactionCore& core, const TransactionTimes&) {
              core.AddProducerId(id);
              return true;
            },
            [](const absl::StatusOr<bool>&) {});
      then();
    });
  });
}

// A producer at its last epoch needs one to end its transaction, and so does an abort, which nobody
// asks for.
void TransactionCoordinator::KeepProducerId(const TransactionCore& core) {
  if (fetching_ || core.ids().empty() || !core.needs_producer_id()) return;
  fetching_ = true;
  FetchProducerId([this] { fetching_ = false; });
}

void TransactionCoordinator::Confirm(absl::AnyInvocable<void(absl::Status)> done) {
  partition_.ConfirmLeading([done = std::move(done)](absl::Status leads) mutable {
    // Coordinators do not answer with the error of a partition's readers.
    if (ReasonOf(leads) == Reason::OFFSET_NOT_AVAILABLE)
      return done(MakeError(Reason::LEADER_UNKNOWN, "the transaction coordinator has changed"));
    done(std::move(leads));
  });
}

void TransactionCoordinator::Open(std::string id, Nanos timeout, ProducerPair current,
                                  std::function<bool()> abandoned, Answer<ProducerPair> answer) {
  auto decide = [id = std::move(id), timeout, current, abandoned = std::move(abandoned)](
                    TransactionCore& core,
                    const TransactionTimes& times) -> absl::StatusOr<ProducerPair> {
    if (abandoned()) return MakeError(Reason::CANCELLED, "the caller went away");
    return core.Open(times, id, timeout, current);
  };
  auto open = [this, decide = std::move(decide), answer = std::move(answer)]() mutable {
    ++opening_;
    AskCurrent<ProducerPair>(
        kRequestBytes, std::move(decide),
        [self = self_, answer = std::move(answer)](absl::StatusOr<ProducerPair> pair) mutable {
          if (*self != nullptr) --(*self)->opening_;
          answer(std::move(pair));
        });
  };
  // Who does not decide here takes none.
  const bool has_one = log_.core() != nullptr && log_.core()->spare_producer_ids() > opening_;
  if (has_one || !partition_.serving()) return open();
  FetchProducerId(std::move(open));
}

// --- Enlistments
// ----------------------------------------------------------------------------------

void TransactionCoordinator::Enlist(EnlistRequest request, Answer<EnlistReply> answer) {
  std::string id = request.id;
  AskPatiently(
      std::move(id), kRequestBytes,
      [request = std::move(request)](TransactionCore& core, const TransactionTimes& times) {
        return core.Enlist(times, request);
      },
      std::move(answer));
}

void TransactionCoordinator::AskPatiently(std::string id, size_t bytes, Step step,
                                          Answer<EnlistReply> answer) {
  Attempt({std::move(id), bytes, std::move(step), parts_.clock.Now() + kLongestWait,
           std::move(answer)});
}

void TransactionCoordinator::Attempt(Waiting request) {
  auto asked = std::make_shared<Waiting>(std::move(request));
  AskCurrent<EnlistReply>(
      asked->bytes,
      [asked](TransactionCore& core, const TransactionTimes& times) -> absl::StatusOr<EnlistReply> {
        VARVE_RETURN_IF_ERROR(asked->step(core, times));
        const auto at = core.ids().find(asked->id);
        return EnlistReply{at == core.ids().end() ? 0 : at->second.current_number()};
      },
      [this, asked](const absl::StatusOr<EnlistReply>& got) {
        const bool waits = !got.ok() && ReasonOf(got.status()) == Reason::CONCURRENT_TRANSACTIONS &&
                           parts_.clock.Now() < asked->until;
        if (!waits) return asked->answer(got);
        waiting_.push_back(std::move(*asked));
      });
}

void TransactionCoordinator::AttemptAgain(const TransactionCore& core) {
  std::vector<Waiting> due;
  const MonoTime now = parts_.clock.Now();
  const auto goes_on = [&](const Waiting& one) {
    const auto at = core.ids().find(one.id);
    return one.until > now && at != core.ids().end() && at->second.completing();
  };
  const auto first = std::stable_partition(waiting_.begin(), waiting_.end(), goes_on);
  std::move(first, waiting_.end(), std::back_inserter(due));
  waiting_.erase(first, waiting_.end());
  for (Waiting& one : due) Attempt(std::move(one));
}

// --- Markers
// --------------------------------------------------------------------------------------

void TransactionCoordinator::OnSettled(TransactionCore* core) {
  ArmTimer(core);
  if (core == nullptr) return;
  const TransactionCounts decided = core->TakeCounts();
  parts_.counts.committed.Add(decided.committed);
  for (size_t by = 0; by < kTransactionDeciders; ++by)
    parts_.counts.aborted[by].Add(decided.aborted[by]);
  for (const TransactionCounts::Interruption& what : decided.interruptions)
    partition_.events().Emit(InterruptionEvent(what)
                                 .TransactionalId(what.id)
                                 .Detail("producer_id", what.pair.producer)
                                 .Detail("producer_epoch", what.pair.epoch)
                                 .Detail("partitions", what.partitions));
  KeepProducerId(*core);
  SendMarkers(*core);
  // Posted: a request that is answered here may not begin the next round of the log within this
  // one.
  if (waiting_.empty()) return;
  partition_.shard().Post([self = self_] {
    if (*self != nullptr && (*self)->log_.core() != nullptr)
      (*self)->AttemptAgain(*(*self)->log_.core());
  });
}

void TransactionCoordinator::HoldMarkers(TopicId topic, MarkerHolds::Holder holder, Nanos duration,
                                         Answer<uint64_t> answer) {
  AskCurrent<uint64_t>(
      0,
      [this, topic, holder, duration](TransactionCore& core,
                                      const TransactionTimes& times) -> absl::StatusOr<uint64_t> {
        if (duration == 0) return holds_.Release(times.now, topic, holder);
        return holds_.Hold(times.now, topic, holder, duration, core.MissingMarkers());
      },
      std::move(answer));
}

void TransactionCoordinator::SendMarkers(const TransactionCore& core) {
  const MonoTime now = parts_.clock.Now();
  for (const MissingMarker& missing : core.MissingMarkers()) {
    const auto [at, first] =
        sent_.try_emplace({missing.marker.pair, missing.marker.decision, missing.partition}, now);
    if ((!first && at->second > now) || holds_.Delays(now, missing)) continue;
    at->second = kUnderWay;
    Send(missing);
  }
}

void TransactionCoordinator::Send(const MissingMarker& missing) {
  const TopicRef topic = parts_.catalogue.FindById(missing.partition.topic);
  if (!topic || missing.partition.partition.value() >= topic->partitions.size()) {
    // Whoever knows less than the enlistment did cannot say that it was deleted.
    const bool deleted = parts_.catalogue.revision() >= missing.metadata;
    partition_.shard().Post([self = self_, missing, deleted] {
      if (*self == nullptr) return;
      (*self)->OnMarked(
          missing, deleted ? absl::OkStatus() : MakeError(Reason::STARTING, "the metadata is old"));
    });
    return;
  }
  parts_.links.Mark(topic->partitions[missing.partition.partition.value()].group, missing.marker,
                    [&shard = partition_.shard(), self = self_, missing](absl::Status status) {
                      shard.Post([self, missing, status = std::move(status)] {
                        if (*self != nullptr) (*self)->OnMarked(missing, status);
                      });
                    });
}

void TransactionCoordinator::OnMarked(const MissingMarker& missing, const absl::Status& status) {
  const Receiver receiver{missing.marker.pair, missing.marker.decision, missing.partition};
  if (!status.ok()) {
    if (Planted(Defect::kMarkersSentOnce)) return;
    sent_[receiver] = parts_.clock.Now() + kMarkerPause;
    return ArmTimer(log_.core());
  }
  Ask<bool>(
      kRequestBytes,
      [this, missing](TransactionCore& core, const TransactionTimes&) {
        core.Marked(missing);
        // Whoever waits for this goes on in the same batch.
        AttemptAgain(core);
        return true;
      },
      [this, receiver](const absl::StatusOr<bool>&) { sent_.erase(receiver); });
}

// A coordinator without open transactions has no timer.
void TransactionCoordinator::ArmTimer(const TransactionCore* core) {
  if (timer_.armed()) return;
  const bool busy = !waiting_.empty() || !sent_.empty() || (core != nullptr && core->expiring());
  if (!busy && (core == nullptr || !core->has_open())) return;
  const Nanos interval = busy ? kCompletingInterval : kOverdueInterval;
  timer_.Arm(interval, [this] { log_.Work(); });
}

void TransactionCoordinator::AddTo(PartitionCensus* census) const {
  const TransactionCore* core = log_.deciding();
  if (core == nullptr) return;
  for (const auto& [id, known] : core->ids()) {
    census->transactions_open += known.ongoing() ? 1 : 0;
    census->markers_missing += known.unmarked.size();
  }
}

}  // namespace varve::server
