#include "server/listeners/peer/peer_door.h"

#include <grpcpp/grpcpp.h>

#include <atomic>
#include <chrono>
#include <mutex>
#include <shared_mutex>
#include <string_view>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/listeners/grpc/grpc_port.h"
#include "server/listeners/grpc/raw_service.h"
#include "server/listeners/grpc/request_decoder.h"
#include "server/listeners/peer/direct_listener.h"
#include "server/listeners/peer/peer_handshake.h"
#include "server/listeners/peer/peer_methods.h"
#include "server/listeners/peer/peer_secrets.h"
#include "server/listeners/peer/queue_inbox.h"
#include "server/net/streams/link_opening.h"

namespace varve::server {
namespace {

// Forwarded calls share a connection and may wait for long, so none must queue behind the others.
// The memory for streams bounds their number.
constexpr int kMaxStreamsPerConnection = 16'384;
// Calls in flight, without those of clients.
constexpr int kMaxCalls = 64;
// A sender may have so much under way before this side has read it.
constexpr int kStreamWindowBytes = 4 << 20;
// Above the request with the most fields, a forwarded creation of a topic with the replicas of each
// partition. Only a forwarded batch of dead letters may have more bytes.
constexpr DecodeLimits kPeerRequestLimits{.bytes = limits::kMiB,
                                          .fields = 400'000,
                                          .objects = 4 * size_t{limits::kMaxRequestItems},
                                          .allow_compression = false};
constexpr DecodeLimits kClientCallLimits{.bytes = limits::kMaxPeerMessageBytes,
                                         .fields = 100,
                                         .objects = 100,
                                         .allow_compression = false};

// A call that is answered once: by the service, or by its caller's going away. Deletes itself.
class PeerCall final : public grpc::ServerUnaryReactor {
 public:
  // Shared with the answer, which may come when the call is long gone.
  struct State {
    std::mutex mutex;
    PeerCall* call = nullptr;  // null once answered
    std::shared_ptr<Cancellation> cancellation = std::make_shared<Cancellation>();
  };
  explicit PeerCall(std::atomic<int>& calls) : calls_(calls), state_(std::make_shared<State>()) {
    state_->call = this;
  }
  [[nodiscard]] const std::shared_ptr<State>& state() const { return state_; }

  void HoldUntilSent(std::shared_ptr<void> memory) { memory_ = std::move(memory); }

  // `fill` writes the reply; only if nobody answered before.
  template <class Fill>
  static void Answer(State& state, const absl::Status& status, Fill fill) {
    std::lock_guard lock(state.mutex);
    PeerCall* call = std::exchange(state.call, nullptr);
    if (call == nullptr) return;
    if (status.ok()) fill(*call);
    call->Finish(ToPeerGrpcStatus(status));
  }
  void OnCancel() override {
    state_->cancellation->Cancel();
    Answer(*state_, MakeError(Reason::CANCELLED, "the caller went away"), [](PeerCall&) {});
  }
  void OnDone() override {
    calls_.fetch_sub(1);
    delete this;
  }

 private:
  std::atomic<int>& calls_;
  const std::shared_ptr<State> state_;
  std::shared_ptr<void> memory_;
};

class PeerCalls final : public RawService {
 public:
  PeerCalls(const GrpcPort& port, const PeerSecrets* secrets) : port_(port), secrets_(secrets) {
    AddAll(static_cast<PeerRequest*>(nullptr));
    Add<ClientCall>(kConsoleMethodName);
  }
  void SetService(PeerService* service) {
    std::unique_lock lock(mutex_);
    service_ = service;
  }
  void SetCluster(ClusterId cluster) {
    std::unique_lock lock(mutex_);
    cluster_ = cluster;
  }

