#include "server/listeners/peer/peer_door.h"

#include <grpcpp/generic/async_generic_service.h>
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
#include "server/listeners/peer/packet_stream.h"
#include "server/listeners/peer/peer_codec.h"
#include "server/listeners/peer/peer_handshake.h"
#include "server/listeners/peer/queue_inbox.h"
#include "server/net/streams/link_opening.h"
#include "varve/internal/v1/peer.pb.h"

namespace varve::server {
namespace {

namespace pb = varve::internal::v1;

// Forwarded calls share a connection and may wait for long, so none must queue behind the others.
// The memory for streams bounds their number.
constexpr int kMaxStreamsPerConnection = 16'384;
// Calls under way at once.
constexpr int kMaxCalls = 64;
// A sender may have so much under way before this side has read it.
constexpr int kStreamWindowBytes = 4 << 20;
// Above the largest request, a forwarded creation of a topic with the replicas of each partition.
constexpr DecodeLimits kPeerRequestLimits{.bytes = limits::kMiB,
                                          .fields = 400'000,
                                          .objects = 4 * size_t{limits::kMaxRequestItems},
                                          .allow_compression = false};

// A call that is answered once: by the service, or by its caller's going away. Deletes itself.
class PeerCall final : public grpc::ServerUnaryReactor {
 public:
  // Shared with the answer, which may come when the call is long gone.
  struct State {
    std::mutex mutex;
    PeerCall* call = nullptr;  // null once answered
  };
  explicit PeerCall(std::atomic<int>& calls) : calls_(calls), state_(std::make_shared<State>()) {
    state_->call = this;
  }
  [[nodiscard]] const std::shared_ptr<State>& state() const { return state_; }

  // `fill` writes the reply; only if nobody answered before.
  template <class Fill>
  static void Answer(State& state, const absl::Status& status, Fill fill) {
    std::lock_guard lock(state.mutex);
    PeerCall* call = std::exchange(state.call, nullptr);
    if (call == nullptr) return;
    if (status.ok()) fill();
    call->Finish(ToPeerGrpcStatus(status));
  }
  void OnCancel() override {
    Answer(*state_, MakeError(Reason::CANCELLED, "the caller went away"), [] {});
  }
  void OnDone() override {
    calls_.fetch_sub(1);
    delete this;
  }

