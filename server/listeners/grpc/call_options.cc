#include "server/listeners/grpc/call_options.h"

#include <cstdint>
#include <string_view>

#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/rpc_table.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

constexpr char kForwardMetadata[] = "varve-forward";
constexpr char kItemErrorsMetadata[] = "varve-item-errors";

absl::StatusOr<NodeId> AddressedBroker(const grpc::CallbackServerContext& call) {
  const std::string_view value = MetadataValue(call, "varve-broker");
  uint32_t node = 0;
  if (value.empty() || (absl::SimpleAtoi(ToAbsl(value), &node) && node != 0)) return NodeId(node);
  return MakeError(Reason::INVALID_REQUEST, "the metadata varve-broker is ", QuoteText(value, 64),
                   ", but must be a node id");
}

// Up to 0.7.0, libvarve finds the leaders and merges listings itself without saying so. It sends
// records in unary calls only with varve-broker.
bool IsFromEarlierLibvarve(const grpc::CallbackServerContext& call, Rpc rpc, bool addressed) {
  const bool appends =
      RowOf(rpc).rights.topic == Operation::kWrite && RowOf(rpc).policy.traffic.has_value();
  return (addressed || !appends) && MetadataValue(call, kForwardMetadata).empty() &&
         !MetadataValue(call, "varve-client-id").empty() &&
         MetadataValue(call, "user-agent").starts_with("grpc-c++/");
}

// Up to 0.7.0, the Python client and the producers of the stub examples expect the errors of items
// in the results, and do not say so either.
bool IsFromEarlierForwardingClient(const grpc::CallbackServerContext& call, Rpc rpc,
                                   const google::protobuf::Message& request) {
  if (MetadataValue(call, kForwardMetadata) != "true") return false;
  if (PartitionsByKey(rpc, request))
    return static_cast<const varve::v1::ProduceRequest&>(request).partition_count() != 0;
  return !MetadataValue(call, "varve-client-id").empty() &&
         MetadataValue(call, "user-agent").starts_with("grpc-python");
}

}  // namespace

absl::StatusOr<CallOptions> ReadCallOptions(const grpc::CallbackServerContext& call, Rpc rpc,
                                            const google::protobuf::Message& request) {
  VARVE_ASSIGN_OR_RETURN(const NodeId node, AddressedBroker(call));
  const bool addressed = node != NodeId();
  const bool earlier_libvarve = IsFromEarlierLibvarve(call, rpc, addressed);
  VARVE_ASSIGN_OR_RETURN(const bool forwards,
                         MetadataFlag(call, kForwardMetadata, !addressed && !earlier_libvarve));
  const bool by_key = PartitionsByKey(rpc, request);
  if (addressed && (forwards || by_key))
    return MakeError(Reason::INVALID_REQUEST, "the metadata varve-broker cannot be combined with ",
                     "varve-forward: true or partition_by_key");
  if (by_key && !forwards)
    return MakeError(Reason::INVALID_REQUEST,
                     "the metadata varve-forward: false cannot be combined with partition_by_key");
  const bool earlier = earlier_libvarve || IsFromEarlierForwardingClient(call, rpc, request);
  VARVE_ASSIGN_OR_RETURN(const bool item_errors, MetadataFlag(call, kItemErrorsMetadata, earlier));
  return CallOptions{forwards ? Reach::kCluster : Reach::kThisBroker, node, item_errors};
}

bool PartitionsByKey(Rpc rpc, const google::protobuf::Message& request) {
  return RowOf(rpc).route == RpcRoute::kLeadersOfRecords &&
         static_cast<const varve::v1::ProduceRequest&>(request).partition_by_key();
}

}  // namespace varve::server
