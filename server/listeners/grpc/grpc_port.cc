#include "server/listeners/grpc/grpc_port.h"

#include <grpcpp/generic/async_generic_service.h>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/listeners/grpc/convert/status_codec.h"

namespace varve::server {

std::string GrpcPeerOf(const RelayClient& client) { return "unix-abstract:" + client.socket_name; }
bool IsRelayedPeer(std::string_view peer) { return peer.starts_with("unix-abstract:"); }

class GrpcPort::PlaintextRefuser final : public grpc::CallbackGenericService {
 public:
  explicit PlaintextRefuser(const GrpcPort& port) : port_(port) {
    grpc::ServerBuilder builder;
    inlet_ = GrpcInlet::Add(builder);
    builder.RegisterCallbackGenericService(this);
    builder.AddChannelArgument(GRPC_ARG_ENABLE_PER_MESSAGE_DECOMPRESSION, 0);
    builder.AddChannelArgument(GRPC_ARG_MAX_METADATA_SIZE,
                               static_cast<int>(limits::kMaxMetadataBytes));
    builder.AddChannelArgument(GRPC_ARG_ENABLE_CHANNELZ, 0);
    server_ = builder.BuildAndStart();
  }
  ~PlaintextRefuser() override {
    if (server_ != nullptr) server_->Shutdown(std::chrono::system_clock::now());
  }

  [[nodiscard]] bool started() const { return server_ != nullptr; }
  [[nodiscard]] GrpcInlet& inlet() const { return *inlet_; }

  grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext* call) override {
    return port_.Refuse(*call,
                        ToGrpcStatus(MakeErrorText(Reason::TLS_REQUIRED, kPlaintextOnTlsPort)));
  }

 private:
  const GrpcPort& port_;
  std::unique_ptr<GrpcInlet> inlet_;
  std::unique_ptr<grpc::Server> server_;
};

GrpcConnection::GrpcConnection(GrpcPort& port, RelayClient client, std::function<void()> wake)
    : RelayedConnection(std::move(client), std::move(wake)),
      port_(port),
      allowance_(port.large_calls_, port.options_.token_bytes) {}

void GrpcConnection::NoteCallEnded() {
  ++counts_.handlers_ended;
  if (!admitted()) Wake();
}

RelayStep GrpcConnection::Pass(std::string_view bytes) {
  const size_t ended = counts_.handlers_ended;
  RelayStep step = allowance_.Pass(bytes, RealClock().Now(), counts_.handlers_begun > ended);
  const bool waits = allowance_.call_waits(), overdue = allowance_.call_overdue();
  if ((!call_waits_.exchange(waits) || overdue) && waits && port_.options_.on_call_waits)
    port_.options_.on_call_waits(*this, overdue);
  return step;
}

void GrpcConnection::Serve(UniqueFd socket) {
  port_.HandOver(port_.Refuses(client()) ? port_.refuser_->inlet() : *port_.inlet_,
                 std::move(socket));
}

void GrpcConnection::OnEnd() {
  Close();
  port_.Forget(*this);
}

GrpcPort::GrpcPort() = default;
GrpcPort::~GrpcPort() = default;

absl::Status GrpcPort::Open(GrpcPortOptions options, grpc::ServerBuilder& builder) {
  options_ = std::move(options);
  VARVE_ASSIGN_OR_RETURN(acceptor_, Acceptor::Listen(options_.acceptor));
  if (options_.tls != nullptr && !options_.tls->accepts_plaintext()) {
    refuser_ = std::make_unique<PlaintextRefuser>(*this);
    if (!refuser_->started())
      return MakeError(Reason::INTERNAL, "gRPC cannot serve ", options_.acceptor.address);
  }
  if (options_.tls != nullptr || (options_.relay_all && options_.relay_all()))
    VARVE_RETURN_IF_ERROR(StartRelay());
  inlet_ = GrpcInlet::Add(builder);
  return absl::OkStatus();
}

absl::Status GrpcPort::StartRelay() {
  if (relay_ != nullptr) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(relay_, Relay::Start({.name = options_.acceptor.name,
                                               .tls = options_.tls,
                                               .port = options_.kind,
                                               .threads = options_.relay_threads,
                                               .connect = std::bind_front(&GrpcPort::Connect, this),
                                               .meter = options_.meter}));
  if (options_.acceptor.budget != nullptr) options_.acceptor.budget->NoteRelaying();
  relays_.store(true);
  return absl::OkStatus();
}

void GrpcPort::Start() {
  acceptor_->Start([this](int socket) {
    if (options_.divert && options_.divert(socket)) return;
    UniqueFd owned(socket);
    const bool relayed = (options_.relay_all && options_.relay_all()) || refuser_ != nullptr ||
                         (options_.tls != nullptr && BeginsWithTls(socket));
    if (!relayed) return HandOver(*inlet_, std::move(owned));
    // Only a shortage of descriptors keeps the relay from starting. The client then connects again.
    if (StartRelay().ok()) relay_->Add(std::move(owned));
  });
}

void GrpcPort::Stop() {
  acceptor_->Stop();
  const std::lock_guard lock(inlet_mutex_);
  stopped_ = true;
}

void GrpcPort::Close(std::chrono::nanoseconds patience) {
  if (relay_ != nullptr) relay_->AwaitEmpty(patience);
  relay_.reset();
  refuser_.reset();
}

bool GrpcPort::Refuses(const RelayClient& client) const {
  return refuser_ != nullptr && !client.tls;
}

std::shared_ptr<RelayedConnection> GrpcPort::Connect(RelayClient client,
                                                     std::function<void()> wake) {
  auto connection = std::make_shared<GrpcConnection>(*this, std::move(client), std::move(wake));
  const RelayClient& from = connection->client();
  if (Refuses(from))
    options_.tls->NoteRefusal(options_.acceptor.name,
                              FormatHostPort(from.address.host, from.address.port),
                              kPlaintextOnTlsPort);
  else if (!options_.needs_login || !options_.needs_login())
    connection->Admit();
  const std::lock_guard lock(connections_mutex_);
  connections_[GrpcPeerOf(from)] = connection;
  return connection;
}

void GrpcPort::HandOver(GrpcInlet& inlet, UniqueFd socket) {
  const std::lock_guard lock(inlet_mutex_);
  if (!stopped_) inlet.Accept(std::move(socket));
}

void GrpcPort::Forget(const GrpcConnection& connection) {
  {
    const std::lock_guard lock(connections_mutex_);
    connections_.erase(GrpcPeerOf(connection.client()));
  }
  if (options_.on_end) options_.on_end(connection);
}

std::shared_ptr<GrpcConnection> GrpcPort::Find(const std::string& peer) const {
  const std::lock_guard lock(connections_mutex_);
  const auto found = connections_.find(peer);
  return found != connections_.end() ? found->second : nullptr;
}

RefusedStream* GrpcPort::Refuse(const grpc::ServerContextBase& call, grpc::Status status) const {
  const auto connection = Find(call.peer());
  if (connection != nullptr) connection->NoteCallBegun();
  return new RefusedStream(std::move(status), [connection] {
    if (connection != nullptr) connection->NoteCallEnded();
  });
}

}  // namespace varve::server
