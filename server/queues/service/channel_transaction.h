// ChannelTransaction: what a channel has buffered since its last commit or rollback.
#ifndef VARVE_SERVER_QUEUES_SERVICE_CHANNEL_TRANSACTION_H_
#define VARVE_SERVER_QUEUES_SERVICE_CHANNEL_TRANSACTION_H_

#include <cstddef>
#include <set>
#include <vector>

#include "server/queues/service/channel_consumers.h"
#include "server/queues/service/channel_publisher.h"

namespace varve::server::queueing {

// Confined to its shard. The channel must keep it alive and call nothing else while a
// commit runs.
class ChannelTransaction {
 public:
  ChannelTransaction(ScopeRef scope, ChannelPublisher& publisher, ChannelConsumers& consumers)
      : scope_(std::move(scope)), publisher_(publisher), consumers_(consumers) {}

  // Beyond the limits of a transaction, these drop what they get and make the commit fail.
  void Add(PublishBatch batch);
  void Add(std::vector<SettledDelivery> settled);
  // Applies nothing if a message is invalid or forbidden, and no settlement unless every message is
  // stored. It waits while a partition that gets a message reports a low disk.
  void Commit(StatusDone done);
  void Rollback();
  [[nodiscard]] bool HoldsFrom(uint32_t partition) const;

 private:
  struct Plan {
    std::vector<ChannelPublisher::Prepared> messages;
    std::set<uint32_t> partitions;      // that get a message
    bool may_leave_partitions = false;  // for a topic, or for the fallback of a deleted queue
    bool waits = false;                 // The connection was told that it is blocked.
  };
  void CheckLimits();
  absl::StatusOr<Plan> PrepareAll();
  void Apply(StatusDone done);
  void AwaitDiskSpace(Plan plan, StatusDone done);
  std::vector<SettledDelivery> TakeJoinedSettlements(const Plan& plan);
  void Send(std::vector<ChannelPublisher::Prepared> messages, std::vector<SettledDelivery> settled,
            StatusDone done);
  void Finish(absl::Status status, StatusDone done);

  const ScopeRef scope_;
  ChannelPublisher& publisher_;
  ChannelConsumers& consumers_;
  std::vector<PublishRequest> messages_;
  std::vector<SettledDelivery> settled_;
  size_t bytes_ = 0;
  std::vector<MemoryPermit> memory_;  // of the messages
  absl::Status failure_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_CHANNEL_TRANSACTION_H_
