#include "server/listeners/forward/broker_calls.h"

#include <algorithm>
#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/key_replies.h"
#include "server/api/rpc_table.h"
#include "server/broker/broker.h"
#include "server/cluster/catalogue.h"
#include "server/listeners/forward/forwarded_call.h"
#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/local_calls.h"

namespace varve::server {
namespace {

absl::Status NotAttached() {
  return MakeError(Reason::STARTING, "this broker is starting or stopping");
}

// The cluster as a running broker sees it.
class AttachedCluster final : public ForwardingCluster {
 public:
  AttachedCluster(Broker& broker, LocalCalls& calls, Executor& timers)
      : broker_(broker), calls_(calls), timers_(timers) {}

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
  [[nodiscard]] std::vector<uint32_t> PartitionCounts(std::string_view name) const override {
    const TopicRef topic = broker_.catalogue().Find(name);
    if (!topic) return {};
    return PossiblePartitionCounts(topic->PartitionCounts(), topic->mirror != nullptr);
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
      return CallPeer(/*from_console=*/false, node, method, caller, std::move(request),
                      std::move(done));
    // The memory that forwarding holds must not count twice against the connection's share.
    RequestContext context = caller;
    context.client = ShareOf("", std::hash<ClientRef>()(caller.client));
    calls_.Call(method, std::move(context), Reach::kThisBroker, request, std::move(done));
  }

  void CallPeer(bool from_console, NodeId node, std::string_view method,
                const RequestContext& caller, std::string request, Answered done) {
    const std::optional<BrokerInfo> known = broker_.cluster_view().FindBroker(node);
    if (!known || known->peer_address.empty() || broker_.peer_client() == nullptr)
      return done(MakeError(from_console ? Reason::UNAVAILABLE : Reason::LEADER_UNKNOWN,
                            "this broker knows no address of node ", node));
    const Nanos timeout = caller.deadline - RealClock().Now();
    ClientCall call{node,
                    std::string(method),
                    std::move(request),
                    caller,
                    std::hash<ClientRef>()(caller.client),
                    timeout,
                    from_console};
    call.caller.identity.held_to_acls =
        broker_.gate().security()->RestrictsAnonymous(caller.identity);
    broker_.peer_client()->Call(known->peer_address, std::move(call), timeout,
                                [done = std::move(done)](absl::StatusOr<ClientCallReply> answer) {
                                  if (!answer.ok()) return done(answer.status());
                                  done(std::move(answer->reply));
                                });
  }
  // The share of a client whose connection ends at the broker `peer`.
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
};

class BrokerCallsImpl final : public BrokerCalls {
 public:
  void AddMethod(std::string_view name, Method method) override {
    methods_.emplace(name, std::move(method));
  }
  void Attach(Broker& broker, LocalCalls& calls, Executor& timers) override {
    attached_.store(&cluster_.emplace(broker, calls, timers));
    if (broker.peers() == nullptr) return;
    broker.peers()->SetClientCallHandler([this](ClientCall call, Reply<ClientCallReply> reply) {
      const absl::Status begun = ServePeer(std::move(call), reply);
      if (!begun.ok()) reply(begun);
    });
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
  void ForwardTo(NodeId node, Rpc rpc, const RequestContext& caller,
                 const google::protobuf::Message& request, Done done) override {
    AttachedCluster* cluster = attached_.load();
    if (cluster == nullptr) return done(NotAttached());
    ForwardedCall::Begin(cluster->parts(), rpc, caller, PlanCallAt(node, rpc, request, *cluster),
                         std::move(done));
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
    cluster->CallPeer(/*from_console=*/true, node, method, caller, request, std::move(done));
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
  // Takes `reply` only if it returns OK.
  absl::Status ServePeer(ClientCall call, Reply<ClientCallReply>& reply);

  std::map<std::string, Method, std::less<>> methods_;
  std::optional<AttachedCluster> cluster_;
  std::atomic<AttachedCluster*> attached_{nullptr};
  // The peer port and relays outlive the LocalCalls, so their calls begin under this lock.
  std::shared_mutex mutex_;
  bool stopped_ = false;
};

absl::Status BrokerCallsImpl::ServePeer(ClientCall call, Reply<ClientCallReply>& reply) {
  const std::shared_lock lock(mutex_);
  if (stopped_) return MakeError(Reason::STARTING, "the peer broker is starting or stopping");
  AttachedCluster& cluster = *attached_.load();
  if (cluster.Self() != call.node)
    return MakeError(Reason::PEER_REFUSED, "the address of node ", call.node,
                     " now belongs to node ", cluster.Self());
  RequestContext& caller = call.caller;
  if (caller.cancellation->cancelled()) return MakeError(Reason::CANCELLED, "the caller went away");
  caller.client = cluster.ShareOf(call.sender, call.connection);
  // The broker that took the call has limited its deadline.
  caller.deadline = RealClock().Now() + std::clamp<Nanos>(call.timeout, 0, kLongestQuotaWait);
  Gate& gate = cluster.broker().gate();
  VARVE_ASSIGN_OR_RETURN(MemoryPermit memory,
                         gate.Reserve(caller.client, MemoryUse::kStreams, kForwardedCallBytes));
  const auto open = std::make_shared<std::pair<Reply<ClientCallReply>, MemoryPermit>>(
      std::move(reply), std::move(memory));
  const auto answered = [&gate, client = caller.client, open](absl::StatusOr<std::string> answer) {
    auto [done, state_memory] = std::move(*open);
    if (!answer.ok()) return done(answer.status());
    const auto held = std::make_shared<std::pair<MemoryPermit, MemoryPermit>>(
        std::move(state_memory), gate.Charge(client, MemoryUse::kReplies, answer->size()));
    done(ClientCallReply{*std::move(answer), held});
  };
  CallHere(cluster, call.method, std::move(caller), call.request, answered);
  return absl::OkStatus();
}

}  // namespace

std::unique_ptr<BrokerCalls> BrokerCalls::Create() { return std::make_unique<BrokerCallsImpl>(); }

}  // namespace varve::server