 private:
  template <class... Requests>
  void AddAll(std::variant<Requests...>* /*type*/) {
    (Add<Requests>(kPeerMethodNames[PeerMethodOf<Requests>()]), ...);
  }
  template <class Request>
  void Add(std::string_view name) {
    AddUnary(name, [this](auto* context, const grpc::ByteBuffer* request, auto* reply) {
      // The buffer belongs to this call, and gRPC would keep its bytes until the call is done.
      return this->Call<Request>(*context, *const_cast<grpc::ByteBuffer*>(request), reply);
    });
  }
  template <class Request>
  grpc::ServerUnaryReactor* Call(const grpc::CallbackServerContext& context,
                                 grpc::ByteBuffer& bytes, grpc::ByteBuffer* reply) {
    constexpr bool kOfClient = std::is_same_v<Request, ClientCall>;
    std::atomic<int>& count = kOfClient ? client_calls_ : calls_;
    const bool admitted = count.fetch_add(1) < kMaxCalls || kOfClient;
    auto* call = new PeerCall(count);
    const std::shared_ptr<PeerCall::State> state = call->state();
    const auto refuse = [&](const absl::Status& status) {
      PeerCall::Answer(*state, status, [](PeerCall&) {});
      return call;
    };
    if (!IsFromBroker(context)) return refuse(PassDemand());
    if (!admitted)
      return refuse(MakeError(Reason::OVERLOADED, "more than ", kMaxCalls, " calls at once"));
    absl::StatusOr<Request> request = Decode<Request>(context, bytes, *state);
    if (!request.ok()) return refuse(request.status());
    std::shared_lock lock(mutex_);
    if (service_ == nullptr)
      return refuse(MakeError(Reason::STARTING, "the peer broker is starting"));
    if (absl::Status foreign = CheckCallerCluster(context.client_metadata(), cluster_);
        !foreign.ok())
      return refuse(foreign);
    const auto answered = [state, reply](absl::StatusOr<PeerAnswer> got) {
      PeerCall::Answer(*state, got.status(), [&]([[maybe_unused]] PeerCall& open) {
        auto& answer = std::get<PeerAnswerTo<Request>>(*got);
        if constexpr (std::is_same_v<Request, ClientCall>) open.HoldUntilSent(answer.memory);
        AnswerProtoOf<Request> out;
        ToProto(std::move(answer), &out);
        *reply = EncodeReply(out);
      });
    };
    DispatchPeerCall(*service_, PeerRequest(std::in_place_type<Request>, *std::move(request)),
                     answered);
    return call;
  }
  // A connection with TLS has shown a broker's certificate.
  bool IsFromBroker(const grpc::CallbackServerContext& context) const {
    if (secrets_ == nullptr || !secrets_->required()) return true;
    const std::string_view pass = ReadCallPass(context.client_metadata());
    if (!pass.empty()) return secrets_->HasPass(pass);
    const std::shared_ptr<GrpcConnection> connection = port_.Find(context.peer());
    return connection != nullptr && connection->client().tls;
  }
  template <class Request>
  static absl::StatusOr<Request> Decode(const grpc::CallbackServerContext& context,
                                        grpc::ByteBuffer& bytes, const PeerCall::State& state) {
    constexpr bool kOfClient = std::is_same_v<Request, ClientCall>;
    RequestProtoOf<Request> proto;
    DecodeLimits most = kOfClient ? kClientCallLimits : kPeerRequestLimits;
    if (std::is_same_v<Request, ForwardRequest>) most.bytes = limits::kMaxPeerMessageBytes;
    VARVE_RETURN_IF_ERROR(DecodeRequest(bytes, most, &proto));
    bytes.Clear();
    VARVE_ASSIGN_OR_RETURN(Request request, FromProto(std::move(proto)));
    if constexpr (kOfClient) {
      request.timeout =
          std::chrono::nanoseconds(context.deadline() - std::chrono::system_clock::now()).count();
      request.sender = context.peer();
      request.caller.cancellation = state.cancellation;
    }
    return request;
  }

