// Calls to brokers, without a word of gRPC: what the core of the client needs of a transport.
#ifndef VARVE_CLIENT_CORE_RPC_H_
#define VARVE_CLIENT_CORE_RPC_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "common/base/grpc_keepalive.h"
#include "common/env/clock.h"
#include "varve/status.h"

namespace google::protobuf {
class MessageLite;
}

namespace varve::client {

class Credentials;

// A ping can wait behind a flow-control window of 4 MiB, which takes 34 s at 1 Mbit/s. Producers
// and readers leave a frozen leader sooner than that, because they ask the other brokers about it.
inline constexpr GrpcKeepalive kClientKeepalive{.interval = std::chrono::seconds(20),
                                                .timeout = std::chrono::seconds(20),
                                                .ping_timeout = std::chrono::seconds(40)};

// How a call ended: a gRPC code, its text and its binary details (a serialised Status).
struct RpcStatus {
  int code = 0;
  std::string message;
  std::string details;
  Status cause = {};    // set if the client has found the cause by itself
  bool unsent = false;  // the call failed before it had a connection
};

// The address to connect to, and the node to which that broker forwards the call, or 0.
struct RpcTarget {
  // NOLINTNEXTLINE(google-explicit-constructor): most calls name only an address
  RpcTarget(std::string to, uint32_t forward_to = 0) : address(std::move(to)), node(forward_to) {}
  std::string address;
  uint32_t node;
};

// One message to write: `head`, then the bytes of `tail`, which are not copied.
struct OutgoingMessage {
  std::string head;
  std::shared_ptr<const std::string> tail;
};

// Hears of one stream, on threads of the transport, one call at a time. OnClosed comes exactly once
// and last.
class RpcStreamListener {
 public:
  virtual ~RpcStreamListener() = default;
  // An empty message to parse the next one into.
  virtual std::unique_ptr<google::protobuf::MessageLite> NewMessage() = 0;
  virtual void OnMessage(std::unique_ptr<google::protobuf::MessageLite> message) = 0;
  virtual void OnClosed(RpcStatus status) = 0;
};

// A bidirectional stream under way. Thread-safe. Dropping the last reference does not end it.
class RpcStream {
 public:
  virtual ~RpcStream() = default;
  // Queues; dropped when the stream has ended. The caller bounds what is queued (credits).
  virtual void Write(OutgoingMessage message) = 0;
  // Half-closes behind what is queued: nothing may be written any more, messages still come in.
  virtual void FinishWrites() = 0;
  // Ends the stream soon; OnClosed follows.
  virtual void Cancel() = 0;
};

// Thread-safe. Connections are made on first use, kept, and shared by address.
class RpcConnector {
 public:
  virtual ~RpcConnector() = default;
  // `done` runs on a thread of the transport; `reply` is filled by then if the code is 0.
  virtual void Call(const RpcTarget& target, const std::string& method,
                    const google::protobuf::MessageLite& request,
                    std::shared_ptr<google::protobuf::MessageLite> reply, Nanos timeout,
                    std::function<void(RpcStatus)> done) = 0;
  virtual std::shared_ptr<RpcStream> OpenStream(const std::string& address,
                                                const std::string& method,
                                                std::shared_ptr<RpcStreamListener> listener) = 0;
};

// `client_id` travels with every call. `backoff` bounds the pauses between attempts to connect that
// nobody asks for; a call or stream to an address that cannot be reached begins one at once.
// Without `credentials` it uses plaintext and does not log in.
std::unique_ptr<RpcConnector> GrpcConnector(
    std::string client_id, Nanos first_backoff, Nanos most_backoff,
    std::shared_ptr<const Credentials> credentials = nullptr);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_RPC_H_
