#include "server/listeners/peer/peer_client.h"

#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/impl/codegen/proto_utils.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/listeners/peer/call_passes.h"
#include "server/listeners/peer/direct_caller.h"
#include "server/listeners/peer/open_links.h"
#include "server/listeners/peer/peer_channel.h"
#include "server/listeners/peer/peer_handshake.h"
#include "server/listeners/peer/peer_methods.h"
#include "server/net/tls/certificate_store.h"

namespace varve::server {
namespace {

// The channels that calls share, by address. A channel never reconnects, because it would use its
// first certificates, and would dial the address that the name had before. Thread-safe, but not for
// the threads of gRPC.
class Channels {
 public:
  // Returns the connected channel, or else the latest attempt.
  std::shared_ptr<grpc::Channel> To(const std::string& address, const CertificateStore* tls) {
    const MonoTime now = RealClock().Now();
    const std::lock_guard lock(mutex_);
    std::vector<Attempt>& attempts = attempts_[address];
    const auto ready = std::ranges::find_if(attempts, [](const Attempt& attempt) {
      return attempt.channel->GetState(/*try_to_connect=*/false) == GRPC_CHANNEL_READY;
    });
    if (ready != attempts.end()) {
      if (attempts.size() > 1) attempts = {*ready};
      return attempts.front().channel;
    }
    std::erase_if(attempts,
                  [now](const Attempt& old) { return now >= old.began + kAttemptTimeout; });
    if (attempts.empty() || now >= attempts.back().began + kRenewal)
      attempts.push_back({now, OpenPeerChannel(address, "calls", {}, tls)});
    return attempts.back().channel;
  }
  void Drop(const std::string& address) {
    const std::lock_guard lock(mutex_);
    attempts_.erase(address);
  }

 private:
  // An attempt may be slow, or may dial an outdated address, so the next one runs beside it.
  static constexpr Nanos kRenewal = 300 * kMillisecond;
  struct Attempt {
    MonoTime began;
    std::shared_ptr<grpc::Channel> channel;
  };
  std::mutex mutex_;
  std::map<std::string, std::vector<Attempt>> attempts_;
};

using OpenCalls = OpenLinks<grpc::ClientContext*>;

// gRPC uses all of these until it has answered. A channel must not end on a thread of gRPC.
template <class Request>
struct OneCall {
  RequestProtoOf<Request> request;
  AnswerProtoOf<Request> reply;
  Reply<PeerAnswer> done;
  grpc::ClientContext context;
  std::shared_ptr<grpc::Channel> channel;

  void Start(std::string_view method, std::function<void(grpc::Status)> end) {
    grpc::TemplatedGenericStub<RequestProtoOf<Request>, AnswerProtoOf<Request>>(channel).UnaryCall(
        &context, StrCat("/", method), grpc::StubOptions(), &request, &reply, std::move(end));
    RequestProtoOf<Request>().Swap(&request);  // gRPC has serialised it by now.
  }
};

template <class Proto>
absl::StatusOr<PeerAnswer> AnswerIn(Proto& reply) {
  auto answer = FromProto(std::move(reply));
  if (!answer.ok()) return answer.status();
  return PeerAnswer(*std::move(answer));
}

// An error without details comes from gRPC itself, and the broker may have run the call.
absl::Status ClientCallError(const grpc::Status& status, NodeId node) {
  if (!status.error_details().empty()) return FromPeerGrpcStatus(status);
  if (status.error_code() == grpc::StatusCode::UNIMPLEMENTED)
    return MakeError(Reason::UNSUPPORTED_FEATURE, "the call needs node ", node,
                     ", whose release takes no forwarded calls; finish the upgrade");
  const bool late = status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED;
  return MakeError(late ? Reason::DEADLINE_EXCEEDED : Reason::UNAVAILABLE, "node ", node,
                   late ? " did not answer in time" : " did not answer: its connection has failed");
}

// The calls that a direct connection carries.
std::optional<DirectMethod> DirectMethodOf(const PeerRequest& request) {
  if (std::holds_alternative<EnlistRequest>(request)) return DirectMethod::kEnlist;
  if (std::holds_alternative<MarkRequest>(request)) return DirectMethod::kMark;
  const auto* group = std::get_if<GroupPeerRequest>(std::get_if<ForwardRequest>(&request));
  if (group != nullptr && group->direct) return DirectMethod::kGroup;
  return std::nullopt;
}

// Proposals are held between two calls of a backup round, so those do not connect first either.
bool SharesChannel(const PeerRequest& request) {
  const auto* forward = std::get_if<ForwardRequest>(&request);
  if (forward == nullptr) return DirectMethodOf(request).has_value();
  return std::holds_alternative<GroupPeerRequest>(*forward) ||
         std::holds_alternative<BackupPeerRequest>(*forward);
}

// The call of AbsentBrokerCaller must reach a broker that has lost the secret with its disk, which
// would otherwise create a second cluster. It names only the caller, who ignores the answer.
bool IsCallOfAbsentBroker(const PeerRequest& request) {
  const auto* join = std::get_if<JoinRequest>(&request);
  return join != nullptr && join->broker.directory.empty();
}

// The broker has not run the call, so it may be tried again.
absl::Status NoConnectionTo(NodeId node) {
  return MakeError(Reason::LEADER_UNKNOWN, "the call needs node ", node,
                   ", to which this broker has no connection");
}

class GrpcPeerClient final : public RemotePeerClient {
 public:
  GrpcPeerClient(Executor& loop, const CertificateStore* tls, std::shared_ptr<LinkThreads> threads,
                 PeerSecrets* secrets)
      : loop_(loop), tls_(tls) {
    if (secrets != nullptr && DiallingCertificates(tls) == nullptr)
      passes_.emplace(threads, *secrets, loop);
    if (threads != nullptr) direct_.emplace(std::move(threads), tls, secrets);
  }
  ~GrpcPeerClient() override {
    if (passes_) passes_->Shutdown();
    calls_->CloseAll([](grpc::ClientContext& call) { call.TryCancel(); });
  }

