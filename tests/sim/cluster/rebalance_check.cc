#include "tests/sim/cluster/rebalance_check.h"

#include <algorithm>
#include <vector>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/controller/leader_balance.h"
#include "server/controller/rebalance_plan.h"

namespace varve::clustersim {

bool HasBusyLeaders(const v1::RebalanceReply& plan) {
  constexpr uint64_t kLeastBusyRate = 8 << 10;  // at which a busy partition remains so
  return std::ranges::any_of(plan.brokers(), [](const v1::BrokerBalance& broker) {
    return broker.leader_bytes_per_second() >= kLeastBusyRate;
  });
}

std::string PendingRebalance(const server::Broker& broker, const v1::RebalanceReply& plan,
                             const std::set<NodeId>& may_lead) {
  const server::ClusterView& view = broker.cluster_view();
  server::Brokers brokers;
  for (const server::BrokerInfo& info : view.brokers()) {
    brokers.records[info.node].info = info;
    brokers.live.insert(info.node);
    brokers.racks.Add(info.node, info.rack);
  }
  const std::vector<server::TopicRef> topics = broker.catalogue().List("", SIZE_MAX);
  std::vector<std::vector<server::LedPartition>> led;
  for (const server::TopicRef& topic : topics) {
    led.emplace_back();
    for (const server::PartitionPlacement& placement : topic->partitions) {
      if (!server::IsPinned(placement, brokers) && brokers.racks.FindCrowded(placement.nodes()))
        return StrCat("replicas of group ", placement.group, " share a rack");
      if (!server::IsInternalTopic(topic->name))
        led.back().push_back({placement.group, view.LeaderOf(placement.group)->node,
                              placement.nodes(), placement.pinned == true});
    }
  }
  if (!plan.moves().empty())
    return StrCat(plan.moves(0).topic(), "/", plan.moves(0).partition(), " is still to move");
  if (HasBusyLeaders(plan)) return "";
  server::BalanceAcrossTopics(&led, may_lead);
  for (const std::vector<server::LedPartition>& topic : led)
    for (const server::LedPartition& partition : topic)
      if (view.LeaderOf(partition.group)->node != partition.leader)
        return StrCat("group ", partition.group, " is still to get another leader");
  return "";
}

}  // namespace varve::clustersim