 private:
  std::atomic<int>& calls_;
  const std::shared_ptr<State> state_;
};

class PeerCalls final : public RawService {
 public:
  PeerCalls() {
    Add<pb::HelloRequest, pb::HelloReply>("Hello", &PeerService::Hello);
    Add<pb::JoinRequest, pb::JoinReply>("Join", &PeerService::Join);
    Add<pb::ReportRequest, pb::ReportReply>("Report", &PeerService::Report);
    Add<pb::TransferRequest, pb::TransferReply>("Transfer", &PeerService::Transfer);
    Add<pb::ProducerIdsRequest, pb::ProducerIdsReply>("TakeProducerIds",
                                                      &PeerService::TakeProducerIds);
    Add<pb::LookUpRequest, pb::LookUpReply>("LookUp", &PeerService::LookUp);
    Add<pb::EnlistRequest, pb::EnlistReply>("Enlist", &PeerService::Enlist);
    Add<pb::MarkRequest, pb::MarkReply>("Mark", &PeerService::Mark);
    Add<pb::CheckLossRequest, pb::CheckLossReply>("CheckLoss", &PeerService::CheckLoss);
    Add<pb::ForwardRequest, pb::ForwardReply>("Forward", &PeerService::Forward);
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
  template <class ProtoRequest, class ProtoReply, class Request, class Answer>
  void Add(std::string_view name, void (PeerService::*method)(Request, Reply<Answer>)) {
    AddUnary(StrCat("varve.internal.v1.PeerService/", name),
             [this, method](auto* context, const grpc::ByteBuffer* request, auto* reply) {
               return this->Call<ProtoRequest, ProtoReply>(*context, *request, reply, method);
             });
  }
  template <class ProtoRequest, class ProtoReply, class Request, class Answer>
  grpc::ServerUnaryReactor* Call(const grpc::CallbackServerContext& context,
                                 const grpc::ByteBuffer& bytes, grpc::ByteBuffer* reply,
                                 void (PeerService::*method)(Request, Reply<Answer>)) {
    const bool admitted = calls_.fetch_add(1) < kMaxCalls;
    auto* call = new PeerCall(calls_);
    const std::shared_ptr<PeerCall::State> state = call->state();
    const auto refuse = [&](const absl::Status& status) {
      PeerCall::Answer(*state, status, [] {});
      return call;
    };
    if (!admitted)
      return refuse(MakeError(Reason::OVERLOADED, "more than ", kMaxCalls, " calls at once"));
    ProtoRequest request;
    if (const absl::Status parsed = DecodeRequest(bytes, kPeerRequestLimits, &request);
        !parsed.ok())
      return refuse(parsed);
    auto decoded = FromProto(request);
    if (!decoded.ok()) return refuse(decoded.status());
    std::shared_lock lock(mutex_);
    if (service_ == nullptr)
      return refuse(MakeError(Reason::STARTING, "the peer broker is starting"));
    if (absl::Status foreign = CheckCallerCluster(context.client_metadata(), cluster_);
        !foreign.ok())
      return refuse(foreign);
    (service_->*method)(*std::move(decoded), [state, reply](absl::StatusOr<Answer> answer) {
      PeerCall::Answer(*state, answer.status(), [&] {
        ProtoReply out;
        ToProto(*answer, &out);
        *reply = EncodeReply(out);
      });
    });
    return call;
  }

  std::shared_mutex mutex_;  // shared while a call is made
  PeerService* service_ = nullptr;
  ClusterId cluster_;  // empty until the data directory is open
  std::atomic<int> calls_ = 0;
};

// The methods kPacketsMethod and kQueueStreamMethod; gRPC answers UNIMPLEMENTED for any other.
class PeerStreams final : public grpc::CallbackGenericService {
 public:
  void SetInbound(std::shared_ptr<InboundStreams> inbound) {
    std::lock_guard lock(mutex_);
    inbound_.swap(inbound);
  }
  void SetQueueInbox(std::shared_ptr<QueueInbox> inbox) { queue_inbox_ = std::move(inbox); }
  grpc::ServerGenericBidiReactor* CreateReactor(
      grpc::GenericCallbackServerContext* context) override {
    if (context->method() == kQueueStreamMethod) return QueueInbox::Open(queue_inbox_, context);
    if (context->method() != kPacketsMethod) return CallbackGenericService::CreateReactor(context);
    std::shared_ptr<InboundStreams> inbound;
    {
      std::lock_guard lock(mutex_);
      inbound = inbound_;
    }
    return PacketStream::Open(std::move(inbound), context);
  }

 private:
  std::mutex mutex_;
  std::shared_ptr<InboundStreams> inbound_;
  std::shared_ptr<QueueInbox> queue_inbox_;  // set before the server starts
};

class PeerDoorImpl final : public PeerDoor {
 public:
  // A bulk thread reads and verifies for two shards.
  explicit PeerDoorImpl(const PeerDoorOptions& options)
      : threads_(std::make_shared<LinkThreads>(options.relay_threads / 2)),
        direct_(*threads_, options.tls, options.keepalive) {}
  ~PeerDoorImpl() override { PeerDoorImpl::Shutdown(); }
  absl::Status Listen(const PeerDoorOptions& options);
  [[nodiscard]] int port() const override { return port_.number(); }
  [[nodiscard]] std::shared_ptr<LinkThreads> threads() const override { return threads_; }
  void SetService(PeerService* service) override {
    calls_.SetService(service);
    direct_.SetService(service);
  }
  void SetInbound(std::shared_ptr<InboundStreams> inbound) override {
    direct_.SetInbound(inbound);
    if (inbound != nullptr) calls_.SetCluster(inbound->cluster());
    streams_.SetInbound(std::move(inbound));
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
  PeerStreams streams_;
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
  if (options.direct) port.divert = [this](int socket) { return direct_.Take(socket); };
  return port_.Open(std::move(port), builder);
}

absl::Status PeerDoorImpl::Listen(const PeerDoorOptions& options) {
  grpc::ServerBuilder builder;
  direct_.SetQueueInbox(options.queue_inbox);
  VARVE_RETURN_IF_ERROR(OpenPort(options, builder));
  builder.RegisterService(&calls_);
  if (options.console != nullptr) builder.RegisterService(options.console);
  streams_.SetQueueInbox(options.queue_inbox);
  builder.RegisterCallbackGenericService(&streams_);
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
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS,
                             static_cast<int>(options.keepalive.time / kMillisecond));
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS,
                             static_cast<int>(options.keepalive.timeout / kMillisecond));
  // The receiving side sends nothing else.
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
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
