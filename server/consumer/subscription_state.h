// SubscriptionState: the paused partitions and the missing topics of a HostedConsumer.
#ifndef VARVE_SERVER_CONSUMER_SUBSCRIPTION_STATE_H_
#define VARVE_SERVER_CONSUMER_SUBSCRIPTION_STATE_H_

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/consumer/consumer_context.h"

namespace varve::server {

class SubscriptionState {
 public:
  SubscriptionState(const ConsumerContext& context, const Topology& topology)
      : context_(context), topology_(topology) {}

  // INVALID_TOPIC_NAME if the subscription can never get a partition.
  [[nodiscard]] absl::Status CheckNames() const;
  // The subscribed topics that have begun to be missing since the last call, with the errors.
  std::vector<std::pair<std::string, absl::Status>> FindMissingTopics();

  absl::Status SetPaused(const v1::HeldPartitions& paused);
  [[nodiscard]] bool IsPaused(const HeldPartition& partition) const;

 private:
  const ConsumerContext& context_;
  const Topology& topology_;
  std::set<std::string_view> missing_;  // The names belong to the context's options.
  std::map<std::string, std::set<uint32_t>> paused_;
  MemoryPermit paused_memory_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONSUMER_SUBSCRIPTION_STATE_H_
