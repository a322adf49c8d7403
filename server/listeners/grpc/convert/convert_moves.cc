// Conversions: where replicas are and which of them leads.
#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/listeners/grpc/convert/convert.h"

namespace varve::server {
namespace v1 = varve::v1;

absl::StatusOr<AddPartitionsRequest> FromProto(const v1::AddPartitionsRequest& in) {
  AddPartitionsRequest out;
  out.name = in.name();
  VARVE_RETURN_IF_ERROR(ReadTopicId(in.id(), &out.id));
  out.partitions = in.partitions();
  out.validate_only = in.validate_only();
  out.required_features = Features(in.required_features());
  return out;
}

absl::StatusOr<CompactTopicRequest> FromProto(const v1::CompactTopicRequest& in) {
  return CompactTopicRequest{in.name(), Features(in.required_features())};
}

absl::StatusOr<MovePartitionRequest> FromProto(const v1::MovePartitionRequest& in) {
  MovePartitionRequest out;
  out.topic = in.topic();
  out.partition = PartitionId(in.partition());
  if (in.replica_nodes_size() > static_cast<int>(limits::kMaxRequestItems))
    return MakeError(Reason::REQUEST_TOO_LARGE, "replica_nodes has ", in.replica_nodes_size(),
                     " items, more than ", limits::kMaxRequestItems);
  for (const uint32_t node : in.replica_nodes()) out.nodes.push_back(NodeId(node));
  out.accept_loss = in.accept_loss();
  out.required_features = Features(in.required_features());
  return out;
}

absl::StatusOr<TransferLeaderRequest> FromProto(const v1::TransferLeaderRequest& in) {
  return TransferLeaderRequest{in.topic(), PartitionId(in.partition()), NodeId(in.to_node()),
                               Features(in.required_features())};
}

absl::StatusOr<SetBrokerDutyRequest> FromProto(const v1::SetBrokerDutyRequest& in) {
  return SetBrokerDutyRequest{NodeId(in.node()),
                              in.leave(),
                              NodeId(in.replacement_node()),
                              Features(in.required_features()),
                              in.has_maintenance() ? std::optional(in.maintenance()) : std::nullopt,
                              in.finalize_upgrade()};
}

void ToProto(const SetBrokerDutyReply& in, v1::SetBrokerDutyReply* out) {
  out->set_previous_feature_level(in.previous_feature_level);
  out->set_feature_level(in.feature_level);
}

void ToProto(const CompactTopicReply& in, v1::CompactTopicReply* out) {
  out->set_replicas(in.replicas);
  out->set_waiting_bytes(in.waiting_bytes);
}

}  // namespace varve::server
