#include "server/listeners/forward/broker_calls.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <map>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/text.h"
#include "server/broker.h"
#include "server/listeners/forward/forwarded_call.h"
#include "server/listeners/forward/peer_call_client.h"
#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/local_calls.h"
#include "server/listeners/grpc/raw_service.h"
#include "server/listeners/grpc/request_decoder.h"
#include "server/listeners/peer/peer_codec.h"
#include "server/listeners/peer/peer_handshake.h"
#include "varve/internal/v1/console.pb.h"

namespace varve::server {
namespace {

absl::Status NotAttached() {
  return MakeError(Reason::STARTING, "this broker is starting or stopping");
}

// A call of another broker. It holds its memory until the reply is sent, and deletes itself.
class IncomingPeerCall final : public grpc::ServerUnaryReactor {
 public:
  explicit IncomingPeerCall(grpc::ByteBuffer* reply) : reply_(reply) {}

  void Refuse(const absl::Status& status) { Finish(ToPeerGrpcStatus(status)); }
  // `gate` must live until the call is answered.
  absl::Status Admit(Gate& gate, RequestContext* caller) {
    gate_ = &gate;
    client_ = caller->client;
    caller->cancellation = cancellation_;
    VARVE_ASSIGN_OR_RETURN(state_memory_,
                           gate.Reserve(client_, MemoryUse::kStreams, kForwardedCallBytes));
    return absl::OkStatus();
  }
  void Answer(absl::StatusOr<std::string> answer) {
    if (!answer.ok()) return Refuse(answer.status());
    reply_memory_ = gate_->Charge(client_, MemoryUse::kReplies, answer->size());
    varve::internal::v1::ConsoleReply wrapped;
    wrapped.set_reply(*std::move(answer));
    *reply_ = EncodeReply(wrapped);
    Finish(grpc::Status::OK);
  }
  void OnCancel() override { cancellation_->Cancel(); }
  void OnDone() override { delete this; }

 private:
  grpc::ByteBuffer* const reply_;
  const std::shared_ptr<Cancellation> cancellation_ = std::make_shared<Cancellation>();
  Gate* gate_ = nullptr;
  ClientRef client_;
  MemoryPermit state_memory_;
  MemoryPermit reply_memory_;
};

// The cluster as a running broker sees it.
class AttachedCluster final : public ClusterAccess {
 public:
  AttachedCluster(Broker& broker, LocalCalls& calls, const CertificateStore* tls, Executor& timers)
      : broker_(broker), calls_(calls), timers_(timers), peers_(tls, timers) {}

  [[nodiscard]] NodeId Self() const override { return broker_.directory().identity().node; }
  [[nodiscard]] std::vector<NodeId> Brokers() const override {
    std::vector<NodeId> nodes;
    for (const BrokerInfo& known : broker_.cluster_view().brokers()) nodes.push_back(known.node);
    return nodes;
  }
  [[nodiscard]] bool IsLive(NodeId node) const override {
    return node == Self() || broker_.cluster_view().IsLive(node);
  }
  [[nodiscard]] uint32_t PartitionCount(std::string_view name) const override {
    const TopicRef topic = broker_.catalogue().Find(name);
    return topic ? static_cast<uint32_t>(topic->partitions.size()) : 0;
  }
  [[nodiscard]] absl::StatusOr<NodeId> LeaderOf(std::string_view name,
                                                uint32_t partition) const override {
    const TopicRef topic = broker_.catalogue().Find(name);
    if (!topic || partition >= topic->partitions.size()) return Self();
    if (const auto leader = LiveLeader(topic->partitions[partition].group)) return *leader;
    return MakeError(Reason::LEADER_UNKNOWN, "partition ", partition, " of topic ", QuoteText(name),
                     " has no leader that this broker can reach");
  }
  [[nodiscard]] absl::StatusOr<NodeId> Controller() const override {
    if (const auto leader = LiveLeader(kMetadataGroup)) return *leader;
    return MakeError(Reason::LEADER_UNKNOWN, "there is no controller that this broker can reach");
  }
  void Send(NodeId node, Rpc rpc, const RequestContext& caller, std::string request,
            Answered done) override {
    const std::string_view method = RowOf(rpc).method;
    if (node != Self())
      return CallPeer(PeerCallClient::Kind::kForwarded, node, method, caller, std::move(request),
                      std::move(done));
    // The memory that forwarding holds must not count twice against the connection's share.
    RequestContext context = caller;
    context.client = ShareOf("", std::hash<ClientRef>()(caller.client));
    calls_.Call(method, std::move(context), Reach::kThisBroker, request, std::move(done));
  }