  void SetCluster(ClusterId cluster) override {
    std::lock_guard lock(mutex_);
    cluster_ = cluster;
  }

  void Send(const std::string& address, PeerRequest request, Nanos timeout,
            Reply<PeerAnswer> reply) override {
    if (!passes_ || IsCallOfAbsentBroker(request))
      return Dispatch(address, "", std::move(request), timeout, std::move(reply));
    if (const std::optional<std::string> pass = passes_->Find(address))
      return SendWithPass(address, *pass, std::move(request), timeout, std::move(reply));
    const auto* of_client = std::get_if<ClientCall>(&request);
    if (of_client != nullptr && !of_client->from_console) {
      client_channels_.To(address, tls_)->GetState(/*try_to_connect=*/true);
      return reply(NoConnectionTo(of_client->node));
    }
    passes_->Await(
        address, timeout,
        [this, address, request = std::move(request), deadline = RealClock().Now() + timeout,
         reply = std::move(reply)](const absl::StatusOr<std::string>& pass) mutable {
          if (!pass.ok()) return reply(AddContext(pass.status(), address));
          SendWithPass(address, *pass, std::move(request), deadline - RealClock().Now(),
                       std::move(reply));
        });
  }

 private:
  // `pass` is empty while neither broker is known to require one.
  void SendWithPass(const std::string& address, const std::string& pass, PeerRequest request,
                    Nanos timeout, Reply<PeerAnswer> reply) {
    const auto* of_client = std::get_if<ClientCall>(&request);
    const NodeId node = of_client != nullptr ? of_client->node : NodeId();
    Dispatch(address, pass, std::move(request), timeout,
             [this, address, pass, node,
              reply = std::move(reply)](absl::StatusOr<PeerAnswer> answer) mutable {
               if (!IsPassDemand(answer.status())) return reply(std::move(answer));
               passes_->NoteDemand(address, pass);
               if (node != NodeId()) return reply(NoConnectionTo(node));
               reply(MakeError(Reason::STARTING, address, " asks for proof of a secret first"));
             });
  }
  void Dispatch(const std::string& address, const std::string& pass, PeerRequest request,
                Nanos timeout, Reply<PeerAnswer> reply) {
    const std::optional<DirectMethod> direct = direct_ ? DirectMethodOf(request) : std::nullopt;
    const bool shares = SharesChannel(request);
    const auto begin = [&]<class Request>(Request& typed) {
      if constexpr (std::is_same_v<Request, ClientCall>) {
        BeginClientCall(address, pass, std::move(typed), timeout, std::move(reply));
      } else if (!direct || !TryDirect(address, *direct, typed, timeout, reply)) {
        Begin(address, NewCall(std::move(typed), pass, timeout, std::move(reply)),
              shares ? kept_ : nullptr);
      }
    };
    std::visit(begin, request);
  }
  // Takes `done` only if it returns true.
  template <class Request>
  bool TryDirect(const std::string& address, DirectMethod method, const Request& request,
                 Nanos timeout, Reply<PeerAnswer>& done) {
    RequestProtoOf<Request> proto;
    ToProto(request, &proto);
    const std::string bytes = proto.SerializeAsString();
    return direct_->TryCall(address, {0, method, cluster(), bytes}, timeout, [&] {
      return DirectCaller::Done([address, answer = std::move(done)](
                                    const absl::StatusOr<std::string_view>& reply) mutable {
        if (!reply.ok()) return answer(AddContext(reply.status(), address));
        AnswerProtoOf<Request> parsed;
        if (!parsed.ParseFromArray(reply->data(), static_cast<int>(reply->size())))
          return answer(MakeError(Reason::INTERNAL, address, ": the reply is malformed"));
        answer(AnswerIn(parsed));
      });
    });
  }
  template <class Request>
  std::shared_ptr<OneCall<Request>> NewCall(Request request, const std::string& pass, Nanos timeout,
                                            Reply<PeerAnswer> done) {
    auto call = std::make_shared<OneCall<Request>>();
    ToProto(std::move(request), &call->request);
    call->done = std::move(done);
    call->context.set_deadline(std::chrono::system_clock::now() +
                               std::chrono::nanoseconds(timeout));
    WriteCallerCluster(cluster(), &call->context);
    WriteCallPass(pass, &call->context);
    return call;
  }
  template <class Request>
  void Begin(const std::string& address, std::shared_ptr<OneCall<Request>> call,
             std::shared_ptr<Channels> kept) {
    const bool open = calls_->Insert(&call->context);
    loop_.Post([call = std::move(call), address, open, calls = calls_, kept = std::move(kept),
                &loop = loop_, tls = tls_]() mutable {
      if (!open) return call->done(MakeError(Reason::SHUTTING_DOWN, "this broker is stopping"));
      call->channel =
          kept != nullptr ? kept->To(address, tls) : OpenPeerChannel(address, "call", {}, tls);
      auto end = [call, address, calls, kept, &loop](const grpc::Status& status) mutable {
        loop.Post([call = std::move(call), address, calls, kept = std::move(kept), status] {
          const absl::Status error = FromPeerGrpcStatus(status);
          if (kept != nullptr && MayBeMisdirected(error)) kept->Drop(address);
          call->done(error.ok() ? AnswerIn(call->reply) : AddContext(error, address));
          call->channel.reset();
          calls->Erase(&call->context);
        });
      };
      call->Start(kPeerMethodNames[PeerMethodOf<Request>()], std::move(end));
    });
  }
  // It may be large, and a client waits for it, so it does not pass the loop.
  void BeginClientCall(const std::string& address, const std::string& pass, ClientCall request,
                       Nanos timeout, Reply<PeerAnswer> done) {
    const NodeId node = request.node;
    const bool from_console = request.from_console;
    const std::shared_ptr<Cancellation> cancellation = request.caller.cancellation;
    const auto call = NewCall(std::move(request), pass, timeout, std::move(done));
    call->channel = client_channels_.To(address, tls_);
    // gRPC does not say whether a failed call was sent, so only this check makes that certain.
    if (!from_console && call->channel->GetState(/*try_to_connect=*/true) != GRPC_CHANNEL_READY)
      return call->done(NoConnectionTo(node));
    const bool wanted = cancellation->Notify([weak = std::weak_ptr(call)] {
      if (const auto open = weak.lock()) open->context.TryCancel();
    });
    if (!wanted) return call->done(MakeError(Reason::CANCELLED, "the caller went away"));
    if (!calls_->Insert(&call->context))
      return call->done(MakeError(Reason::SHUTTING_DOWN, "this broker is stopping"));
    auto end = [held = call, node, calls = calls_,
                &loop = loop_](const grpc::Status& status) mutable {
      std::exchange(held->done,
                    nullptr)(status.ok() ? AnswerIn(held->reply) : ClientCallError(status, node));
      loop.Post([ended = std::move(held), calls] { calls->Erase(&ended->context); });
    };
    call->Start(from_console ? kConsoleMethodName : kPeerMethodNames[PeerMethodOf<ClientCall>()],
                std::move(end));
  }

  ClusterId cluster() const {
    std::lock_guard lock(mutex_);
    return cluster_;
  }

  Executor& loop_;
  const CertificateStore* const tls_;
  mutable std::mutex mutex_;  // guards cluster_
  ClusterId cluster_;
  // Touched on the loop alone, and when every call is done.
  const std::shared_ptr<Channels> kept_ = std::make_shared<Channels>();
  const std::shared_ptr<OpenCalls> calls_ = std::make_shared<OpenCalls>();
  // These stay while calls fail, because most of their errors concern only the client.
  Channels client_channels_;
  std::optional<CallPasses> passes_;  // Absent if calls need none, as with TLS.
  std::optional<DirectCaller> direct_;
};

}  // namespace

std::unique_ptr<RemotePeerClient> NewPeerClient(Executor& loop, const CertificateStore* tls,
                                                std::shared_ptr<LinkThreads> threads,
                                                PeerSecrets* secrets) {
  return std::make_unique<GrpcPeerClient>(loop, tls, std::move(threads), secrets);
}

}  // namespace varve::server
