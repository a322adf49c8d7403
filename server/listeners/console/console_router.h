// ConsoleRouter: takes a call of the console to any broker of the cluster.
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_ROUTER_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_ROUTER_H_

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "server/listeners/console/console_target.h"

namespace varve::server {

class CertificateStore;

// Other brokers are reached through their peer ports, where this broker vouches for the caller's
// identity. Thread-safe.
class ConsoleRouter {
 public:
  using Answer = absl::StatusOr<std::string>;

  // `target` must outlive this object.
  explicit ConsoleRouter(ConsoleTarget& target) : target_(target) {}
  // Calls fail with STARTING before this. The arguments must outlive every call; `tls` may be null.
  void Attach(Broker& broker, const CertificateStore* tls, std::string address);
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
  // Null before Attach.
  Broker* broker() { return broker_.load(); }

 private:
  struct Pending;
  std::vector<Answer> AwaitAll(std::vector<Pending>& calls);
  void Begin(Pending& call, std::string_view method, const std::string& request);
  void BeginRemote(Pending& call, Broker& broker, std::string_view method,
                   const std::string& request);
  Answer Await(Pending& call);
  std::shared_ptr<grpc::Channel> ChannelTo(NodeId node, const std::string& address);

  ConsoleTarget& target_;
  std::atomic<Broker*> broker_{nullptr};
  std::atomic<bool> stopped_{false};
  std::mutex mutex_;  // guards the three below
  const CertificateStore* tls_ = nullptr;
  std::string own_address_;
  std::map<NodeId, std::pair<std::string, std::shared_ptr<grpc::Channel>>> channels_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_ROUTER_H_
