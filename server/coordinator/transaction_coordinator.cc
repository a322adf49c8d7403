#include "server/coordinator/transaction_coordinator.h"

#include <algorithm>
#include <iterator>
#include <limits>

#include "common/base/error.h"
#include "server/api/defect.h"
#include "server/cluster/catalogue.h"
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
constexpr MonoTime kInFlight{std::numeric_limits<int64_t>::max()};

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
      log_("the transactions", partition, parts_.store, parts_.clock, parts_.flusher,
           parts_.flush_interval, MakeOwner()) {}

void TransactionCoordinator::Stop() {
  timer_.Cancel();
  log_.Stop(BrokerStopping());
}

absl::Status TransactionCoordinator::ReplicaClosed() {
  return MakeError(Reason::OUTCOME_UNKNOWN,
                   "the transaction coordinator stopped before it could answer");
}

// --- Requests

AsyncStatus TransactionCoordinator::ExecuteAsLeader(size_t bytes, Log::Step step) {
  bool needs_confirmation = false;
  const auto run = [&](TransactionCore& core, const TransactionTimes& times) {
    absl::Status status = step(core, times);
    // A write proves the leadership, and a request to try again promises nothing.
    needs_confirmation = !core.has_changes() && ReasonOf(status) != Reason::CONCURRENT_TRANSACTIONS;
    return status;
  };
  const absl::Status result = co_await log_.Execute(bytes, run);
  if (needs_confirmation) VARVE_CO_RETURN_IF_ERROR(co_await ConfirmLeadership());
  co_return result;
}

AsyncStatus TransactionCoordinator::ConfirmLeadership() {
  const Future<absl::Status> confirmed(partition_.shard());
  partition_.ConfirmLeading(confirmed.InlineSetter());
  const absl::Status leads = co_await confirmed;
  // Coordinators do not answer with the error of a partition's readers.
  if (ReasonOf(leads) == Reason::OFFSET_NOT_AVAILABLE)
    co_return MakeError(Reason::LEADER_UNKNOWN, "the transaction coordinator has changed");
  co_return leads;
}

// --- Producers

void TransactionCoordinator::Open(std::string id, Nanos timeout, ProducerPair current,
                                  std::function<bool()> abandoned, Answer<ProducerPair> answer) {
  Serve(OpenProducer(std::move(id), timeout, current, std::move(abandoned)), std::move(answer));
}

AsyncOr<ProducerPair> TransactionCoordinator::OpenProducer(std::string id, Nanos timeout,
                                                           ProducerPair current,
                                                           std::function<bool()> abandoned) {
  const bool has_spare = log_.core() != nullptr && log_.core()->spare_producer_ids() > opening_;
  if (!has_spare && partition_.serving()) co_await FetchProducerId();

  ProducerPair opened;
  const auto open = [&](TransactionCore& core, const TransactionTimes& times) -> absl::Status {
    if (abandoned()) return MakeError(Reason::CANCELLED, "the caller went away");
    VARVE_ASSIGN_OR_RETURN(opened, core.Open(times, id, timeout, current));
    return absl::OkStatus();
  };
  ++opening_;
  const absl::Status status = co_await ExecuteAsLeader(kRequestBytes, open);
  --opening_;
  if (!status.ok()) co_return status;
  co_return opened;
}

// The core gets the id before any request that follows. Without one, it answers STARTING.
Async<void> TransactionCoordinator::FetchProducerId() {
  const Future<absl::StatusOr<int64_t>> taken(partition_.shard());
  parts_.take_producer_id(taken.Setter());
  const absl::StatusOr<int64_t> id = co_await taken;
  if (!id.ok()) co_return;
  log_.Submit(
      [id = *id](TransactionCore& core, const TransactionTimes&) { core.AddProducerId(id); });
}

// --- Requests that wait for the previous transaction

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
  Serve(ExecuteWhenComplete(std::move(id), bytes, std::move(step)), std::move(answer));
}

AsyncOr<EnlistReply> TransactionCoordinator::ExecuteWhenComplete(std::string id, size_t bytes,
                                                                 Step step) {
  const MonoTime until = parts_.clock.Now() + kLongestWait;
  EnlistReply reply;
  const auto attempt = [&](TransactionCore& core, const TransactionTimes& times) -> absl::Status {
    VARVE_RETURN_IF_ERROR(step(core, times));
    const auto at = core.ids().find(id);
    reply = EnlistReply{at == core.ids().end() ? 0 : at->second.current_number()};
    return absl::OkStatus();
  };
  while (true) {
    const absl::Status status = co_await ExecuteAsLeader(bytes, attempt);
    if (status.ok()) co_return reply;
    if (ReasonOf(status) != Reason::CONCURRENT_TRANSACTIONS || parts_.clock.Now() >= until)
      co_return status;
    VARVE_CO_RETURN_IF_ERROR(co_await AwaitCompletion(id, until));
  }
}

// OK when the transaction is complete or the time is over; an error if this broker does not lead.
AsyncStatus TransactionCoordinator::AwaitCompletion(const std::string& id, MonoTime until) {
  const Future<absl::Status> woken(partition_.shard());
  waiting_.push_back({id, until, woken.InlineSetter()});
  ArmTimer(log_.core());
  co_return co_await woken;
}

