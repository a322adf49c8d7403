#include "server/listeners/grpc/external_rewriter.h"

#include <cstdint>
#include <string>

#include "absl/strings/numbers.h"
#include "varve/v1/cluster.pb.h"
#include "varve/v1/error.pb.h"

namespace varve::server {
namespace {

template <class Type>
Type* IfOfType(google::protobuf::Message* message) {
  return message->GetDescriptor() == Type::descriptor() ? static_cast<Type*>(message) : nullptr;
}

}  // namespace

void ExternalRewriter::Rewrite(google::protobuf::Message* message) const {
  if (auto* error = IfOfType<varve::v1::Status>(message)) return RewriteError(error);
  if (auto* broker = IfOfType<varve::v1::Broker>(message)) {
    const ExternalAddresses external = lookup_(NodeId(broker->node()));
    broker->set_address(external.grpc);
    broker->set_kafka_address(external.kafka);
  } else if (auto* peer = IfOfType<varve::v1::PeerBroker>(message)) {
    peer->set_address(lookup_(NodeId(peer->node())).grpc);
  } else if (auto* self = IfOfType<varve::v1::DescribeBrokerReply>(message)) {
    self->set_address(lookup_(NodeId(self->node())).grpc);
  }
  RewriteNested(message);
}

void ExternalRewriter::Rewrite(grpc::Status* status) const {
  varve::v1::Status error;
  if (status->error_details().empty() || !error.ParseFromString(status->error_details())) return;
  RewriteError(&error);
  *status = grpc::Status(status->error_code(), status->error_message(), error.SerializeAsString());
}

void ExternalRewriter::RewriteError(varve::v1::Status* error) const {
  for (google::protobuf::Any& detail : *error->mutable_details()) {
    varve::v1::ErrorInfo info;
    if (!info.ParseFromString(detail.value())) continue;
    auto& metadata = *info.mutable_metadata();
    metadata.erase("leader_address");
    const auto leader = metadata.find("leader_node");
    if (uint32_t node = 0; leader != metadata.end() && absl::SimpleAtoi(leader->second, &node)) {
      const std::string address = lookup_(NodeId(node)).grpc;
      if (!address.empty()) metadata["leader_address"] = address;
    }
    detail.set_value(info.SerializeAsString());
  }
}

void ExternalRewriter::RewriteNested(google::protobuf::Message* message) const {
  const google::protobuf::Descriptor& type = *message->GetDescriptor();
  const google::protobuf::Reflection& reflection = *message->GetReflection();
  for (int i = 0; i < type.field_count(); ++i) {
    const google::protobuf::FieldDescriptor* field = type.field(i);
    if (field->message_type() == nullptr || field->is_map()) continue;
    if (field->is_repeated()) {
      for (int item = 0, size = reflection.FieldSize(*message, field); item < size; ++item)
        Rewrite(reflection.MutableRepeatedMessage(message, field, item));
    } else if (reflection.HasField(*message, field)) {
      Rewrite(reflection.MutableMessage(message, field));
    }
  }
}

}  // namespace varve::server
