// The sending side of ProducerCore: which batch goes where, when, and what happens when it fails.
#include <algorithm>
#include <utility>

#include "client/core/metadata.h"
#include "client/core/status_mapping.h"
#include "client/producer/producer_core.h"
#include "common/env/posix_signals.h"

namespace varve::client {
namespace {

// Below both, the producer counts as idle and lingering would only add latency.
constexpr size_t kIdleBytes = 64 * limits::kKiB;
constexpr size_t kIdleBatches = 8;

}  // namespace

bool ProducerCore::Idle() const {
  return in_flight_bytes_ < kIdleBytes && in_flight_batches_ < kIdleBatches;
}

bool ProducerCore::HasLittleToSend() const { return budget_.used() < kIdleBytes; }

bool ProducerCore::DispatchHere(ProducerPartition& partition) {
  const ExecutorLoan loan(core_->executor());
  if (!loan.granted()) return false;
  const BlockedSignals blocked;  // gRPC starts its threads on demand.
  Dispatch(partition);
  return true;
}

// A partition that has a batch under way collects a full one meanwhile, for as long as it may
// linger: many small ones would cost everybody more than they bring.
bool ProducerCore::SendNow(const ProducerPartition& partition,
                           const PartitionQueue::Waiting& waiting) const {
  const Nanos linger = ToNanos(options_.linger);
  return (Idle() && partition.window.empty()) || waiting.full || flushing_ > 0 ||
         core_->Now() - waiting.created >= linger;
}

void ProducerCore::Dispatch(ProducerPartition& partition) {
  if (partition.waiting || partition.topic.retired()) return;
  if (partition.trouble) return Recover(partition);
  if (!partition.window.HasRepeat()) {
    if (!partition.window.HasRoom()) return;  // an answer leads back here
    const PartitionQueue::Waiting waiting = partition.queue.Look();
    if (!waiting.any) return;
    ArmDeadline(partition, waiting.deadline);
    if (!SendNow(partition, waiting) && partition.queue.Linger()) {
      return Linger(partition, waiting.created);
    }
  }
  if (partition.window.NeedsPair() && !HasPair(partition)) return;
  const auto info = core_->metadata().Find(partition.topic.name());
  if (info != nullptr && info->id != partition.topic.id()) {
    DropIfDeleted(partition.topic, TopicReplaced(info->name));
    return;
  }
  if (info == nullptr || partition.number >= info->leaders.size() ||
      info->leaders[partition.number].empty()) {
    return SeekLeader(partition);
  }
  Route& route = RouteTo(info->leaders[partition.number]);
  // Two connections keep no order: first the answers that the old one owes.
  if (partition.link != nullptr && partition.link != route.link.get()) return;
  if (route.link == nullptr) {
    if (const Nanos wait = route.not_before - core_->Now(); wait > 0) return Pause(partition, wait);
    route.link = std::make_shared<ProduceLink>(*core_, info->leaders[partition.number],
                                               transactional_id_, options_.buffer_bytes, this);
    route.link->Start();
  }
  partition.waiting = true;
  route.link->Enqueue(partition);
  ArmWatch();
}

void ProducerCore::Linger(ProducerPartition& partition, MonoTime created) {
  if (!std::exchange(partition.lingering, true)) lingering_.push_back(&partition);
  if (std::exchange(partition.linger_armed, true)) return;
  After(created + ToNanos(options_.linger) - core_->Now(), [&partition](ProducerCore& self) {
    partition.linger_armed = false;
    self.Dispatch(partition);
  });
}

void ProducerCore::WakeLingering() {
  if (lingering_.empty() || !Idle()) return;
  std::vector<ProducerPartition*> lingering = std::exchange(lingering_, {});
  while (!lingering.empty() && Idle()) {
    ProducerPartition* partition = lingering.back();
    lingering.pop_back();
    partition->lingering = false;
    Dispatch(*partition);  // lingers on while it has something under way
  }
  lingering.insert(lingering.end(), lingering_.begin(), lingering_.end());
  lingering_ = std::move(lingering);
}

void ProducerCore::FlushLingering() {
  const std::vector<ProducerPartition*> lingering = std::exchange(lingering_, {});
  for (ProducerPartition* partition : lingering) {
    partition->lingering = false;
    Dispatch(*partition);
  }
}

// The pause grows with the failures of this partition; then the cluster is asked.
void ProducerCore::SeekLeader(ProducerPartition& partition) {
  partition.waiting = true;
  const Nanos delay = core_->SeekPauseFor(partition.failures);
  // A broker that is cut off from the others knows of no leader for as long.
  if (partition.failures % kFailuresPerBroker == kFailuresPerBroker - 1) core_->AskSomebodyElse("");
  ++partition.failures;
  After(delay, [&partition](ProducerCore& self) {
    self.core_->metadata().Refresh(
        partition.topic.name(),
        [weak = self.weak_from_this(), &partition](const Status& status, const auto& info) {
          const std::shared_ptr<ProducerCore> alive = weak.lock();
          if (alive == nullptr) return;
          partition.waiting = false;
          if (alive->DropIfDeleted(partition.topic, status)) return;
          if (!status.ok() && !status.retryable()) {
            return alive->FailAll(partition, WithOutcome(status, RequestOutcome::kNotApplied));
          }
          const Status cause = status.ok() ? CheckLeader(*info, partition.number) : status;
          if (!cause.ok()) alive->standstill_.OnFailure(cause);
          alive->Dispatch(partition);
        });
  });
}

void ProducerCore::Pause(ProducerPartition& partition, Nanos delay) {
  partition.waiting = true;
  After(delay, [&partition](ProducerCore& self) {
    partition.waiting = false;
    self.Dispatch(partition);
  });
}

std::unique_ptr<ProducerBatch> ProducerCore::BuildNextBatch(ProducerPartition& partition) {
  while (std::unique_ptr<ProducerBatch> batch = partition.queue.Take()) {
    partition.window.Number(*batch);
    if (Status status = batch->Build(); !status.ok()) {
      Complete(partition, std::move(batch), {status});
      return nullptr;
    }
    if (!batch_limit_.MustSplit(batch->bytes->size())) return batch;
    std::vector<std::unique_ptr<ProducerBatch>> parts = batch->Split(batch_limit_.part_bytes());
    if (parts.empty()) return batch;  // It has a single record.
    partition.queue.PutBack(std::move(parts));
  }
  return nullptr;  // The batch has expired meanwhile.
}

PartitionWindow::Attempt ProducerCore::BatchToSend(ProduceLink& link,
                                                   ProducerPartition& partition) {
  PartitionWindow& window = partition.window;
  if (partition.trouble || window.NeedsPair()) return {};  // since it was enqueued
  if (!window.HasRepeat()) {
    std::unique_ptr<ProducerBatch> fresh = window.HasRoom() ? BuildNextBatch(partition) : nullptr;
    if (fresh == nullptr) return {};
    window.Add(std::move(fresh));
  }
  const PartitionWindow::Attempt attempt = window.Send();
  partition.link = &link;
  Recount(partition);
  ProducerBatch& batch = *attempt.batch;
  batch.sent = core_->Now();
  ++batches_;
  bytes_sent_ += batch.bytes->size();
  if (batch.failures > 0) ++resent_;
  if (std::exchange(batch.doubtful, false) && !options_.idempotent) duplicates_ += batch.records;
  return attempt;
}

void ProducerCore::Recount(ProducerPartition& partition) {
  const PartitionWindow& window = partition.window;
  in_flight_batches_ += window.under_way() - partition.batches_under_way;
  in_flight_bytes_ += window.bytes_under_way() - partition.bytes_under_way;
  partition.batches_under_way = window.under_way();
  partition.bytes_under_way = window.bytes_under_way();
  if (window.under_way() == 0) partition.link = nullptr;
}

void ProducerCore::Report(ProducerPartition& partition, PartitionWindow::Endings endings,
                          const Ack& ack) {
  Recount(partition);
  for (PartitionWindow::Ending& ending : endings) {
    if (ending.status.ok() && ack.duplicate) duplicates_avoided_ += ending.batch->records;
    Complete(partition, std::move(ending.batch), ending.status.ok() ? ack : Ack{ending.status});
  }
}

void ProducerCore::OnAck(ProduceLink& link, ProducerPartition& partition, uint64_t attempt,
                         Ack ack) {
  if (HasReason(ack.status, Reason::DUPLICATE_SEQUENCE)) ack = {Status(), -1, -1, true};
  if (HasReason(ack.status, Reason::QUOTA_EXCEEDED)) OnThrottled(partition);
  if (ack.status.ok()) {
    RouteTo(link.address()).failures = 0;
    partition.failures = 0;
    standstill_.OnProgress();
  } else if (!partition.trouble) {
    partition.trouble = ack.status;
  }
  DropIfDeleted(partition.topic, ack.status);
  const size_t split_bytes = ack.status.ok() ? 0 : partition.queue.batch_max_bytes();
  Report(partition, partition.window.OnAnswer(attempt, ack.status, split_bytes), ack);
  Dispatch(partition);
  WakeLingering();
}

void ProducerCore::Recover(ProducerPartition& partition) {
  if (partition.window.under_way() > 0) return;  // their answers lead back here
  const Status why = *std::exchange(partition.trouble, std::nullopt);
  if (transactional() && partition.window.NeedsPair() && !BlamesRecord(why))
    return FailAll(partition, why);
  if (why.retryable() && !HasReason(why, Reason::QUOTA_EXCEEDED)) standstill_.OnFailure(why);
  if (HasReason(why, Reason::CONCURRENT_TRANSACTIONS))
    return Pause(partition, ShortPauseAfter(++partition.failures));
  if (HasReason(why, Reason::NOT_LEADER, Reason::LEADER_UNKNOWN, Reason::SHUTTING_DOWN,
                Reason::PROPOSAL_LOST)) {
    const std::string leader(why.Detail("leader_address"));
    core_->metadata().NoteLeader(partition.topic.name(), partition.number, leader);
    // Who refuses hears of the next leader before others do. It is tried at once; two brokers that
    // name each other are not tried in a loop, and now and then the others are asked.
    if (!leader.empty() && partition.failures % kFailuresPerBroker != kFailuresPerBroker - 1)
      return Pause(partition, core_->SeekPauseFor(partition.failures++));
    return SeekLeader(partition);
  }
  // The topic's settings may have changed.
  if (HasReason(why, Reason::BATCH_TOO_LARGE, Reason::INVALID_BATCH))
    ResolveTopic(partition.topic, 0);
  // A batch that was refused for good says nothing about the next.
  if (!why.retryable() && !partition.window.NeedsPair()) return Dispatch(partition);
  Pause(partition, core_->BackoffFor(++partition.failures));
}

void ProducerCore::OnThrottled(ProducerPartition& partition) {
  partition.throttled = core_->Now();
  ++throttles_;
  standstill_.OnProgress();
}

void ProducerCore::OnRefused(ProducerPartition& partition, const Status& status) {
  partition.waiting = false;
  if (DropIfDeleted(partition.topic, status)) return;
  if (!status.retryable()) {
    return FailAll(partition, WithOutcome(status, RequestOutcome::kNotApplied));
  }
  core_->metadata().ForgetLeader(partition.topic.name(), partition.number);
  ++partition.failures;
  SeekLeader(partition);
}

void ProducerCore::OnMoved(ProduceLink& link, const std::vector<ProducerPartition*>& unsent) {
  Route& route = RouteTo(link.address());
  if (route.link.get() == &link) {
    draining_.push_back(std::move(route.link));
    route.link = nullptr;
    route.not_before = core_->Now() + core_->BackoffFor(++route.failures);
  }
  for (ProducerPartition* partition : unsent) {
    partition->waiting = false;
    core_->metadata().NoteLeader(partition->topic.name(), partition->number, "");
    Dispatch(*partition);
  }
}

void ProducerCore::OnClosed(ProduceLink& link, const Status& status,
                            const std::vector<ProducerPartition*>& in_flight,
                            const std::vector<ProducerPartition*>& unsent) {
  ++reconnects_;
  if (!in_flight.empty() || !unsent.empty()) standstill_.OnFailure(status);
  Warn(
      StrCat("produce stream to ", std::string_view(link.address()), " ended: ", status.message()));
  Route& route = RouteTo(link.address());
  if (route.link.get() == &link) {
    route.link = nullptr;
    route.not_before = core_->Now() + core_->BackoffFor(++route.failures);
  }
  std::erase_if(draining_, [&](const auto& other) { return other.get() == &link; });
  const Status lost =
      Error(Reason::OUTCOME_UNKNOWN, "the connection to ", std::string_view(link.address()),
            " broke before the answer: ", status.message());
  for (ProducerPartition* partition : in_flight) {
    if (partition->link != &link) continue;  // dealt with, or nothing of it is wanted any more
    core_->metadata().ForgetLeader(partition->topic.name(), partition->number);
    if (!partition->trouble) partition->trouble = lost;
    Report(*partition, partition->window.OnLost(lost), {});
    Dispatch(*partition);
  }
  for (ProducerPartition* partition : unsent) {
    partition->waiting = false;
    core_->metadata().ForgetLeader(partition->topic.name(), partition->number);
    // A broker that refuses the whole stream for good refuses its records.
    if (!status.retryable() && !HasReason(status, Reason::INTERNAL)) {
      FailAll(*partition, WithOutcome(status, RequestOutcome::kNotApplied));
    } else {
      Dispatch(*partition);
    }
  }
}

void ProducerCore::ArmDeadline(ProducerPartition& partition, MonoTime deadline) {
  if (std::exchange(partition.deadline_armed, true)) return;
  After(deadline - core_->Now(), [&partition](ProducerCore& self) {
    partition.deadline_armed = false;
    self.Expire(partition);
  });
}

// A late success shows that the backlog is long but moves. All partitions share the link, so each
// gets more time, unless it has failed since its last success and has nothing in flight.
void ProducerCore::ExtendDeadlinesIfSlow(Nanos age) {
  const MonoTime now = core_->Now();
  if (age - ToNanos(options_.linger) < delivery_timeout_ / 4 || now < next_extension_) return;
  next_extension_ = now + delivery_timeout_ / 32;  // The loop below is too long for every batch.
  ++throttles_;
  for (const ProducerTopic* topic : topics_.Current()) {
    for (const auto& partition : topic->partitions())
      if (partition->failures == 0 || partition->link != nullptr) partition->throttled = now;
  }
}

void ProducerCore::Expire(ProducerPartition& partition) {
  const MonoTime now = core_->Now();
  // A quota or a slow link fails no records, so their timeout begins again whenever it holds them.
  if (partition.throttled && now - *partition.throttled < delivery_timeout_)
    return ArmDeadline(partition, *partition.throttled + delivery_timeout_);
  PartitionWindow::Endings expired = partition.window.Expire(now);
  if (partition.link != nullptr && partition.window.under_way() == 0) {
    partition.link->Forget(partition);
  }
  Report(partition, std::move(expired), {});
  const Status never_sent = WithOutcome(Error(Reason::DEADLINE_EXCEEDED, "not sent within ",
                                              options_.delivery_timeout.count(), " ms"),
                                        RequestOutcome::kNotApplied);
  while (auto batch = partition.queue.TakeExpired(now)) {
    Complete(partition, std::move(batch), {never_sent});
  }
  if (const auto oldest = partition.window.deadline()) {
    ArmDeadline(partition, *oldest);
  } else if (const auto waiting = partition.queue.Look(); waiting.any) {
    ArmDeadline(partition, waiting.deadline);
  }
  Dispatch(partition);
}

void ProducerCore::Complete(ProducerPartition& partition, std::unique_ptr<ProducerBatch> batch,
                            const Ack& ack) {
  if (!ack.status.ok()) NoteFailure(ack.status);
  if (ack.status.ok()) {
    const MonoTime now = core_->Now();
    core_->latencies().Record(LatencyOf::kDelivery, now - batch->created);
    batch_limit_.OnAcknowledged(batch->bytes->size(), now - batch->sent);
    ExtendDeadlinesIfSlow(now - batch->created);
  }
  QueueReports({{partition.topic.name(), partition.number, std::max<int64_t>(ack.base_offset, -1),
                 ack.append_time_ms, ack.status},
                std::move(batch->callbacks),
                std::move(batch->origins),
                batch->records,
                batch->charged});
}

void ProducerCore::QueueReports(DeliveryReports::Group group) {
  if (reports_.Add(std::move(group))) Post([](ProducerCore& self) { self.reports_.Drain(); });
}

void ProducerCore::FailAll(ProducerPartition& partition, const Status& status) {
  if (partition.link != nullptr) partition.link->Forget(partition);
  partition.trouble.reset();
  Report(partition, partition.window.GiveUp(status), {});
  // Until the queue knows that nobody looks: the next record wakes the sender.
  while (partition.queue.Look().any) {
    Complete(partition, partition.queue.Take(), {WithOutcome(status, RequestOutcome::kNotApplied)});
  }
}

void ProducerCore::FailEverything(const Status& status) {
  for (ProducerTopic* topic : topics_.Retired()) {
    for (const auto& partition : topic->partitions()) FailAll(*partition, status);
  }
  for (ProducerTopic* topic : topics_.Current()) {
    for (WaitingRecord& record : topic->TakeWaiting()) FailWaiting(*topic, record, status);
    for (const auto& partition : topic->partitions()) FailAll(*partition, status);
  }
}

}  // namespace varve::client