void TransactionCoordinator::WakeWaiting(const TransactionCore& core) {
  const MonoTime now = parts_.clock.Now();
  const auto waits_on = [&](const Waiting& one) {
    const auto at = core.ids().find(one.id);
    return one.until > now && at != core.ids().end() && at->second.completing();
  };
  const auto first = std::stable_partition(waiting_.begin(), waiting_.end(), waits_on);
  std::vector<Waiting> due(std::make_move_iterator(first), std::make_move_iterator(waiting_.end()));
  waiting_.erase(first, waiting_.end());
  for (Waiting& one : due) one.wake(absl::OkStatus());
}

// --- Markers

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
  for (MissingMarker& missing : core.MissingMarkers()) {
    const auto [at, first] =
        sent_.try_emplace({missing.marker.pair, missing.marker.decision, missing.partition}, now);
    if ((!first && at->second > now) || holds_.Delays(now, missing)) continue;
    at->second = kInFlight;
    scope_.Start(DeliverMarker(std::move(missing)));
  }
}

// Makes one attempt. SendMarkers makes the next, if the core of that moment still lacks the marker.
Async<void> TransactionCoordinator::DeliverMarker(MissingMarker missing) {
  const Receiver receiver{missing.marker.pair, missing.marker.decision, missing.partition};
  const absl::Status written = co_await WriteMarker(missing);
  if (!written.ok()) {
    if (Planted(Defect::kMarkersSentOnce)) co_return;
    sent_[receiver] = parts_.clock.Now() + kMarkerPause;
    ArmTimer(log_.core());
    co_return;
  }
  const auto record = [&](TransactionCore& core, const TransactionTimes&) {
    core.Marked(missing);
    WakeWaiting(core);  // The next transaction begins in the same batch.
    return absl::OkStatus();
  };
  const absl::Status recorded = co_await log_.Execute(kRequestBytes, record);
  recorded.IgnoreError();  // The next core then lacks the marker, and it is sent again.
  sent_.erase(receiver);
}

// OK when the partition has the marker, or has been deleted. It always suspends, because its caller
// runs within a round of the log.
AsyncStatus TransactionCoordinator::WriteMarker(const MissingMarker& missing) {
  const Future<absl::Status> written(partition_.shard());
  const TopicRef topic = parts_.catalogue.FindById(missing.partition.topic);
  const uint32_t index = missing.partition.partition.value();
  if (topic && index < topic->partitions.size()) {
    parts_.links.Mark(topic->partitions[index].group, missing.marker, written.Setter());
  } else if (parts_.catalogue.revision() >= missing.metadata) {
    written.Setter()(absl::OkStatus());
  } else {
    // This broker's metadata is older than the enlistment, so the partition may exist.
    written.Setter()(MakeError(Reason::STARTING, "the metadata is old"));
  }
  co_return co_await written;
}

// --- The rounds of the log

TransactionCoordinator::Log::Owner TransactionCoordinator::MakeOwner() {
  return {
      .load = [this](StoredFold& fold) -> absl::StatusOr<std::unique_ptr<TransactionCore>> {
        auto core = std::make_unique<TransactionCore>(parts_.last_epoch);
        VARVE_RETURN_IF_ERROR(core->Attach(fold.NewReader()));
        VARVE_RETURN_IF_ERROR(core->Begin(parts_.clock.Now()));
        sent_.clear();
        holds_.Reset(partition_.leader_epoch());
        return core;
      },
      .prepare = std::bind_front(&TransactionCoordinator::Prepare, this),
      .settled = std::bind_front(&TransactionCoordinator::OnSettled, this),
      .refused =
          [this](const absl::Status& why) {
            for (Waiting& one : std::exchange(waiting_, {})) one.wake(why);
          },
  };
}

void TransactionCoordinator::Prepare(TransactionCore& core, const TransactionTimes& times) const {
  core.UnloadIdle();
  core.EndOverdue(times);
  ClockWatch* const watch = parts_.clock_watch;
  const Nanos expiration =
      parts_.catalogue.settings().Duration(ClusterSetting::kTransactionalIdExpiration);
  core.ExpireIdle(times, watch == nullptr ? expiration : watch->Extend(expiration),
                  [watch] { return watch == nullptr || watch->Check().empty(); });
}

void TransactionCoordinator::OnSettled(TransactionCore* core) {
  ArmTimer(core);
  if (core == nullptr) return;
  Report(core->TakeCounts());
  // A producer at its last epoch needs a new producer id to end its transaction, and so does an
  // abort after a timeout.
  if (!refill_.running() && !core->ids().empty() && core->needs_producer_id())
    refill_ = FetchProducerId();
  SendMarkers(*core);
  if (waiting_.empty()) return;
  // A woken request asks again, which must not begin the log's next round within this one.
  partition_.shard().Post(lifetime_.Guard([this] {
    if (log_.core() != nullptr) WakeWaiting(*log_.core());
  }));
}

void TransactionCoordinator::Report(const TransactionCounts& decided) {
  parts_.counts.committed.Add(decided.committed);
  for (size_t by = 0; by < kTransactionDeciders; ++by)
    parts_.counts.aborted[by].Add(decided.aborted[by]);
  for (const TransactionCounts::Interruption& what : decided.interruptions)
    partition_.events().Emit(InterruptionEvent(what)
                                 .TransactionalId(what.id)
                                 .Detail("producer_id", what.pair.producer)
                                 .Detail("producer_epoch", what.pair.epoch)
                                 .Detail("partitions", what.partitions));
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
