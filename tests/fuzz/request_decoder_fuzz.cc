// Any bytes as a request of any method of varve.v1: refused by name, or parsed. The first byte
// chooses the method.
#include <google/protobuf/descriptor.h>
#include <grpc/grpc.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/api/gate.h"
#include "server/api/rpc_table.h"
#include "server/listeners/grpc/request_decoder.h"
#include "varve/v1/cluster.pb.h"
#include "varve/v1/diagnostics.pb.h"
#include "varve/v1/mirror.pb.h"
#include "varve/v1/queue.pb.h"
#include "varve/v1/security.pb.h"
#include "varve/v1/topic.pb.h"
#include "varve/v1/transaction.pb.h"

namespace {

std::unique_ptr<google::protobuf::Message> NewRequestOf(uint8_t choice) {
  // Links the files of all services; transaction.proto imports the other two.
  VARVE_CHECK(varve::v1::GetClusterRequest::descriptor() && varve::v1::Topic::descriptor() &&
              varve::v1::EndTransactionRequest::descriptor());
  VARVE_CHECK(varve::v1::Queue::descriptor() && varve::v1::WhoAmIRequest::descriptor());
  VARVE_CHECK(varve::v1::Mirror::descriptor() && varve::v1::ClusterEvent::descriptor());
  const auto rows = varve::server::RpcRows();
  std::string name(rows[choice % rows.size()].method);
  std::replace(name.begin(), name.end(), '/', '.');
  const auto* method = google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
  VARVE_CHECK(method != nullptr, name);
  return std::unique_ptr<google::protobuf::Message>(
      google::protobuf::MessageFactory::generated_factory()
          ->GetPrototype(method->input_type())
          ->New());
}

absl::Status Decode(const std::string& bytes, google::protobuf::Message* out) {
  // In two slices, as from the network.
  const grpc::Slice slices[] = {grpc::Slice(bytes.substr(0, bytes.size() / 2)),
                                grpc::Slice(bytes.substr(bytes.size() / 2))};
  return varve::server::DecodeRequest(grpc::ByteBuffer(slices, 2), {}, out);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  [[maybe_unused]] static const bool initialised = (grpc_init(), true);
  if (size == 0) return 0;
  const auto message = NewRequestOf(data[0]);
  const absl::Status decoded = Decode(std::string(data + 1, data + size), message.get());
  const varve::Reason reason = varve::ReasonOf(decoded);
  VARVE_CHECK(decoded.ok() || reason == varve::Reason::INVALID_REQUEST ||
                  reason == varve::Reason::REQUEST_TOO_LARGE,
              varve::MessageOf(decoded));
  // The scan accepts what protobuf itself writes.
  if (decoded.ok()) VARVE_CHECK(Decode(message->SerializeAsString(), message.get()).ok());
  return 0;
}
