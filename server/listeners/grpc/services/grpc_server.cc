#include "server/listeners/grpc/services/grpc_server.h"

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/broker_memory.h"
#include "server/api/token_login.h"
#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/client_address.h"
#include "server/listeners/grpc/connection_drain.h"
#include "server/listeners/grpc/grpc_port.h"
#include "server/listeners/grpc/local_calls.h"
#include "server/listeners/grpc/queues/queue_api.h"
#include "server/listeners/grpc/services/diagnostics_api.h"
#include "server/listeners/grpc/services/login_handler.h"
#include "server/listeners/grpc/services/public_api.h"
#include "server/listeners/grpc/services/standard_services.h"
#include "server/listeners/grpc/transport/call_memory.h"
#include "server/listeners/grpc/transport/http2_meter.h"
#include "server/listeners/grpc/transport/stalled_connections.h"

namespace varve::server {

namespace {

constexpr size_t kOwnGrpcConnections = 1024;  // of a server that is given no budget

// Takes the calls of unknown methods, and the unary calls that must log in.
class UnregisteredMethods final : public grpc::CallbackGenericService {
 public:
  UnregisteredMethods(const DoorParts& parts, const GrpcPort& port) : parts_(parts), port_(port) {}
  grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext* call) override {
    if (auto* unary = BeginUnaryAfterLogin(parts_, *call)) return unary;
    return port_.Refuse(*call, {grpc::StatusCode::UNIMPLEMENTED, ""});
  }

 private:
  const DoorParts& parts_;
  const GrpcPort& port_;
};

class GrpcServerImpl final : public GrpcServer {
 public:
  GrpcServerImpl(BrokerService& service, GroupService& groups, TransactionService& transactions,
                 Gate& gate, WorkPool& workers, const Clock& clock, Executor& timers)
      : parts_{service, gate, workers, clock, timers, streams_, clients_, nullptr, &local_calls_},
        api_(NewPublicApi(parts_, groups, transactions)),
        standard_(parts_) {}
  ~GrpcServerImpl() override { Shutdown(0); }

  absl::Status Listen(const GrpcServerOptions& options);
  [[nodiscard]] int port() const override { return port_.number(); }
  LocalCalls& local_calls() override { return local_calls_; }
  void SetServing(bool serving) override { standard_.SetServing(serving); }
  void Drain(Nanos grace) override {
    if (!server_ || std::exchange(down_, true)) return;
    SetServing(false);
    port_.Stop();
    grace > 0 ? streams_.MoveAll() : streams_.Close();
    drain_->Run(grace);
    server_->Shutdown(std::chrono::system_clock::now());
    server_->Wait();
    port_.Close(std::chrono::nanoseconds(std::min(grace, kSecond)));
  }
  void Shutdown(Nanos grace) override {
    const MonoTime deadline = RealClock().Now() + grace;
    Drain(grace);
    local_calls_.Close(deadline - RealClock().Now());
  }

 private:
  absl::Status OpenPort(const GrpcServerOptions& options, grpc::ServerBuilder& builder);
  void Register(grpc::ServerBuilder& builder, RawService& service) {
    RequireLogins(service, *logins_, parts_.gate);
    builder.RegisterService(&service);
    standard_.Publish(service);
  }
  void Register(grpc::ServerBuilder& builder, std::unique_ptr<RawService> service) {
    Register(builder, *optional_apis_.emplace_back(std::move(service)));
  }

