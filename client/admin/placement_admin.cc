#include "varve/placement_admin.h"

#include <algorithm>
#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/client_access.h"
#include "client_wire/cluster.pb.h"

namespace varve {
inline namespace v0 {
namespace {

template <class T, class Reply, class Request>
Result<T> AskClusterService(client::ClientCore& core, client::CallKind kind, const char* method,
                            const Request& request, T (*read)(const Reply&)) {
  return client::Await<Result<T>>(core, core.options().request_timeout, [&](auto done) {
    client::Ask<Reply>(core, kind, std::string("/varve.v1.ClusterService/") + method, request,
                       std::function<void(Result<T>)>(std::move(done)), read);
  });
}

std::vector<BrokerRegistration> RegistrationsOf(const client::wire::GetClusterReply& reply) {
  std::vector<BrokerRegistration> out;
  out.reserve(static_cast<size_t>(reply.brokers_size()));
  for (const auto& broker : reply.brokers())
    out.push_back({broker.node(), broker.rack(), std::max(broker.max_feature_level(), 1u)});
  return out;
}

RebalanceStatus RebalanceStatusOf(const client::wire::RebalanceReply& reply) {
  RebalanceStatus out;
  out.automatic = reply.automatic();
  out.running = reply.running();
  out.active_moves = reply.active_moves();
  out.planned_moves = reply.planned_moves();
  out.pinned_partitions = reply.pinned_partitions();
  for (const auto& broker : reply.brokers()) {
    out.brokers.push_back({broker.node(), broker.rack(), broker.state(), broker.replicas(),
                           broker.planned_replicas(), broker.leaders()});
  }
  for (const auto& move : reply.moves()) {
    out.moves.push_back({{move.topic(), move.partition()},
                         {move.from_nodes().begin(), move.from_nodes().end()},
                         {move.to_nodes().begin(), move.to_nodes().end()},
                         move.reason(),
                         move.active()});
  }
  for (const auto& pinned : reply.pinned())
    out.pinned.push_back({pinned.topic(), pinned.partition()});
  return out;
}

uint32_t ChangedPinsOf(const client::wire::PinPartitionsReply& reply) { return reply.changed(); }

Result<uint32_t> SetPins(client::ClientCore& core, std::string_view topic,
                         const std::vector<uint32_t>& partitions, bool release) {
  client::wire::PinPartitionsRequest request;
  request.set_topic(std::string(topic));
  for (const uint32_t partition : partitions) request.add_partitions(partition);
  request.set_release(release);
  return AskClusterService(core, client::CallKind::kWrite, "PinPartitions", request, ChangedPinsOf);
}

}  // namespace

PlacementAdmin::PlacementAdmin(const Client& client)
    : core_(client::ClientAccess::CoreOf(client)) {}

Result<std::vector<BrokerRegistration>> PlacementAdmin::ListBrokers() {
  return AskClusterService(*core_, client::CallKind::kRead, "GetCluster",
                           client::wire::GetClusterRequest(), RegistrationsOf);
}

Result<RebalanceStatus> PlacementAdmin::DescribeRebalance() {
  client::wire::RebalanceRequest request;
  request.set_dry_run(true);
  return AskClusterService(*core_, client::CallKind::kRead, "Rebalance", request,
                           RebalanceStatusOf);
}

Result<RebalanceStatus> PlacementAdmin::StartRebalance() {
  return AskClusterService(*core_, client::CallKind::kWrite, "Rebalance",
                           client::wire::RebalanceRequest(), RebalanceStatusOf);
}

Result<uint32_t> PlacementAdmin::PinPartitions(std::string_view topic,
                                               const std::vector<uint32_t>& partitions) {
  return SetPins(*core_, topic, partitions, /*release=*/false);
}

Result<uint32_t> PlacementAdmin::ReleasePartitions(std::string_view topic,
                                                   const std::vector<uint32_t>& partitions) {
  return SetPins(*core_, topic, partitions, /*release=*/true);
}

}  // namespace v0
}  // namespace varve
