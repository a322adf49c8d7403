#include "server/listeners/forward/peer_call_client.h"

#include <chrono>
#include <utility>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "server/api/token_login.h"
#include "server/listeners/peer/peer_channel.h"
#include "server/listeners/peer/peer_codec.h"
#include "server/listeners/peer/peer_handshake.h"
#include "varve/internal/v1/console.grpc.pb.h"

namespace varve::server {
namespace {

// A channel that cannot connect is replaced so often. A new one uses the current certificates.
constexpr Nanos kChannelRenewal = 200 * kMillisecond;

// gRPC uses all of these until it has answered.
struct OutgoingPeerCall {
  std::unique_ptr<varve::internal::v1::ConsoleService::Stub> stub;
  grpc::ClientContext context;
  varve::internal::v1::ConsoleRequest request;
  varve::internal::v1::ConsoleReply reply;
};

void WriteCaller(const RequestContext& caller, varve::internal::v1::ConsoleRequest* request) {
  const Identity& identity = caller.identity;
  request->set_user(identity.user);
  request->set_by_password(identity.method == LoginMethod::kPassword);
  request->set_by_certificate(identity.method == LoginMethod::kCertificate ||
                              identity.token != nullptr);
  if (identity.token != nullptr) request->set_token_user(UserWithGroups(identity));
  request->set_credential(identity.credential);
  request->set_address(caller.origin.address);
  request->set_tls(caller.origin.tls);
  request->set_listener(caller.listener);
  request->set_client_id(caller.client_id);
  request->set_trace(caller.trace);
  request->set_client(std::hash<ClientRef>()(caller.client));
}

// An error without details comes from gRPC itself, and the broker may have run the call.
absl::Status PeerCallError(const grpc::Status& status, NodeId node) {
  if (!status.error_details().empty()) return FromPeerGrpcStatus(status);
  if (status.error_code() == grpc::StatusCode::UNIMPLEMENTED)
    return MakeError(Reason::UNSUPPORTED_FEATURE, "the call needs node ", node,
                     ", whose release takes no forwarded calls; finish the upgrade");
  const bool late = status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED;
  return MakeError(late ? Reason::DEADLINE_EXCEEDED : Reason::UNAVAILABLE, "node ", node,
                   late ? " did not answer in time" : " did not answer: its connection has failed");
}

}  // namespace

RequestContext CallerOfPeerCall(const varve::internal::v1::ConsoleRequest& request) {
  RequestContext caller;
  if (request.by_password() || request.by_certificate())
    caller.identity = {request.user(),
                       request.by_password() ? LoginMethod::kPassword : LoginMethod::kCertificate,
                       request.credential()};
  if (!request.token_user().empty()) caller.identity = DelegatedTokenIdentity(request.token_user());
  caller.origin = {request.address(), request.tls(), IsLoopback(request.address())};
  const bool from_old_console = request.listener().empty();
  caller.listener = from_old_console ? "http" : request.listener();
  caller.client_id = from_old_console ? "console" : request.client_id();
  caller.trace = request.trace();
  return caller;
}

void PeerCallClient::Call(Kind kind, const Target& target, std::string_view method,
                          const RequestContext& caller, std::string request,
                          ClusterAccess::Answered done) {
  const std::shared_ptr<grpc::Channel> channel = ChannelTo(target);
  // gRPC does not say whether a failed call was sent, so only this check makes that certain.
  if (kind == Kind::kForwarded && channel->GetState(/*try_to_connect=*/true) != GRPC_CHANNEL_READY)
    return done(MakeError(Reason::LEADER_UNKNOWN, "the call needs node ", target.node,
                          ", to which this broker has no connection"));
  const auto call = std::make_shared<OutgoingPeerCall>();
  call->stub = varve::internal::v1::ConsoleService::NewStub(channel);
  call->request.set_node(target.node.value());
  call->request.set_method(std::string(method));
  call->request.set_request(std::move(request));
  WriteCaller(caller, &call->request);
  call->context.set_deadline(std::chrono::system_clock::now() +
                             std::chrono::nanoseconds(caller.deadline - RealClock().Now()));
  WriteCallerCluster(target.cluster, &call->context);
  const bool wanted = caller.cancellation->Notify([weak = std::weak_ptr(call)] {
    if (const auto open = weak.lock()) open->context.TryCancel();
  });
  if (!wanted) return done(MakeError(Reason::CANCELLED, "the caller went away"));
  std::function<void(grpc::Status)> answered =
      [this, held = call, node = target.node,
       done = std::move(done)](const grpc::Status& status) mutable {
        absl::StatusOr<std::string> answer = std::move(*held->reply.mutable_reply());
        if (!status.ok()) answer = PeerCallError(status, node);
        cleaner_.Post([ended = std::move(held)] {});
        done(std::move(answer));
      };
  auto& calls = *call->stub->async();
  if (kind == Kind::kConsole) {
    calls.Call(&call->context, &call->request, &call->reply, std::move(answered));
  } else {
    calls.Forward(&call->context, &call->request, &call->reply, std::move(answered));
  }
  // gRPC has serialised the request by now.
  std::string().swap(*call->request.mutable_request());
}

std::shared_ptr<grpc::Channel> PeerCallClient::ChannelTo(const Target& target) {
  const MonoTime now = RealClock().Now();
  const std::lock_guard lock(mutex_);
  Connection& known = connections_[target.node];
  if (known.address != target.address ||
      (known.channel->GetState(/*try_to_connect=*/false) == GRPC_CHANNEL_TRANSIENT_FAILURE &&
       now >= known.opened + kChannelRenewal))
    known = {target.address, now, OpenPeerChannel(target.address, "calls", {}, tls_)};
  return known.channel;
}

}  // namespace varve::server
