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

// An older broker would ignore the fields of this feature, and do something else.
constexpr char kClusterControl[] = "cluster_control";

std::vector<BrokerRegistration> RegistrationsOf(const client::wire::GetClusterReply& reply) {
  std::vector<BrokerRegistration> out;
  out.reserve(static_cast<size_t>(reply.brokers_size()));
  for (const auto& broker : reply.brokers()) {
    out.push_back({broker.node(), broker.rack(), std::max(broker.max_feature_level(), 1u),
                   broker.leaving(), broker.maintenance()});
  }
  return out;
}

std::vector<MaintenanceReservation> ReservationsOf(const client::wire::GetClusterReply& reply) {
  std::vector<MaintenanceReservation> out;
  for (const auto& broker : reply.brokers())
    if (broker.maintenance()) out.push_back({broker.node(), broker.maintenance_order()});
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
                           broker.planned_replicas(), broker.leaders(), broker.disk_total_bytes(),
                           broker.disk_used_bytes(), broker.planned_disk_used_bytes(),
                           broker.leader_bytes_per_second()});
  }
  for (const auto& move : reply.moves()) {
    out.moves.push_back({{move.topic(), move.partition()},
                         {move.from_nodes().begin(), move.from_nodes().end()},
                         {move.to_nodes().begin(), move.to_nodes().end()},
                         move.reason(),
                         move.active(),
                         move.bytes(),
                         move.copied_bytes()});
  }
  for (const auto& pinned : reply.pinned())
    out.pinned.push_back({pinned.topic(), pinned.partition()});
  out.paused = reply.paused();
  out.rate = reply.rate();
  out.max_disk_use = reply.max_disk_use();
  out.remaining_bytes = reply.remaining_bytes();
  out.copied_bytes = reply.copied_bytes();
  if (reply.has_remaining_seconds()) out.remaining_seconds = reply.remaining_seconds();
  out.waiting_repairs = reply.waiting_repairs();
  out.obstacles.assign(reply.obstacles().begin(), reply.obstacles().end());
  return out;
}

client::wire::RebalanceAction WireActionOf(RebalanceOrder::Action action) {
  switch (action) {
    case RebalanceOrder::Action::kPause:
      return client::wire::REBALANCE_ACTION_PAUSE;
    case RebalanceOrder::Action::kResume:
      return client::wire::REBALANCE_ACTION_RESUME;
    case RebalanceOrder::Action::kCancel:
      return client::wire::REBALANCE_ACTION_CANCEL;
    case RebalanceOrder::Action::kStart:
      break;
  }
  return client::wire::REBALANCE_ACTION_START;
}

uint32_t ChangedPinsOf(const client::wire::PinPartitionsReply& reply) { return reply.changed(); }

Result<uint32_t> SetPins(client::ClientCore& core, std::string_view topic,
                         const std::vector<uint32_t>& partitions, bool release) {
  client::wire::PinPartitionsRequest request;
  request.set_topic(std::string(topic));
  for (const uint32_t partition : partitions) request.add_partitions(partition);
  request.set_release(release);
  return client::AwaitCall<client::wire::PinPartitionsReply>(
      core, client::CallKind::kWrite, "ClusterService/PinPartitions", request, ChangedPinsOf);
}

}  // namespace

PlacementAdmin::PlacementAdmin(const Client& client)
    : core_(client::ClientAccess::CoreOf(client)) {}

Result<std::vector<BrokerRegistration>> PlacementAdmin::ListBrokers() {
  return client::AwaitCall<client::wire::GetClusterReply>(
      *core_, client::CallKind::kRead, "ClusterService/GetCluster",
      client::wire::GetClusterRequest(), RegistrationsOf);
}

Status PlacementAdmin::SetMaintenance(uint32_t node, bool on) {
  client::wire::SetBrokerDutyRequest request;
  request.set_node(node);
  request.set_maintenance(on);
  request.add_required_features(kClusterControl);
  return client::AwaitCall<client::wire::SetBrokerDutyReply>(
      *core_, client::CallKind::kWrite, "ClusterService/SetBrokerDuty", request,
      [](const auto&) { return Status(); });
}

Result<std::vector<MaintenanceReservation>> PlacementAdmin::ListMaintenance() {
  client::wire::GetClusterRequest request;
  request.set_from_controller(true);
  return client::AwaitCall<client::wire::GetClusterReply>(
      *core_, client::CallKind::kRead, "ClusterService/GetCluster", request, ReservationsOf);
}

Result<FinalizedUpgrade> PlacementAdmin::FinalizeUpgrade() {
  client::wire::SetBrokerDutyRequest request;
  request.set_finalize_upgrade(true);
  request.add_required_features("held_upgrade");
  return client::AwaitCall<client::wire::SetBrokerDutyReply>(
      *core_, client::CallKind::kWrite, "ClusterService/SetBrokerDuty", request,
      [](const auto& reply) {
        return FinalizedUpgrade{reply.previous_feature_level(), reply.feature_level()};
      });
}

Result<RebalanceStatus> PlacementAdmin::DescribeRebalance() {
  client::wire::RebalanceRequest request;
  request.set_dry_run(true);
  return client::AwaitCall<client::wire::RebalanceReply>(
      *core_, client::CallKind::kRead, "ClusterService/Rebalance", request, RebalanceStatusOf);
}

Result<RebalanceStatus> PlacementAdmin::StartRebalance(const RebalanceOrder& order) {
  client::wire::RebalanceRequest request;
  request.set_action(WireActionOf(order.action));
  if (order.rate) request.set_rate(*order.rate);
  if (order.max_disk_use) request.set_max_disk_use(*order.max_disk_use);
  if (!order.only_starts()) request.add_required_features(kClusterControl);
  return client::AwaitCall<client::wire::RebalanceReply>(
      *core_, client::CallKind::kWrite, "ClusterService/Rebalance", request, RebalanceStatusOf);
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
