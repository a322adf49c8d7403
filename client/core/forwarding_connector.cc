#include "client/core/forwarding_connector.h"

#include <utility>

#include "client/core/client_core.h"
#include "client/core/status_mapping.h"
#include "client/core/unary_streams.h"
#include "client/core/watched_listener.h"
#include "client_wire/cluster.pb.h"

namespace varve::client {
namespace {

constexpr Nanos kEntryTimeout = 3 * kSecond;
constexpr const char* kListBrokersMethod = "/varve.v1.ClusterService/GetCluster";

// A password may go to a tunnel on this machine in plaintext, but not to the advertised addresses.
bool IsOutOfReach(const RpcStatus& status) {
  return status.unsent || HasReason(status.cause, Reason::TLS_REQUIRED);
}

}  // namespace

ForwardingConnector::ForwardingConnector(ClientCore& core, std::string entry,
                                         std::unique_ptr<RpcConnector> transport)
    : core_(core), entry_(std::move(entry)), transport_(std::move(transport)) {}

void ForwardingConnector::Call(const RpcTarget& target, const std::string& method,
                               const google::protobuf::MessageLite& request,
                               std::shared_ptr<google::protobuf::MessageLite> reply, Nanos timeout,
                               std::function<void(RpcStatus)> done) {
  if (const std::optional<uint32_t> node = ForwardedNode(target.address))
    return transport_->Call({entry_, *node}, method, request, std::move(reply), timeout,
                            std::move(done));
  if (!MayForward(target.address))
    return transport_->Call(target, method, request, std::move(reply), timeout, std::move(done));
  const std::shared_ptr<google::protobuf::MessageLite> copy(request.New());
  copy->CheckTypeAndMergeFrom(request);
  const auto decided = [=, this](RpcStatus status, bool forwards) {
    if (!forwards) return done(std::move(status));
    Call(target, method, *copy, reply, timeout, done);
  };
  transport_->Call(target, method, request, reply, timeout, AfterDirect(target.address, decided));
}

std::shared_ptr<RpcStream> ForwardingConnector::OpenStream(
    const std::string& address, const std::string& method,
    std::shared_ptr<RpcStreamListener> listener) {
  if (ForwardedNode(address)) {
    if (auto stream = OpenUnaryStream(core_, address, method, listener)) return stream;
    // Every broker serves the other streams.
    return transport_->OpenStream(entry_, method, std::move(listener));
  }
  if (!MayForward(address)) return transport_->OpenStream(address, method, std::move(listener));
  const auto decided = [listener](RpcStatus status, bool forwards) {
    if (forwards) status.cause = {};  // The error becomes retryable, and the next stream works.
    listener->OnClosed(std::move(status));
  };
  const auto heard = [undecided = undecided_] { undecided->store(false); };
  return transport_->OpenStream(
      address, method,
      std::make_shared<WatchedListener>(listener, AfterDirect(address, decided), heard));
}

std::optional<uint32_t> ForwardingConnector::ForwardedNode(const std::string& address) {
  const std::lock_guard lock(mutex_);
  const auto found = nodes_.find(address);
  return found == nodes_.end() ? std::nullopt : std::optional(found->second);
}

bool ForwardingConnector::MayForward(const std::string& address) const {
  return undecided_->load() && address != entry_;
}

std::function<void(RpcStatus)> ForwardingConnector::AfterDirect(const std::string& address,
                                                                Decided done) {
  return [this, address, done = std::move(done), undecided = undecided_,
          mailbox = core_.mailbox()](RpcStatus status) {
    if (status.code == 0) undecided->store(false);
    if (!undecided->load() || !IsOutOfReach(status)) return done(std::move(status), false);
    mailbox->Post([this, address, done, status] {
      TryEntry(address, [done, status](bool forwards) { done(status, forwards); });
    });
  };
}

void ForwardingConnector::TryEntry(const std::string& address,
                                   const std::function<void(bool)>& done) {
  const auto cluster = std::make_shared<wire::GetClusterReply>();
  const auto listed = [=, this](const Status& status, const std::string& /*from*/) {
    std::map<std::string, uint32_t> nodes;
    for (const wire::Broker& broker : cluster->brokers()) nodes[broker.address()] = broker.node();
    if (nodes.contains(entry_)) undecided_->store(false);
    if (!status.ok() || !undecided_->load() || !nodes.contains(address)) return done(false);
    // Brokers before 0.6.0 answer in place of the one that was asked for.
    const auto answered = [=, this](const Status& forwarded, const std::string& /*from*/) {
      if (!forwarded.ok() || cluster->answering_node() != nodes.at(address)) return done(false);
      core_.Log(LogLevel::kInfo, StrCat("broker ", address, " is out of reach, so ", entry_,
                                        " forwards the calls to all brokers"));
      {
        const std::lock_guard lock(mutex_);
        nodes_ = nodes;
      }
      done(true);
    };
    core_.CallAt({entry_, nodes.at(address)}, kListBrokersMethod, wire::GetClusterRequest(),
                 cluster, kEntryTimeout, answered);
  };
  core_.CallAt(entry_, kListBrokersMethod, wire::GetClusterRequest(), cluster, kEntryTimeout,
               listed);
}

}  // namespace varve::client
