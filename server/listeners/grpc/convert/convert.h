// Between the messages of varve.v1 and the structs of the in-process service, field by field.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CONVERT_CONVERT_H_
#define VARVE_SERVER_LISTENERS_GRPC_CONVERT_CONVERT_H_

#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "absl/status/statusor.h"
#include "server/api/gate.h"
#include "server/api/messages.h"
#include "varve/v1/cluster.pb.h"
#include "varve/v1/log.pb.h"

namespace varve::server {

// `required_features` of any request.
template <class Strings>
std::vector<std::string> Features(const Strings& in) {
  return {in.begin(), in.end()};
}

// Requests: hostile. INVALID_REQUEST names the field.
absl::StatusOr<ProduceRequest> FromProto(const varve::v1::ProduceRequest& in);
absl::StatusOr<ProduceRequest> FromProto(const varve::v1::AppendRequest& in);
absl::StatusOr<ProduceRequest> FromProto(const varve::v1::KeyAppendRequest& in);
absl::StatusOr<AppendCondition> FromProto(const varve::v1::LogPosition& in, ConditionScope scope);
absl::StatusOr<InitProducerRequest> FromProto(const varve::v1::InitProducerRequest& in);
absl::StatusOr<FetchRequest> FromProto(const varve::v1::FetchRequest& in);
absl::StatusOr<ListOffsetsRequest> FromProto(const varve::v1::ListOffsetsRequest& in);
absl::StatusOr<Acks> FromProto(varve::v1::Acks in);
absl::StatusOr<Isolation> FromProto(varve::v1::Isolation in);

void ToProto(const ProduceReply& in, varve::v1::ProduceReply* out);
void ToProto(const ProduceResult& in, varve::v1::AppendReply* out);
void ToProto(const ProduceResult& in, varve::v1::KeyAppendReply* out);
void ToProto(const InitProducerReply& in, varve::v1::InitProducerReply* out);
void ToProto(const FetchReply& in, varve::v1::FetchReply* out);
void ToProto(const ListOffsetsReply& in, varve::v1::ListOffsetsReply* out);

// For the replies without fields.
template <class Empty>
requires std::is_empty_v<Empty>
void ToProto(const Empty& /*in*/, google::protobuf::Message* /*out*/) {}

template <class Tag>
std::string IdBytes(const Id128<Tag>& id) {
  return {reinterpret_cast<const char*>(id.bytes.data()), id.bytes.size()};
}
// Payloads of Data entries, one after another.
std::string JoinBatches(const std::vector<Entry>& entries);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CONVERT_CONVERT_H_