  const GrpcPort& port_;
  const PeerSecrets* const secrets_;
  std::shared_mutex mutex_;  // shared while a call is made
  PeerService* service_ = nullptr;
  ClusterId cluster_;  // empty until the data directory is open
  std::atomic<int> calls_ = 0;
  std::atomic<int> client_calls_ = 0;  // The memory for streams limits them.
};

class PeerDoorImpl final : public PeerDoor {
 public:
  // A bulk thread reads and verifies for two shards.
  explicit PeerDoorImpl(const PeerDoorOptions& options)
      : threads_(std::make_shared<LinkThreads>(options.relay_threads / 2)),
        direct_(*threads_, options.tls, options.secrets, options.keepalive),
        calls_(port_, options.secrets) {}
  ~PeerDoorImpl() override { PeerDoorImpl::Shutdown(); }
  absl::Status Listen(const PeerDoorOptions& options);
  [[nodiscard]] int port() const override { return port_.number(); }
  [[nodiscard]] std::shared_ptr<LinkThreads> threads() const override { return threads_; }
  void SetService(PeerService* service) override {
    calls_.SetService(service);
    direct_.SetService(service);
  }
  void SetInbound(std::shared_ptr<InboundStreams> inbound) override {
    if (inbound != nullptr) calls_.SetCluster(inbound->cluster());
    direct_.SetInbound(std::move(inbound));
  }
  void Shutdown() override {
    std::lock_guard lock(mutex_);
    if (!server_ || std::exchange(down_, true)) return;
    port_.Stop();
    direct_.Shutdown();
    server_->Shutdown(std::chrono::system_clock::now());
    server_->Wait();
    port_.Close({});
  }

 private:
  absl::Status OpenPort(const PeerDoorOptions& options, grpc::ServerBuilder& builder);

  const std::shared_ptr<LinkThreads> threads_;
  DirectListener direct_;
  PeerCalls calls_;
  std::mutex mutex_;  // held through Shutdown: whoever comes second waits for it
  std::unique_ptr<grpc::Server> server_;
  GrpcPort port_;
  bool down_ = false;
};

absl::Status PeerDoorImpl::OpenPort(const PeerDoorOptions& options, grpc::ServerBuilder& builder) {
  const std::chrono::milliseconds timeout(options.keepalive.timeout / kMillisecond);
  GrpcPortOptions port{.acceptor = {.name = "peer",
                                    .address = options.address,
                                    .budget = options.budget,
                                    .is_opening = IsWholeLinkOpening,
                                    .unacknowledged_timeout = timeout},
                       .tls = options.tls,
                       .kind = TlsPort::kPeer,
                       .relay_threads = options.relay_threads};
  port.divert = [this](int socket) { return direct_.Take(socket); };
  return port_.Open(std::move(port), builder);
}

absl::Status PeerDoorImpl::Listen(const PeerDoorOptions& options) {
  grpc::ServerBuilder builder;
  direct_.SetQueueInbox(options.queue_inbox);
  VARVE_RETURN_IF_ERROR(OpenPort(options, builder));
  builder.RegisterService(&calls_);
  builder.SetMaxReceiveMessageSize(static_cast<int>(limits::kMaxPeerMessageBytes));
  // A compressed message may be a thousand times what its length says.
  builder.SetCompressionAlgorithmSupportStatus(GRPC_COMPRESS_DEFLATE, false);
  builder.SetCompressionAlgorithmSupportStatus(GRPC_COMPRESS_GZIP, false);
  builder.AddChannelArgument(GRPC_ARG_ENABLE_PER_MESSAGE_DECOMPRESSION, 0);
  // The library checks the size of a message only when it holds all of it.
  builder.SetResourceQuota(grpc::ResourceQuota().Resize(limits::kTransportMemoryBytes));
  builder.AddChannelArgument(GRPC_ARG_MAX_METADATA_SIZE,
                             static_cast<int>(limits::kMaxMetadataBytes));
  builder.AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS, kMaxStreamsPerConnection);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, kStreamWindowBytes);
  builder.AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, 10'000);
  builder.AddChannelArgument(GRPC_ARG_MAX_CONNECTION_IDLE_MS, 60'000);
  builder.AddChannelArgument(GRPC_ARG_ENABLE_CHANNELZ, 0);  // nobody reads its counts
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS,
                             static_cast<int>(options.keepalive.time / 2 / kMillisecond));
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  for (const auto& [name, value] : options.keepalive.ForGrpc().Arguments())
    builder.AddChannelArgument(name, value);
  server_ = builder.BuildAndStart();
  if (!server_) return MakeError(Reason::INTERNAL, "gRPC cannot serve ", options.address);
  port_.Start();
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::unique_ptr<PeerDoor>> PeerDoor::Start(PeerDoorOptions options) {
  auto door = std::make_unique<PeerDoorImpl>(options);
  VARVE_RETURN_IF_ERROR(door->Listen(options));
  return std::unique_ptr<PeerDoor>(std::move(door));
}

}  // namespace varve::server
