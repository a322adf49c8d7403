// Conversions: the rebalancing plan and pinned partitions.
#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/rebalance_messages.h"
#include "server/listeners/grpc/convert/convert.h"

namespace varve::server {
namespace v1 = varve::v1;

absl::StatusOr<RebalanceRequest> FromProto(const v1::RebalanceRequest& in) {
  if (!v1::RebalanceAction_IsValid(in.action()))
    return MakeError(Reason::INVALID_REQUEST, "action ", static_cast<int>(in.action()),
                     " is not known");
  RebalanceRequest out{in.dry_run(), Features(in.required_features()),
                       static_cast<RebalanceAction>(in.action())};
  if (in.has_rate()) out.rate = in.rate();
  if (in.has_max_disk_use()) out.max_disk_use = in.max_disk_use();
  return out;
}

absl::StatusOr<PinPartitionsRequest> FromProto(const v1::PinPartitionsRequest& in) {
  if (in.partitions_size() > static_cast<int>(limits::kMaxPartitionsPerTopic))
    return MakeError(Reason::REQUEST_TOO_LARGE, "partitions has ", in.partitions_size(),
                     " items, more than ", limits::kMaxPartitionsPerTopic);
  PinPartitionsRequest out{in.topic(), {}, in.release(), Features(in.required_features())};
  for (const uint32_t partition : in.partitions()) out.partitions.emplace_back(partition);
  return out;
}

void ToProto(const RebalanceReply& in, v1::RebalanceReply* out) {
  // By MoveReason.
  static constexpr const char* kReasons[] = {"dead_broker", "leaving", "rack",
                                             "disk",        "balance", "other"};
  out->set_automatic(in.automatic);
  out->set_running(in.running);
  out->set_active_moves(in.active_moves);
  out->set_planned_moves(in.planned_moves);
  out->set_pinned_partitions(in.pinned_partitions);
  out->set_paused(in.paused);
  out->set_rate(in.rate);
  out->set_max_disk_use(in.max_disk_use);
  out->set_remaining_bytes(in.remaining_bytes);
  out->set_copied_bytes(in.copied_bytes);
  if (in.remaining_seconds) out->set_remaining_seconds(*in.remaining_seconds);
  out->set_waiting_repairs(in.waiting_repairs);
  for (const std::string& obstacle : in.obstacles) out->add_obstacles(obstacle);
  for (const BrokerBalance& broker : in.brokers) {
    v1::BrokerBalance* to = out->add_brokers();
    to->set_node(broker.node.value());
    to->set_rack(broker.rack);
    to->set_state(std::string(broker.state));
    to->set_replicas(broker.replicas);
    to->set_planned_replicas(broker.planned_replicas);
    to->set_leaders(broker.leaders);
    to->set_disk_total_bytes(broker.disk_total_bytes);
    to->set_disk_used_bytes(broker.disk_used_bytes);
    to->set_planned_disk_used_bytes(broker.planned_disk_used_bytes);
    to->set_leader_bytes_per_second(broker.leader_bytes_per_second);
  }
  for (const ReplicaMove& move : in.moves) {
    v1::ReplicaMove* to = out->add_moves();
    to->set_topic(move.topic);
    to->set_partition(move.partition.value());
    for (const NodeId node : move.from) to->add_from_nodes(node.value());
    for (const NodeId node : move.to) to->add_to_nodes(node.value());
    to->set_reason(kReasons[static_cast<size_t>(move.reason)]);
    to->set_active(move.active);
    to->set_bytes(move.bytes);
    to->set_copied_bytes(move.copied_bytes);
  }
  for (const PinnedPartition& pinned : in.pinned) {
    v1::PinnedPartition* to = out->add_pinned();
    to->set_topic(pinned.topic);
    to->set_partition(pinned.partition.value());
  }
}

void ToProto(const PinPartitionsReply& in, v1::PinPartitionsReply* out) {
  out->set_changed(in.changed);
}

}  // namespace varve::server
