#include "server/listeners/console/console_router.h"

#include <chrono>
#include <future>

#include "common/base/error.h"
#include "server/api/token_login.h"
#include "server/broker.h"
#include "server/listeners/peer/peer_channel.h"
#include "server/listeners/peer/peer_codec.h"
#include "server/listeners/peer/peer_handshake.h"
#include "varve/internal/v1/console.grpc.pb.h"

namespace varve::server {
namespace {

// How often a waiting call looks whether the broker stops.
constexpr std::chrono::milliseconds kStopCheckInterval{100};
// A service answers at the deadline by itself, and its error says more.
constexpr Nanos kDeadlineSlack = 500 * kMillisecond;

}  // namespace

struct ConsoleRouter::Pending {
  void SetCaller(const RequestContext& from, Nanos timeout) {
    caller = from;
    caller.deadline = RealClock().Now() + timeout;
    caller.cancellation = std::make_shared<Cancellation>();
  }

  NodeId node;
  RequestContext caller;
  // A local call may be answered after it was given up.
  std::shared_ptr<std::promise<Answer>> promise = std::make_shared<std::promise<Answer>>();
  std::future<Answer> answer = promise->get_future();
  // For a call of another broker. gRPC uses them until it has answered.
  std::unique_ptr<varve::internal::v1::ConsoleService::Stub> stub;
  grpc::ClientContext context;
  varve::internal::v1::ConsoleRequest request;
  varve::internal::v1::ConsoleReply reply;
};

void ConsoleRouter::Attach(Broker& broker, const CertificateStore* tls, std::string address) {
  const std::lock_guard lock(mutex_);
  tls_ = tls;
  own_address_ = std::move(address);
  broker_.store(&broker);
}

std::string ConsoleRouter::own_address() {
  const std::lock_guard lock(mutex_);
  return own_address_;
}

std::vector<ConsoleRouter::Answer> ConsoleRouter::CallEach(const std::vector<NodeId>& nodes,
                                                           std::string_view method,
                                                           const std::string& request,
                                                           const RequestContext& caller,
                                                           Nanos timeout) {
  std::vector<Pending> calls(nodes.size());
  for (size_t i = 0; i < nodes.size(); ++i) {
    calls[i].node = nodes[i];
    calls[i].SetCaller(caller, timeout);
    Begin(calls[i], method, request);
  }
  return AwaitAll(calls);
}

std::vector<ConsoleRouter::Answer> ConsoleRouter::CallHere(std::string_view method,
                                                           std::span<const std::string> requests,
                                                           const RequestContext& caller,
                                                           Nanos timeout) {
  std::vector<Pending> calls(requests.size());
  for (size_t i = 0; i < requests.size(); ++i) {
    calls[i].SetCaller(caller, timeout);
    Begin(calls[i], method, requests[i]);
  }
  return AwaitAll(calls);
}

std::vector<ConsoleRouter::Answer> ConsoleRouter::AwaitAll(std::vector<Pending>& calls) {
  std::vector<Answer> answers;
  answers.reserve(calls.size());
  for (Pending& call : calls) answers.push_back(Await(call));
  return answers;
}

void ConsoleRouter::Begin(Pending& call, std::string_view method, const std::string& request) {
  Broker* broker = broker_.load();
  if (stopped_.load())
    return call.promise->set_value(MakeError(Reason::SHUTTING_DOWN, "this broker is stopping"));
  if (broker != nullptr && call.node != NodeId() &&
      call.node != broker->directory().identity().node)
    return BeginRemote(call, *broker, method, request);
  target_.Call(method, call.caller, request,
               [promise = call.promise](Answer answer) { promise->set_value(std::move(answer)); });
}

void ConsoleRouter::BeginRemote(Pending& call, Broker& broker, std::string_view method,
                                const std::string& request) {
  const std::optional<BrokerInfo> known = broker.cluster_view().FindBroker(call.node);
  if (!known || known->peer_address.empty())
    return call.promise->set_value(
        MakeError(Reason::UNAVAILABLE, "this broker knows no address of node ", call.node));
  const Identity& identity = call.caller.identity;
  call.request.set_node(call.node.value());
  call.request.set_method(std::string(method));
  call.request.set_request(request);
  call.request.set_user(identity.user);
  call.request.set_by_password(identity.method == LoginMethod::kPassword);
  call.request.set_by_certificate(identity.method == LoginMethod::kCertificate ||
                                  identity.token != nullptr);
  if (identity.token != nullptr) call.request.set_token_user(UserWithGroups(identity));
  call.request.set_credential(identity.credential);
  call.request.set_address(call.caller.origin.address);
  call.request.set_tls(call.caller.origin.tls);
  call.context.set_deadline(std::chrono::system_clock::now() +
                            std::chrono::nanoseconds(call.caller.deadline - RealClock().Now()));
  WriteCallerCluster(broker.directory().identity().cluster, &call.context);
  call.stub =
      varve::internal::v1::ConsoleService::NewStub(ChannelTo(call.node, known->peer_address));
  call.stub->async()->Call(&call.context, &call.request, &call.reply,
                           [&call, promise = call.promise](const grpc::Status& status) {
                             if (!status.ok())
                               return promise->set_value(FromPeerGrpcStatus(status));
                             promise->set_value(std::move(*call.reply.mutable_reply()));
                           });
}

ConsoleRouter::Answer ConsoleRouter::Await(Pending& call) {
  while (call.answer.wait_for(kStopCheckInterval) != std::future_status::ready) {
    if (!stopped_.load() && RealClock().Now() < call.caller.deadline + kDeadlineSlack) continue;
    if (call.stub == nullptr) {
      call.caller.cancellation->Cancel();
      return MakeError(Reason::DEADLINE_EXCEEDED, "this broker did not answer in time");
    }
    call.context.TryCancel();
  }
  Answer answer = call.answer.get();
  const Reason reason = ReasonOf(answer.status());
  if (call.stub == nullptr ||
      (reason != Reason::UNAVAILABLE && reason != Reason::DEADLINE_EXCEEDED))
    return answer;
  // A new channel resolves the name again, and uses the current certificates.
  const std::lock_guard lock(mutex_);
  channels_.erase(call.node);
  return answer;
}

std::shared_ptr<grpc::Channel> ConsoleRouter::ChannelTo(NodeId node, const std::string& address) {
  const std::lock_guard lock(mutex_);
  auto& [dialled, channel] = channels_[node];
  if (dialled != address) channel = OpenPeerChannel(address, "console", {}, tls_);
  dialled = address;
  return channel;
}

}  // namespace varve::server
