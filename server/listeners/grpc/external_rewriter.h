// ExternalRewriter: puts the brokers' external addresses into what the external listener sends.
#ifndef VARVE_SERVER_LISTENERS_GRPC_EXTERNAL_REWRITER_H_
#define VARVE_SERVER_LISTENERS_GRPC_EXTERNAL_REWRITER_H_

#include <google/protobuf/message.h>
#include <grpcpp/support/status.h>

#include <functional>
#include <utility>

#include "common/base/types.h"
#include "server/api/external_addresses.h"

namespace varve::v1 {
class Status;
}  // namespace varve::v1

namespace varve::server {

// The services name each broker by its main address, and do not know through which listener a
// request came. This class replaces that address in the brokers of GetCluster and DescribeBroker,
// and in the leader_address of every error. A broker without an external listener gets no address,
// so a client outside is never sent inside. Thread-safe.
class ExternalRewriter {
 public:
  // It must be thread-safe, and return empty addresses for an unknown node.
  using Lookup = std::function<ExternalAddresses(NodeId)>;

  explicit ExternalRewriter(Lookup lookup) : lookup_(std::move(lookup)) {}

  // Takes any message of varve.v1, and visits the messages nested in it.
  void Rewrite(google::protobuf::Message* message) const;
  // Takes the result of ToGrpcStatus, or a status without details.
  void Rewrite(grpc::Status* status) const;

 private:
  void RewriteError(varve::v1::Status* error) const;
  void RewriteNested(google::protobuf::Message* message) const;

  const Lookup lookup_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_EXTERNAL_REWRITER_H_
