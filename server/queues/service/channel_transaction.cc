#include "server/queues/service/channel_transaction.h"

#include <algorithm>
#include <array>

#include "common/base/error.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queueing {
namespace {

constexpr Nanos kBlockedCommitPause = 50 * kMillisecond;

// A transaction holds the largest message. It may then fill a log entry, so each command also
// counts the state that it changes.
constexpr size_t kTransactionCommandBytes = 512;

absl::Status TransactionTooLarge() {
  return MakeError(Reason::REQUEST_TOO_LARGE, "a transaction may have ", kMaxTransactionOperations,
                   " publishes and settlements and ", queues::kMaxStoredMessageBytes,
                   " bytes, counting each copy and each queue that a message reaches");
}

}  // namespace

void ChannelTransaction::Add(PublishBatch batch) {
  size_t cost = 0;
  size_t held = 0;
  for (size_t i = 0; i < batch.messages.size(); ++i) {
    if (batch.costs[i] == 0)
      failure_.Update(MakeError(Reason::OVERLOADED, "the broker holds too many publishes"));
    cost += batch.costs[i];
    bytes_ += batch.messages[i].message.ByteSizeLong();
    held += batch.messages[i].message.SpaceUsedLong();
    messages_.push_back(std::move(batch.messages[i]));
  }
  CheckLimits();
  // A transaction may stay open for ever, so it must not use the share that other publishers need.
  if (failure_.ok()) {
    absl::StatusOr<MemoryPermit> memory = scope_->connection->Reserve(MemoryUse::kStreams, held);
    failure_ = memory.status();
    memory.ok() ? memory_.push_back(*std::move(memory)) : CheckLimits();
  }
  scope_->connection->Release(cost);
}

void ChannelTransaction::Add(std::vector<SettledDelivery> settled) {
  settled_.insert(settled_.end(), settled.begin(), settled.end());
  CheckLimits();
}

void ChannelTransaction::CheckLimits() {
  if (bytes_ > queues::kMaxStoredMessageBytes ||
      messages_.size() + settled_.size() > kMaxTransactionOperations)
    failure_.Update(TransactionTooLarge());
  if (failure_.ok()) return;
  messages_.clear();
  memory_.clear();
}

void ChannelTransaction::Rollback() {
  consumers_.Unsettle(std::exchange(settled_, {}));
  messages_.clear();
  bytes_ = 0;
  failure_ = absl::OkStatus();
  memory_.clear();
}

void ChannelTransaction::Commit(StatusDone done) {
  if (std::ranges::none_of(messages_, [](const PublishRequest& request) {
        return routes::NeedsTable(request.message.exchange());
      }))
    return Apply(std::move(done));
  scope_->backend.routes().WhenCurrent(
      [this, done = std::move(done)](const absl::Status& status) mutable {
        failure_.Update(status);
        Apply(std::move(done));
      });
}

absl::StatusOr<ChannelTransaction::Plan> ChannelTransaction::PrepareAll() {
  VARVE_RETURN_IF_ERROR(failure_);
  VARVE_RETURN_IF_ERROR(scope_->refusal());
  size_t commands = settled_.size();
  std::array<size_t, kQueuesPartitions> bytes{};
  for (const SettledDelivery& one : settled_) bytes[one.held.partition] += kTransactionCommandBytes;
  Plan plan;
  plan.messages.reserve(messages_.size());
  for (PublishRequest& request : messages_) {
    VARVE_ASSIGN_OR_RETURN(plan.messages.emplace_back(), publisher_.Prepare(request));
    const RoutedMessage& routed = plan.messages.back().routed;
    const size_t size = routed.publish.ByteSizeLong();
    const bool shared = scope_->backend.dispatcher().Shares(routed);
    std::array<bool, kQueuesPartitions> reached{};
    for (const routes::QueueTarget& queue : routed.targets.queues) {
      const uint32_t partition = PartitionOfQueue(queue.name);
      const bool repeats = std::exchange(reached[partition], true) && shared;
      bytes[partition] += (repeats ? 4 * routed.publish.deduplication_id().size() : size) +
                          kTransactionCommandBytes + queue.name.size();
      plan.partitions.insert(partition);
    }
    plan.may_leave_partitions =
        plan.may_leave_partitions || !routed.targets.topics.empty() || routed.targets.has_fallback;
    commands += routed.targets.queues.size();
    if (commands > queues::kMaxJoinedCommands ||
        std::ranges::max(bytes) > queues::kMaxStoredMessageBytes)
      return TransactionTooLarge();
  }
  return plan;
}

