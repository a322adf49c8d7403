// ConsoleRouter: makes the console's calls, and waits for their answers.
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_ROUTER_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_ROUTER_H_

#include <atomic>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "server/listeners/forward/broker_calls.h"

namespace varve::server {

// Thread-safe.
class ConsoleRouter {
 public:
  using Answer = absl::StatusOr<std::string>;

  // `calls` must outlive this object.
  explicit ConsoleRouter(BrokerCalls& calls) : calls_(calls) {}
  void SetOwnAddress(std::string address);
  // Of this broker's gRPC port. GetCluster omits it unless it is advertised.
  std::string own_address();
  // Ends the calls under way soon, and every later one.
  void Stop() { stopped_.store(true); }

  // Calls all `nodes` at once, and blocks until each has answered or `timeout` has passed. Node 0
  // is this broker. Of `caller`, it reads the identity and the origin.
  std::vector<Answer> CallEach(const std::vector<NodeId>& nodes, std::string_view method,
                               const std::string& request, const RequestContext& caller,
                               Nanos timeout);
  Answer Call(NodeId node, std::string_view method, const std::string& request,
              const RequestContext& caller, Nanos timeout) {
    return std::move(CallEach({node}, method, request, caller, timeout).front());
  }
  // CallEach for several requests to this broker.
  std::vector<Answer> CallHere(std::string_view method, std::span<const std::string> requests,
                               const RequestContext& caller, Nanos timeout);
  // Null while the broker starts.
  Broker* broker() { return calls_.broker(); }

 private:
  struct Pending;
  Pending Begin(NodeId node, std::string_view method, const std::string& request,
                RequestContext caller, Nanos timeout);
  std::vector<Answer> AwaitAll(std::vector<Pending>& calls);
  Answer Await(Pending& call);

  BrokerCalls& calls_;
  // All of the console together gets the memory and the workers' time of one client.
  const ClientRef client_ = std::make_shared<ClientShare>();
  std::atomic<bool> stopped_{false};
  std::mutex mutex_;  // guards own_address_
  std::string own_address_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_ROUTER_H_
