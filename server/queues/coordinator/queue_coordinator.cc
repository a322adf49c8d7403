#include "server/queues/coordinator/queue_coordinator.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "common/base/error.h"
#include "common/env/lifetime.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/state_machine/keyed_log.h"
#include "server/queues/coordinator/chunk_fetch.h"
#include "server/queues/coordinator/disk_headroom.h"
#include "server/queues/coordinator/queue_store.h"
#include "server/queues/core/commands/queue_core.h"

namespace varve::server {
namespace {

// Acknowledgements wait this long for another commit. A commit of their own would double the syncs
// of a queue whose consumers keep up, and the next publish might have to wait for it.
constexpr Nanos kAcknowledgementWait = 20 * kMillisecond;
// Once a cycle has taken this long, leases are renewed without waiting for its end.
constexpr Nanos kSlowCycle = kSecond;

// Runs QueueCore's cycle: read, decide, commit, send. One cycle is under way at a time, and the
// requests that arrive meanwhile make the next batch. The core does not outlive its term, nor a
// batch that was not committed.
class QueueLeader final : public QueueCoordinator, private KeyedState {
 public:
  QueueLeader(Partition& partition, QueueCoordinatorParts parts)
      : partition_(partition),
        parts_(std::move(parts)),
        store_(partition, parts_.store, parts_.reader),
        headroom_(parts_.files, parts_.directory, partition.shard(), parts_.reader),
        timer_(partition.shard(), parts_.clock),
        wait_timer_(partition.shard(), parts_.clock),
        log_(StrCat("partition ", parts_.partition, " of the queues"), partition, parts_.store,
             *this, parts_.clock, parts_.flusher, parts_.flush_interval) {}

  void Start() {
    log_.Open().IgnoreError();  // Start tries again.
    log_.Start();
  }
  void Stop() override;
  void Receive(state::v1::QueueSessionRequest request) override;
  void NoteLowDisk(NodeId node) override { headroom_.NoteLow(node, parts_.clock.Now()); }
  size_t VisitQueues(absl::FunctionRef<void(state::v1::QueueInfo)> visit) const override;

 private:
  absl::Status Load() override;
  absl::Status Restart() override;
  [[nodiscard]] storage::FoldPosition position() const override { return store_.position(); }
  absl::Status Apply(const Entry& entry) override { return store_.Apply(entry); }
  absl::Status Store() override { return store_.Store(); }
  void OnDeciding() override { Schedule(); }
  [[nodiscard]] absl::StatusOr<std::string> StoredValue(std::string_view key,
                                                        std::string_view value,
                                                        Offset offset) const override {
    return queues::StoredValueOf(key, value, offset);
  }
  [[nodiscard]] absl::StatusOr<Restatement> Restate(const std::string& key,
                                                    const std::string& stored) const override {
    return store_.Restate(key, stored);
  }

  [[nodiscard]] queues::QueueTimes Times() const { return parts_.times(); }
  // Why the core may not decide, if there is one.
  [[nodiscard]] absl::Status CheckCore() const;
  // Wraps the callback of a cycle's step. If the core was discarded meanwhile, the cycle ends.
  template <class Result>
  absl::AnyInvocable<void(Result)> InCycle(absl::AnyInvocable<void(Result)> next);

  void RenewLease(const state::v1::QueueSessionRequest& request);
  void Schedule();
  // Begins a cycle for the requests from this one on, unless they may wait.
  void ScheduleRequests(size_t first);
  void BeginCycle();
  void RestoreCore();
  void Read(std::vector<queues::StoreRead> reads, absl::AnyInvocable<void()> then);
  void PlanFetch(std::vector<queues::StoreRead>* reads);
  void StartFetch();
  void Decide();
  void Send(std::vector<queues::AddressedEvents> events);
  void EndCycle();
  // Ends the cycle and discards the core. With DATA_LOSS, the stored state is rebuilt.
  void Abort(const absl::Status& why);
  void Discard(const absl::Status& why);

  Partition& partition_;
  const QueueCoordinatorParts parts_;
  QueueStore store_;
  DiskHeadroom headroom_;
  ShardTimer timer_;
  std::optional<MonoTime> timer_at_;
  ShardTimer wait_timer_;  // armed while requests wait
  KeyedLog log_;