  void CallPeer(PeerCallClient::Kind kind, NodeId node, std::string_view method,
                const RequestContext& caller, std::string request, Answered done) {
    const std::optional<BrokerInfo> known = broker_.cluster_view().FindBroker(node);
    if (!known || known->peer_address.empty())
      return done(MakeError(
          kind == PeerCallClient::Kind::kConsole ? Reason::UNAVAILABLE : Reason::LEADER_UNKNOWN,
          "this broker knows no address of node ", node));
    peers_.Call(kind, {broker_.directory().identity().cluster, node, known->peer_address}, method,
                caller, std::move(request), std::move(done));
  }
  // The share of a client whose connection ends at the broker with the address `peer`.
  ClientRef ShareOf(const std::string& peer, uint64_t client) {
    return shares_.Of(StrCat(peer, "/", client));
  }
  ForwardingParts parts() {
    return {*this, broker_.gate(), broker_.workers(), RealClock(), timers_};
  }
  Broker& broker() { return broker_; }
  LocalCalls& calls() { return calls_; }

 private:
  [[nodiscard]] std::optional<NodeId> LiveLeader(GroupId group) const {
    const auto leader = broker_.cluster_view().LeaderOf(group);
    return leader && IsLive(leader->node) ? std::optional(leader->node) : std::nullopt;
  }

  Broker& broker_;
  LocalCalls& calls_;
  Executor& timers_;
  ClientShares shares_;
  PeerCallClient peers_;
};

class BrokerCallsImpl final : public BrokerCalls {
 public:
  BrokerCallsImpl() {
    const auto serve = [this](grpc::CallbackServerContext* call, const grpc::ByteBuffer* request,
                              grpc::ByteBuffer* reply) -> grpc::ServerUnaryReactor* {
      auto* incoming = new IncomingPeerCall(reply);
      // The buffer belongs to this call, and gRPC would keep its bytes until the call is done.
      const absl::Status begun =
          ServePeer(*call, *const_cast<grpc::ByteBuffer*>(request), *incoming);
      if (!begun.ok()) incoming->Refuse(begun);
      return incoming;
    };
    peer_service_.AddUnary("varve.internal.v1.ConsoleService/Call", serve);
    peer_service_.AddUnary("varve.internal.v1.ConsoleService/Forward", serve);
  }

  RawService& peer_service() override { return peer_service_; }
  void AddMethod(std::string_view name, Method method) override {
    methods_.emplace(name, std::move(method));
  }
  void Attach(Broker& broker, LocalCalls& calls, const CertificateStore* tls,
              Executor& timers) override {
    attached_.store(&cluster_.emplace(broker, calls, tls, timers));
  }
  void Stop() override {
    {
      const std::lock_guard lock(mutex_);
      stopped_ = true;
    }
    if (AttachedCluster* cluster = attached_.load()) cluster->calls().Close();
  }
  [[nodiscard]] Broker* broker() const override {
    AttachedCluster* cluster = attached_.load();
    return cluster != nullptr ? &cluster->broker() : nullptr;
  }

