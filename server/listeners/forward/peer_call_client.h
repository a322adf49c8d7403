// PeerCallClient: sends the calls of clients to the peer ports of other brokers.
#ifndef VARVE_SERVER_LISTENERS_FORWARD_PEER_CALL_CLIENT_H_
#define VARVE_SERVER_LISTENERS_FORWARD_PEER_CALL_CLIENT_H_

#include <grpcpp/grpcpp.h>

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "common/env/executor.h"
#include "server/listeners/forward/cluster_access.h"

namespace varve::internal::v1 {
class ConsoleRequest;
}  // namespace varve::internal::v1

namespace varve::server {

class CertificateStore;

// A call carries the caller's identity and address, but no password or token: the other broker
// trusts this one to have checked the login. Thread-safe, but not for the threads of gRPC.
class PeerCallClient {
 public:
  struct Target {
    ClusterId cluster;
    NodeId node;
    std::string address;  // of its peer port
  };
  enum class Kind : uint8_t {
    kConsole,
    kForwarded,  // It fails with LEADER_UNKNOWN, and is not sent, while there is no connection.
  };

  // `tls` may be null. It and `cleaner` must outlive every call.
  PeerCallClient(const CertificateStore* tls, Executor& cleaner) : tls_(tls), cleaner_(cleaner) {}

  // As ClusterAccess::Send.
  void Call(Kind kind, const Target& target, std::string_view method, const RequestContext& caller,
            std::string request, ClusterAccess::Answered done);

 private:
  struct Connection {
    std::string address;
    MonoTime opened;
    std::shared_ptr<grpc::Channel> channel;
  };
  std::shared_ptr<grpc::Channel> ChannelTo(const Target& target);

  const CertificateStore* const tls_;
  Executor& cleaner_;  // destroys calls, since a channel must not end on a thread of gRPC
  std::mutex mutex_;   // guards connections_
  std::map<NodeId, Connection> connections_;
};

// The caller that a request names, without its client, deadline and cancellation.
RequestContext CallerOfPeerCall(const varve::internal::v1::ConsoleRequest& request);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_FORWARD_PEER_CALL_CLIENT_H_
