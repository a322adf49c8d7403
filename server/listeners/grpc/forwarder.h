// Forwarder: takes a unary call to the brokers that can answer it (docs/internals/forwarding.md).
#ifndef VARVE_SERVER_LISTENERS_GRPC_FORWARDER_H_
#define VARVE_SERVER_LISTENERS_GRPC_FORWARDER_H_

#include <google/protobuf/message.h>

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "server/api/gate.h"

namespace varve::server {

class BrokerMetrics;
class Topology;

// Thread-safe.
class Forwarder {
 public:
  // The reply is valid, and may be changed, until the function returns.
  using Done = std::function<void(absl::StatusOr<google::protobuf::Message*>)>;

  virtual ~Forwarder() = default;
  // Returns false, and does nothing, if every broker serves the request itself. Otherwise it takes
  // the contents of `request`, and runs `done` once, within the call or on any thread.
  virtual bool Forward(Rpc rpc, const RequestContext& caller, google::protobuf::Message& request,
                       Done done) = 0;

  // Has `node` run the request as if the caller had connected to it. `done` runs as above.
  virtual void ForwardTo(NodeId node, Rpc rpc, const RequestContext& caller,
                         const google::protobuf::Message& request, Done done) = 0;

  // For a stream that routes its calls itself. Null until the broker has started.
  [[nodiscard]] virtual const Topology* topology() const = 0;
  // Requires topology().
  virtual BrokerMetrics& metrics() = 0;
  // Requires topology(). Has `node`, where 0 is this broker, run one serialised request.
  virtual void Send(NodeId node, Rpc rpc, const RequestContext& caller, std::string request,
                    std::function<void(absl::StatusOr<std::string>)> done) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_FORWARDER_H_