void ChannelTransaction::Apply(StatusDone done) {
  absl::StatusOr<Plan> plan = PrepareAll();
  if (!plan.ok()) return Finish(plan.status(), std::move(done));
  messages_.clear();
  AwaitDiskSpace(*std::move(plan), std::move(done));
}

void ChannelTransaction::AwaitDiskSpace(Plan plan, StatusDone done) {
  const bool blocked = std::ranges::any_of(plan.partitions, [this](uint32_t partition) {
    return scope_->backend.session(partition).blocked();
  });
  const bool waits = blocked && !publisher_.gives_up();
  if (std::exchange(plan.waits, waits) != waits) publisher_.OnWaiting(waits);
  if (waits) {
    const ServiceParts& parts = scope_->backend.parts();
    return parts.home.RunAt(parts.clock.Now() + kBlockedCommitPause,
                            [this, plan = std::move(plan), done = std::move(done)]() mutable {
                              AwaitDiskSpace(std::move(plan), std::move(done));
                            });
  }
  absl::Status refusal = scope_->refusal();
  if (blocked)
    refusal.Update(MakeError(Reason::NO_SPACE, "the channel closed while a disk was low"));
  if (!refusal.ok()) return Finish(std::move(refusal), std::move(done));
  std::vector<SettledDelivery> joined = TakeJoinedSettlements(plan);
  Send(std::move(plan.messages), std::move(joined), std::move(done));
}

// Only a leader that gets every message can tie settlements to their outcome.
std::vector<SettledDelivery> ChannelTransaction::TakeJoinedSettlements(const Plan& plan) {
  if (plan.partitions.size() != 1 || plan.may_leave_partitions) return {};
  std::vector<SettledDelivery> joined;
  for (const SettledDelivery& one : std::exchange(settled_, {}))
    (plan.partitions.contains(one.held.partition) ? joined : settled_).push_back(one);
  return joined;
}

// Each partition gets one group. The settlements that are left follow if all groups succeed.
void ChannelTransaction::Send(std::vector<ChannelPublisher::Prepared> messages,
                              std::vector<SettledDelivery> settled, StatusDone done) {
  const Join join([this, done = std::move(done)](absl::Status status) mutable {
    if (!status.ok() || settled_.empty()) return Finish(std::move(status), std::move(done));
    Send({}, std::exchange(settled_, {}), std::move(done));
  });
  for (uint32_t i = 0; i < kQueuesPartitions; ++i) scope_->backend.session(i).BeginGroup();
  for (ChannelPublisher::Prepared& one : messages)
    publisher_.SendAtOnce(std::move(one), join.Add());
  if (!settled.empty()) consumers_.Settle(std::move(settled), join.Add());
  for (uint32_t i = 0; i < kQueuesPartitions; ++i) scope_->backend.session(i).EndGroup();
  join.Seal();
}

void ChannelTransaction::Finish(absl::Status status, StatusDone done) {
  Rollback();  // After a success, only the counts are left to reset.
  publisher_.WhenReported(
      [done = std::move(done), status = std::move(status)]() mutable { done(std::move(status)); });
}

bool ChannelTransaction::HoldsFrom(uint32_t partition) const {
  return std::ranges::any_of(settled_, [partition](const SettledDelivery& one) {
    return one.held.partition == partition;
  });
}

}  // namespace varve::server::queueing
