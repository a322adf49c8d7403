// GrpcPort: feeds a gRPC server with the connections of an Acceptor, through TLS if it is on.
#ifndef VARVE_SERVER_LISTENERS_GRPC_GRPC_PORT_H_
#define VARVE_SERVER_LISTENERS_GRPC_GRPC_PORT_H_

#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>
#include <utility>

#include "server/listeners/grpc/raw_service.h"
#include "server/listeners/grpc/transport/call_counts.h"
#include "server/listeners/grpc/transport/grpc_inlet.h"
#include "server/listeners/grpc/transport/login_allowance.h"
#include "server/net/acceptor.h"
#include "server/net/tls/relay.h"

namespace varve::server {

class GrpcPort;

// What ServerContext::peer() returns for the calls of a relayed connection.
std::string GrpcPeerOf(const RelayClient& client);
bool IsRelayedPeer(std::string_view peer);

// A connection that reaches gRPC through the relay.
class GrpcConnection final : public RelayedConnection {
 public:
  GrpcConnection(GrpcPort& port, RelayClient client, std::function<void()> wake);

  CallCounts& counts() { return counts_; }
  // Call both for every handler, from any thread. Before the login, the next call waits for them.
  void NoteCallBegun() { ++counts_.handlers_begun; }
  void NoteCallEnded();
  // Whether a call that might log in waits for the open one to end. Thread-safe.
  [[nodiscard]] bool call_waits() const { return call_waits_.load() && !admitted(); }
  [[nodiscard]] std::string DescribeLimits() const { return allowance_.DescribeLimits(); }

  [[nodiscard]] size_t Allowance() const override { return allowance_.Next(); }
  RelayStep Pass(std::string_view bytes) override;
  void OnReply(std::string_view bytes) override { allowance_.OnReply(bytes); }
  std::string PassAll() override { return allowance_.PassAll(); }
  [[nodiscard]] std::string Farewell() const override { return allowance_.Farewell(); }
  [[nodiscard]] bool Spent() const override { return allowance_.Spent(); }
  void Serve(UniqueFd socket) override;
  void OnEnd() override;

 private:
  GrpcPort& port_;
  LoginAllowance allowance_;
  CallCounts counts_;
  std::atomic<bool> call_waits_{false};
};

struct GrpcPortOptions {
  AcceptorOptions acceptor;
  CertificateStore* tls = nullptr;  // null: plaintext only
  TlsPort kind = TlsPort::kGrpc;
  size_t relay_threads = 1;
  // The next two are asked for each new connection. An empty one says no.
  // Whether to relay it even if it is plaintext, so that Find knows it.
  std::function<bool()> relay_all = {};
  // Whether it is held to its LoginAllowance until somebody admits it.
  std::function<bool()> needs_login = {};
  size_t token_bytes = 0;  // added to that allowance
  // Sees each socket first, on the acceptor's thread. If it returns true, it owns the socket.
  std::function<bool(int socket)> divert = {};
  // Called on a thread of the relay, after Find has forgotten the connection.
  std::function<void(const GrpcConnection&)> on_end = {};
  // Called on a thread of the relay when GrpcConnection::call_waits becomes true, and again while
  // the open call is overdue.
  std::function<void(const GrpcConnection&, bool overdue)> on_call_waits = {};
  RelayMeterFactory meter = {};
};

// gRPC's own listener has no connection limit, binds 0.0.0.0 to IPv6 as well, and stops for good at
// the first accept that fails. Call Open before the server is built, Start after it has started,
// Stop before it shuts down and Close afterwards, from one thread at a time.
//
// Plaintext on a port that requires TLS never reaches that server. A second one, which has no
// method, answers each call with TLS_REQUIRED.
class GrpcPort {
 public:
  GrpcPort();
  ~GrpcPort();

  // Fails as Acceptor::Listen does.
  absl::Status Open(GrpcPortOptions options, grpc::ServerBuilder& builder);
  void Start();
  void Stop();
  // Gives clients up to `patience` to take the server's last bytes, and closes their connections.
  void Close(std::chrono::nanoseconds patience);
  [[nodiscard]] int number() const { return acceptor_->port(); }

  // Whether connections go through the relay. Older ones may not. Thread-safe.
  [[nodiscard]] bool relays() const { return relays_.load(); }
  // The relayed connection of a peer; null if it has ended or is not relayed. Thread-safe.
  [[nodiscard]] std::shared_ptr<GrpcConnection> Find(const std::string& peer) const;
  // For a generic service: ends the call with `status`. Thread-safe.
  [[nodiscard]] RefusedStream* Refuse(const grpc::ServerContextBase& call,
                                      grpc::Status status) const;

 private:
  friend class GrpcConnection;
  class PlaintextRefuser;

  absl::Status StartRelay();
  std::shared_ptr<RelayedConnection> Connect(RelayClient client, std::function<void()> wake);
  [[nodiscard]] bool Refuses(const RelayClient& client) const;
  void HandOver(GrpcInlet& inlet, UniqueFd socket);
  void Forget(const GrpcConnection& connection);

  GrpcPortOptions options_;
  std::atomic<size_t> large_calls_{0};  // see LoginAllowance
  std::unique_ptr<GrpcInlet> inlet_;
  std::mutex inlet_mutex_;  // held while a socket is handed over
  bool stopped_ = false;    // guarded by inlet_mutex_
  mutable std::mutex connections_mutex_;
  std::unordered_map<std::string, std::shared_ptr<GrpcConnection>> connections_;  // by gRPC's peer
  std::unique_ptr<PlaintextRefuser> refuser_;
  std::unique_ptr<Relay> relay_;  // The acceptor's thread starts it if Open has not.
  std::atomic<bool> relays_{false};
  std::unique_ptr<Acceptor> acceptor_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_GRPC_PORT_H_
