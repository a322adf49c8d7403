// Conversions: the rebalancing plan and pinned partitions.
#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/rebalance_messages.h"
#include "server/listeners/grpc/convert/convert.h"

namespace varve::server {
namespace v1 = varve::v1;

absl::StatusOr<RebalanceRequest> FromProto(const v1::RebalanceRequest& in) {
  return RebalanceRequest{in.dry_run(), Features(in.required_features())};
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
  static constexpr const char* kReasons[] = {"dead_broker", "rack", "balance", "other"};
  out->set_automatic(in.automatic);
  out->set_running(in.running);
  out->set_active_moves(in.active_moves);
  out->set_planned_moves(in.planned_moves);
  out->set_pinned_partitions(in.pinned_partitions);
  for (const BrokerBalance& broker : in.brokers) {
    v1::BrokerBalance* to = out->add_brokers();
    to->set_node(broker.node.value());
    to->set_rack(broker.rack);
    to->set_state(std::string(broker.state));
    to->set_replicas(broker.replicas);
    to->set_planned_replicas(broker.planned_replicas);
    to->set_leaders(broker.leaders);
  }
  for (const ReplicaMove& move : in.moves) {
    v1::ReplicaMove* to = out->add_moves();
    to->set_topic(move.topic);
    to->set_partition(move.partition.value());
    for (const NodeId node : move.from) to->add_from_nodes(node.value());
    for (const NodeId node : move.to) to->add_to_nodes(node.value());
    to->set_reason(kReasons[static_cast<size_t>(move.reason)]);
    to->set_active(move.active);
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