  std::unique_ptr<queues::QueueCore> core_;
  Term core_term_;
  uint64_t discards_ = 0;
  std::optional<queues::ChunkPositions> positions_;
  std::unique_ptr<ChunkFetch> fetch_;
  std::vector<state::v1::QueueSessionRequest> requests_;
  MonoTime cycle_begun_;
  MonoTime check_brokers_at_;
  bool busy_ = false;  // A cycle is posted or under way.
  Lifetime lifetime_;
};

void QueueLeader::Stop() {
  log_.Stop();
  timer_.Cancel();
  Discard(log_.CheckDeciding());
}

absl::Status QueueLeader::Load() {
  Discard(MakeError(Reason::STARTING, "the queues are being read"));
  return store_.Load();
}

absl::Status QueueLeader::Restart() {
  Discard(MakeError(Reason::STARTING, "the queues are being read"));
  return store_.Restart();
}

void QueueLeader::Receive(state::v1::QueueSessionRequest request) {
  if (absl::Status status = log_.CheckDeciding(); !status.ok()) {
    Discard(status);
    return Send({queues::RefuseRequest(request, status)});
  }
  RenewLease(request);
  requests_.push_back(std::move(request));
  ScheduleRequests(requests_.size() - 1);
}

// Confirming the leadership needs no disk, so slow disks end no session.
void QueueLeader::RenewLease(const state::v1::QueueSessionRequest& request) {
  const MonoTime now = parts_.clock.Now();
  if (!busy_ || now - cycle_begun_ < kSlowCycle || core_ == nullptr || !CheckCore().ok()) return;
  std::optional<queues::AddressedEvents> renewal = core_->RenewLease(request, now);
  if (!renewal) return;
  partition_.ConfirmLeading(
      lifetime_.Guard([this, renewal = *std::move(renewal)](const absl::Status& leads) {
        if (leads.ok()) Send({renewal});
      }));
}

size_t QueueLeader::VisitQueues(absl::FunctionRef<void(state::v1::QueueInfo)> visit) const {
  if (core_ == nullptr || !CheckCore().ok()) return 0;
  core_->VisitQueues(parts_.clock.Now(), visit);
  return core_->memory_bytes();
}

absl::Status QueueLeader::CheckCore() const {
  VARVE_RETURN_IF_ERROR(log_.CheckDeciding());
  if (core_term_ == log_.deciding_in()) return absl::OkStatus();
  return MakeError(Reason::STARTING, "the queues are being read after an election");
}

template <class Result>
absl::AnyInvocable<void(Result)> QueueLeader::InCycle(absl::AnyInvocable<void(Result)> next) {
  return lifetime_.Guard(
      [this, discards = discards_, next = std::move(next)](Result result) mutable {
        if (discards == discards_) return next(std::move(result));
        busy_ = false;
        Schedule();
      });
}

void QueueLeader::Schedule() {
  if (std::exchange(busy_, true)) return;
  cycle_begun_ = parts_.clock.Now();
  partition_.shard().Post(lifetime_.Guard([this] { BeginCycle(); }));
}

void QueueLeader::ScheduleRequests(size_t first) {
  if (busy_) return;
  for (size_t i = first; i < requests_.size(); ++i) {
    if (core_ == nullptr || !core_->MayWait(requests_[i])) return Schedule();
    if (!wait_timer_.armed()) wait_timer_.Arm(kAcknowledgementWait, [this] { Schedule(); });
  }
}

void QueueLeader::BeginCycle() {
  wait_timer_.Cancel();
  if (absl::Status status = log_.CheckDeciding(); !status.ok()) {
    busy_ = false;
    return Discard(status);
  }
  if (core_ != nullptr && !CheckCore().ok()) Discard(CheckCore());
  if (core_ == nullptr) return RestoreCore();
  const queues::QueueTimes times = Times();
  for (auto& request : std::exchange(requests_, {})) core_->Receive(std::move(request), times);
  std::vector<queues::StoreRead> reads = core_->PlanReads(times);
  const bool fetches = fetch_ == nullptr && core_->wants_chunks();
  if (fetches) PlanFetch(&reads);
  Read(std::move(reads), [this, fetches] {
    if (fetches) StartFetch();
    Decide();
  });
}

void QueueLeader::RestoreCore() {
  core_term_ = log_.deciding_in();
  headroom_.Check(parts_.clock.Now());
  std::vector<queues::StoreRead> reads;
  reads.push_back({queues::QueueCore::RestoreFrom(), queues::QueueCore::RestoreTo(),
                   std::numeric_limits<size_t>::max(),
                   [this](const std::vector<queues::Row>& rows) {
                     auto core = std::make_unique<queues::QueueCore>(parts_.partition, Times());
                     for (const queues::Row& row : rows) VARVE_RETURN_IF_ERROR(core->Restore(row));
                     core->FinishRestore();
                     core_ = std::move(core);
                     return absl::OkStatus();
                   }});
  Read(std::move(reads), [this] { BeginCycle(); });
}

void QueueLeader::Read(std::vector<queues::StoreRead> reads, absl::AnyInvocable<void()> then) {
  using Result = absl::StatusOr<QueueStore::Rows>;
  if (reads.empty()) return then();
  const auto shared = std::make_shared<std::vector<queues::StoreRead>>(std::move(reads));
  store_.Read(*shared, InCycle<Result>([this, shared, then = std::move(then)](Result rows) mutable {
    absl::Status status = CheckCore();
    status.Update(rows.status());
    for (size_t i = 0; status.ok() && i < shared->size(); ++i)
      status = (*shared)[i].done(std::move((*rows)[i]));
    if (!status.ok()) return Abort(status);
    then();
  }));
}

void QueueLeader::PlanFetch(std::vector<queues::StoreRead>* reads) {
  if (!positions_) positions_.emplace(parts_.memory_bytes());
  fetch_ = std::make_unique<ChunkFetch>(partition_, *positions_);
  for (const std::string& key : core_->TakeWantedChunks())
    reads->push_back({key, "", 1, [this, key](const std::vector<queues::Row>& stored) {
                        return fetch_->Add(key, stored);
                      }});
}

// A damaged log is repaired from another replica, which leads meanwhile. Damage that is not
// repaired holds back only its own messages.
void QueueLeader::StartFetch() {
  fetch_->Start([this](absl::StatusOr<queues::FetchedChunks> fetched) {
    if (fetched.ok()) {
      core_->AddChunks(*std::move(fetched));
      fetch_.reset();
    } else {
      if (ReasonOf(fetched.status()) == Reason::DATA_LOSS) log_.FailState(fetched.status());
      Discard(fetched.status());
    }
    Schedule();
  });
}

// Events that rest on no new record must not come from a deposed leader either.
void QueueLeader::Decide() {
  const queues::QueueTimes times = Times();
  if (parts_.has_stopped && times.now >= check_brokers_at_) {
    check_brokers_at_ = times.now + queues::kStoppedBrokerCheckInterval;
    core_->SuspendSessions(parts_.has_stopped);
  }
  core_->SetMemory(parts_.memory_bytes());
  if (parts_.memory_budget) core_->SetMemoryBudget(parts_.memory_budget());
  absl::StatusOr<queues::QueueCore::Decision> decision =
      core_->Decide(times, headroom_.CheckAll(times.now, partition_.self().node,
                                              partition_.core().log().configuration().voters));
  if (!decision.ok()) return Abort(decision.status());
  if (decision->changes.empty() && decision->events.empty()) return EndCycle();
  size_t bytes = 0;
  for (const KeyedChange& change : decision->changes)
    bytes += queues::Step::kRecordBytes / 2 + change.key.size() +
             (change.value ? change.value->size() : 0);
  if (bytes > limits::kMaxEntryPayloadBytes)
    return Abort(MakeError(Reason::OVERLOADED, "one step of the queues has ", bytes, " bytes"));
  auto done = InCycle<absl::Status>(
      [this, events = std::move(decision->events),
       drops = std::move(decision->drops)](const absl::Status& status) mutable {
        if (!status.ok()) return Abort(status);
        if (!drops.empty()) parts_.count_drops(std::move(drops));
        Send(std::move(events));
        EndCycle();
      });
  if (!decision->changes.empty())
    return log_.ProposeAndFold(decision->changes, core_term_, std::move(done));
  partition_.ConfirmLeading(std::move(done));
}

void QueueLeader::Send(std::vector<queues::AddressedEvents> events) {
  for (queues::AddressedEvents& each : events) parts_.send(each.node, std::move(each.events));
}

void QueueLeader::EndCycle() {
  busy_ = false;
  if (core_->has_work() || (fetch_ == nullptr && core_->wants_chunks())) return Schedule();
  ScheduleRequests(0);
  if (busy_) return;
  const std::optional<MonoTime> deadline = core_->NextDeadline();
  if (!deadline || (timer_.armed() && timer_at_ <= deadline)) return;
  timer_at_ = deadline;
  timer_.Arm(*deadline - parts_.clock.Now(), [this] { Schedule(); });
}

// The pause keeps a cause that lasts, such as a full disk, from making a busy loop.
void QueueLeader::Abort(const absl::Status& why) {
  constexpr Nanos kPause = 200 * kMillisecond;
  if (ReasonOf(why) == Reason::DATA_LOSS) {
    store_.MarkDamaged();
    log_.FailState(why);
  }
  Discard(why);
  busy_ = false;
  timer_at_ = parts_.clock.Now() + kPause;
  timer_.Arm(kPause, [this] { Schedule(); });
}

void QueueLeader::Discard(const absl::Status& why) {
  ++discards_;
  wait_timer_.Cancel();
  fetch_.reset();
  positions_.reset();
  if (const auto core = std::exchange(core_, nullptr)) Send(core->BreakLinks(why));
  for (const auto& request : std::exchange(requests_, {}))
    Send({queues::RefuseRequest(request, why)});
}

}  // namespace

std::unique_ptr<QueueCoordinator> StartQueueCoordinator(Partition& partition,
                                                        QueueCoordinatorParts parts) {
  auto coordinator = std::make_unique<QueueLeader>(partition, std::move(parts));
  coordinator->Start();
  return coordinator;
}

}  // namespace varve::server