  OpenStreams streams_;
  ClientShares clients_;
  LocalCalls local_calls_;
  DoorParts parts_;
  const std::unique_ptr<RawService> api_;
  StandardServices standard_;
  std::vector<std::unique_ptr<RawService>> optional_apis_;
  std::unique_ptr<CallLogins> logins_;
  UnregisteredMethods unregistered_{parts_, port_};
  std::unique_ptr<grpc::Server> server_;
  GrpcPort port_;
  std::unique_ptr<StalledConnections> stalled_;
  std::unique_ptr<ConnectionDrain> drain_;
  bool down_ = false;
};

absl::Status GrpcServerImpl::OpenPort(const GrpcServerOptions& options,
                                      grpc::ServerBuilder& builder) {
  const bool external = options.external != nullptr;
  Security* security = parts_.gate.security();
  logins_ = std::make_unique<CallLogins>(port_, external, security, streams_, parts_.clock,
                                         parts_.timers);
  const bool always = options.tls != nullptr || parts_.gate.memory().plan.meters_plain_grpc;
  parts_.logins = logins_.get();
  const auto closed = std::make_shared<ClosedConnections>(parts_.clock, parts_.gate.events());
  const auto meter = [this, closed](const RelayClient& client, std::function<void()> wake) {
    return NewHttp2Meter(
        parts_.gate, parts_.clock, clients_.Of(GrpcPeerOf(client)),
        port_.Find(GrpcPeerOf(client))->counts(),
        [this, client] { return logins_->TenantOfPeer(client); }, std::move(wake),
        [closed, from = client.address](std::string_view why) {
          closed->Report(FormatHostPort(from.host, from.port), why);
        });
  };
  const char* const name = external ? "external_grpc" : "grpc";
  const auto budget = options.budget != nullptr
                          ? options.budget
                          : std::make_shared<ConnectionBudget>(kOwnGrpcConnections);
  stalled_ = std::make_unique<StalledConnections>(
      budget, name, [this] { return BusyClients(port_, streams_, /*with_streams=*/true); }, closed);
  stalled_->Watch(parts_.clock, parts_.timers);
  drain_ = std::make_unique<ConnectionDrain>(port_, streams_, budget, name);
  return port_.Open(
      {.acceptor = {.name = name,
                    .address = options.address,
                    .budget = budget,
                    .probe_after = StalledConnections::kProbeAfter},
       .tls = options.tls,
       .relay_threads = options.relay_threads,
       .relay_all = [=] { return always || (security != nullptr && security->checks_rights()); },
       .needs_login =
           [=] { return security != nullptr && security->RequiresLogin({.external = external}); },
       .token_bytes =
           security != nullptr && security->authenticator().accepts_tokens() ? kMaxTokenBytes : 0,
       .on_end = [this](const GrpcConnection& ended) { logins_->OnConnectionEnd(ended); },
       .on_call_waits = [this](const GrpcConnection& busy,
                               bool overdue) { logins_->OnCallWaits(busy, overdue); },
       .meter = meter},
      builder);
}

absl::Status GrpcServerImpl::Listen(const GrpcServerOptions& options) {
  parts_.external = options.external;
  parts_.forwarder = options.forwarder;
  grpc::ServerBuilder builder;
  VARVE_RETURN_IF_ERROR(OpenPort(options, builder));
  Register(builder, *api_);
  if (options.queues != nullptr) Register(builder, NewQueueApi(parts_, *options.queues));
  Register(builder, standard_);
  if (options.mirrors != nullptr) Register(builder, NewMirrorApi(parts_, *options.mirrors));
  if (options.security != nullptr) Register(builder, NewSecurityApi(parts_, *options.security));
  if (options.diagnostics)
    Register(builder, std::make_unique<DiagnosticsApi>(parts_, *options.diagnostics));
  builder.RegisterCallbackGenericService(&unregistered_);
  // The library checks the size of a message only when it holds all of it, decompressed. So
  // DecodeRequest decompresses, and the quota cancels calls when received bytes pile up.
  builder.AddChannelArgument(GRPC_ARG_ENABLE_PER_MESSAGE_DECOMPRESSION, 0);
  const MemoryPlan& memory = parts_.gate.memory().plan;
  builder.SetResourceQuota(grpc::ResourceQuota().Resize(memory.grpc_transport));
  builder.SetMaxReceiveMessageSize(static_cast<int>(limits::kMaxGrpcRequestBytes));
  builder.SetMaxSendMessageSize(static_cast<int>(limits::kMaxGrpcReplyBytes));
  builder.AddChannelArgument(GRPC_ARG_MAX_METADATA_SIZE,
                             static_cast<int>(limits::kMaxMetadataBytes));
  builder.AddChannelArgument(
      GRPC_ARG_MAX_CONCURRENT_STREAMS,
      static_cast<int>(std::min<size_t>(1000, memory.streams / 4 / kGrpcCallBytes)));
  builder.AddChannelArgument(GRPC_ARG_ENABLE_CHANNELZ, 0);  // nobody reads its counts
  builder.AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, 20'000);
  // Clients may ping (the library's default punishes that).
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, 10'000);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  // A vanished client is noticed within the 45 s of a group member's default session timeout.
  // TCP resends a lost ping after growing pauses, so a network outage of 15 s can end a connection.
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, 20'000);
  // StalledConnections decides when an answer is overdue, so gRPC must not give up earlier.
  builder.AddChannelArgument(
      GRPC_ARG_KEEPALIVE_TIMEOUT_MS,
      static_cast<int>(StalledConnections::kLongestIdleSilence / kMillisecond));
  // Current gRPC applies these instead, even while requests arrive, so they get the time of the
  // longest lease.
  for (const char* timeout : {"grpc.http2.ping_timeout_ms", "grpc.http2.settings_timeout"})
    builder.AddChannelArgument(timeout, 12 * 3'600'000);
  if (options.faults != nullptr) {
    std::vector<std::unique_ptr<grpc::experimental::ServerInterceptorFactoryInterface>> creators;
    creators.push_back(InterceptAnswers(*options.faults, parts_.clock, parts_.timers));
    builder.experimental().SetInterceptorCreators(std::move(creators));
  }
  server_ = builder.BuildAndStart();
  if (!server_) return MakeError(Reason::INTERNAL, "gRPC cannot serve ", options.address);
  SetServing(false);
  port_.Start();
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::unique_ptr<GrpcServer>> GrpcServer::Start(
    GrpcServerOptions options, BrokerService& service, GroupService& groups,
    TransactionService& transactions, Gate& gate, WorkPool& workers, const Clock& clock,
    Executor& timers) {
  auto server =
      std::make_unique<GrpcServerImpl>(service, groups, transactions, gate, workers, clock, timers);
  VARVE_RETURN_IF_ERROR(server->Listen(options));
  return std::unique_ptr<GrpcServer>(std::move(server));
}

}  // namespace varve::server