  bool Forward(Rpc rpc, const RequestContext& caller, google::protobuf::Message& request,
               Done done) override {
    AttachedCluster* cluster = attached_.load();
    if (cluster == nullptr) return false;  // The gate then answers STARTING.
    std::unique_ptr<CallPlan> plan = PlanCall(rpc, request, *cluster, RealClock().Now());
    if (plan == nullptr) return false;
    ForwardedCall::Begin(cluster->parts(), rpc, caller, std::move(plan), std::move(done));
    return true;
  }
  [[nodiscard]] const Topology* topology() const override {
    AttachedCluster* cluster = attached_.load();
    return cluster != nullptr ? &cluster->broker().services().topology : nullptr;
  }
  BrokerMetrics& metrics() override { return attached_.load()->broker().metrics(); }
  void Send(NodeId node, Rpc rpc, const RequestContext& caller, std::string request,
            Answered done) override {
    AttachedCluster& cluster = *attached_.load();
    cluster.Send(node == NodeId() ? cluster.Self() : node, rpc, caller, std::move(request),
                 std::move(done));
  }
  void CallBroker(NodeId node, std::string_view method, const RequestContext& caller,
                  const std::string& request, Answered done) override {
    AttachedCluster* cluster = attached_.load();
    if (cluster == nullptr) return done(NotAttached());
    if (node == NodeId() || node == cluster->Self())
      return CallHere(*cluster, method, caller, request, std::move(done));
    cluster->CallPeer(PeerCallClient::Kind::kConsole, node, method, caller, request,
                      std::move(done));
  }
  void CallCluster(std::string_view method, const RequestContext& caller,
                   const std::string& request, Answered done) override {
    AttachedCluster* cluster = attached_.load();
    if (cluster == nullptr) return done(NotAttached());
    cluster->calls().Call(method, caller, Reach::kCluster, request, std::move(done));
  }

 private:
  void CallHere(AttachedCluster& cluster, std::string_view method, RequestContext caller,
                const std::string& request, Answered done) {
    if (const auto added = methods_.find(method); added != methods_.end())
      return done(added->second(cluster.broker(), caller));
    caller.forward = true;
    cluster.calls().Call(method, std::move(caller), Reach::kThisBroker, request, std::move(done));
  }
  absl::Status ServePeer(grpc::CallbackServerContext& call, grpc::ByteBuffer& bytes,
                         IncomingPeerCall& incoming);

  RawService peer_service_;
  std::map<std::string, Method, std::less<>> methods_;
  std::optional<AttachedCluster> cluster_;
  std::atomic<AttachedCluster*> attached_{nullptr};
  // The peer port outlives the broker, so its calls begin under this lock.
  std::shared_mutex mutex_;
  bool stopped_ = false;
};

absl::Status BrokerCallsImpl::ServePeer(grpc::CallbackServerContext& call, grpc::ByteBuffer& bytes,
                                        IncomingPeerCall& incoming) {
  varve::internal::v1::ConsoleRequest request;
  VARVE_RETURN_IF_ERROR(DecodeRequest(bytes,
                                      {.bytes = limits::kMaxPeerMessageBytes,
                                       .fields = 100,
                                       .objects = 100,
                                       .allow_compression = false},
                                      &request));
  bytes.Clear();
  const std::shared_lock lock(mutex_);
  AttachedCluster* cluster = attached_.load();
  if (cluster == nullptr || stopped_)
    return MakeError(Reason::STARTING, "the peer broker is starting or stopping");
  const storage::DirectoryIdentity& identity = cluster->broker().directory().identity();
  VARVE_RETURN_IF_ERROR(CheckCallerCluster(call.client_metadata(), identity.cluster));
  if (identity.node != NodeId(request.node()))
    return MakeError(Reason::PEER_REFUSED, "the address of node ", request.node(),
                     " now belongs to node ", identity.node);
  RequestContext caller = CallerOfPeerCall(request);
  caller.client = cluster->ShareOf(call.peer(), request.client());
  const std::chrono::nanoseconds left = call.deadline() - std::chrono::system_clock::now();
  // The broker that took the call has limited its deadline.
  caller.deadline = RealClock().Now() + std::min<Nanos>(left.count(), kLongestQuotaWait);
  VARVE_RETURN_IF_ERROR(incoming.Admit(cluster->broker().gate(), &caller));
  CallHere(*cluster, request.method(), std::move(caller), request.request(),
           [&incoming](absl::StatusOr<std::string> answer) { incoming.Answer(std::move(answer)); });
  return absl::OkStatus();
}

}  // namespace

std::unique_ptr<BrokerCalls> BrokerCalls::Create() { return std::make_unique<BrokerCallsImpl>(); }

}  // namespace varve::server
