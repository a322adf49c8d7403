// BrokerCalls: runs a client's unary call at any broker of the cluster
// (docs/internals/forwarding.md).
#ifndef VARVE_SERVER_LISTENERS_FORWARD_BROKER_CALLS_H_
#define VARVE_SERVER_LISTENERS_FORWARD_BROKER_CALLS_H_

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/env/executor.h"
#include "server/listeners/grpc/forwarder.h"

namespace varve::server {

class Broker;
class LocalCalls;

// Serves forwarding, the JSON API, the console, and those calls of other brokers. It must
// outlive the gRPC listeners, the HTTP server and the broker. Thread-safe.
class BrokerCalls : public Forwarder {
 public:
  using Answered = std::function<void(absl::StatusOr<std::string>)>;
  using Method = std::function<absl::StatusOr<std::string>(Broker&, const RequestContext&)>;

  static std::unique_ptr<BrokerCalls> Create();

  // Adds a method that is none of varve.v1, for CallBroker. It must not block. Call it first.
  virtual void AddMethod(std::string_view name, Method method) = 0;
  // Calls fail with STARTING before this. The broker must not have started. The arguments must live
  // until Stop has returned and the listeners have ended.
  virtual void Attach(Broker& broker, LocalCalls& calls, Executor& timers) = 0;
  // Refuses further calls, cancels those that this broker runs, and waits until they are answered.
  virtual void Stop() = 0;
  // Null before Attach.
  [[nodiscard]] virtual Broker* broker() const = 0;

  // `method` is like "varve.v1.LogService/Fetch", and the request and the reply are serialised.
  // `done` runs once, within the call or on any thread. Node 0 is this broker.
  virtual void CallBroker(NodeId node, std::string_view method, const RequestContext& caller,
                          const std::string& request, Answered done) = 0;
  // The same for whichever brokers can answer, as for a forwarded call.
  virtual void CallCluster(std::string_view method, const RequestContext& caller,
                           const std::string& request, Answered done) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_FORWARD_BROKER_CALLS_H_
