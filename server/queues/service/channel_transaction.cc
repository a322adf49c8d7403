#include "server/queues/service/channel_transaction.h"

#include <algorithm>
#include <array>

#include "common/base/error.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queueing {
namespace {

// More than the numbers and field tags of one command take.
constexpr size_t kJoinedCommandBytes = 64;

absl::Status TransactionTooLarge() {
  return MakeError(Reason::REQUEST_TOO_LARGE, "a transaction may have ", kMaxTransactionOperations,
                   " publishes and settlements and ", kMaxTransactionBytes,
                   " bytes, counting each queue that a message reaches");
}

}  // namespace

void ChannelTransaction::Add(PublishBatch batch) {
  size_t cost = 0;
  for (size_t i = 0; i < batch.messages.size(); ++i) {
    if (batch.costs[i] == 0)
      failure_.Update(MakeError(Reason::OVERLOADED, "the broker holds too many publishes"));
    cost += batch.costs[i];
    bytes_ += batch.messages[i].message.ByteSizeLong();
    messages_.push_back(std::move(batch.messages[i]));
  }
  cost_ += cost;
  CheckLimits();
  scope_->connection->ReleaseWindow(cost);
}

void ChannelTransaction::Add(std::vector<SettledDelivery> settled) {
  settled_.insert(settled_.end(), settled.begin(), settled.end());
  CheckLimits();
}

void ChannelTransaction::CheckLimits() {
  if (bytes_ > kMaxTransactionBytes ||
      messages_.size() + settled_.size() > kMaxTransactionOperations)
    failure_.Update(TransactionTooLarge());
  if (failure_.ok()) return;
  messages_.clear();
  scope_->connection->ReleaseMemory(std::exchange(cost_, 0));
}

void ChannelTransaction::Rollback() {
  for (const SettledDelivery& one : std::exchange(settled_, {}))
    consumers_.book().Add(one.tag, one.held, one.consumer);
  messages_.clear();
  bytes_ = 0;
  failure_ = absl::OkStatus();
  scope_->connection->ReleaseMemory(std::exchange(cost_, 0));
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

absl::StatusOr<std::vector<ChannelPublisher::Prepared>> ChannelTransaction::PrepareAll() {
  VARVE_RETURN_IF_ERROR(failure_);
  VARVE_RETURN_IF_ERROR(scope_->refusal());
  size_t commands = settled_.size();
  std::array<size_t, kQueuesPartitions> bytes{};
  for (const SettledDelivery& one : settled_) bytes[one.held.partition] += kJoinedCommandBytes;
  std::vector<ChannelPublisher::Prepared> all;
  all.reserve(messages_.size());
  for (PublishRequest& request : messages_) {
    VARVE_ASSIGN_OR_RETURN(all.emplace_back(), publisher_.Prepare(std::move(request)));
    const RoutedMessage& routed = all.back().routed;
    const size_t size = routed.publish.ByteSizeLong() + kJoinedCommandBytes;
    for (const routes::QueueTarget& queue : routed.targets.queues)
      bytes[PartitionOfQueue(queue.name)] += size + queue.name.size();
    commands += routed.targets.queues.size();
    if (commands > queues::kMaxJoinedCommands || std::ranges::max(bytes) > queues::kMaxJoinedBytes)
      return TransactionTooLarge();
  }
  return all;
}

void ChannelTransaction::Apply(StatusDone done) {
  auto prepared = PrepareAll();
  if (!prepared.ok()) {
    Rollback();
    return done(prepared.status());
  }
  const Join join([this, done = std::move(done)](absl::Status status) mutable {
    Rollback();  // Only the counts are left to reset.
    publisher_.WhenReported([done = std::move(done), status = std::move(status)]() mutable {
      done(std::move(status));
    });
  });
  messages_.clear();
  for (uint32_t i = 0; i < kQueuesPartitions; ++i) scope_->backend.session(i).BeginGroup();
  for (ChannelPublisher::Prepared& one : *prepared)
    publisher_.SendAtOnce(std::move(one), join.Add());
  consumers_.Settle(std::exchange(settled_, {}), join.Add());
  for (uint32_t i = 0; i < kQueuesPartitions; ++i) scope_->backend.session(i).EndGroup();
  join.Seal();
}

bool ChannelTransaction::HoldsFrom(uint32_t partition) const {
  return std::ranges::any_of(settled_, [partition](const SettledDelivery& one) {
    return one.held.partition == partition;
  });
}

}  // namespace varve::server::queueing
