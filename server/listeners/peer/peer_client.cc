#include "server/listeners/peer/peer_client.h"

#include <chrono>
#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "server/listeners/peer/direct_caller.h"
#include "server/listeners/peer/peer_channel.h"
#include "server/listeners/peer/peer_codec.h"
#include "server/listeners/peer/peer_handshake.h"
#include "server/net/tls/certificate_store.h"
#include "varve/internal/v1/peer.grpc.pb.h"

namespace varve::server {
namespace {

namespace pb = varve::internal::v1;
using Stub = pb::PeerService::Stub;

// Channels that calls share, by address.
class Channels {
 public:
  std::shared_ptr<grpc::Channel> To(const std::string& address, const CertificateStore* tls) {
    // A channel would reconnect with the certificates that it began with.
    if (tls != nullptr)
      if (const auto pem = tls->Pem(); std::exchange(pem_, pem) != pem) channels_.clear();
    std::shared_ptr<grpc::Channel>& channel = channels_[address];
    if (channel == nullptr) channel = OpenPeerChannel(address, "call", {}, tls);
    return channel;
  }
  void Drop(const std::string& address) { channels_.erase(address); }

 private:
  std::shared_ptr<const TlsPem> pem_;
  std::map<std::string, std::shared_ptr<grpc::Channel>> channels_;
};

// The calls under way. Thread-safe.
class OpenCalls {
 public:
  // False once CancelAll has begun.
  bool Insert(grpc::ClientContext* call) {
    std::lock_guard lock(mutex_);
    return !closed_ && calls_.insert(call).second;
  }
  void Erase(grpc::ClientContext* call) {
    std::lock_guard lock(mutex_);
    calls_.erase(call);
    if (calls_.empty()) none_.notify_all();
  }
  void CancelAll() {
    std::unique_lock lock(mutex_);
    closed_ = true;
    for (grpc::ClientContext* call : calls_) call->TryCancel();
    none_.wait(lock, [this] { return calls_.empty(); });
  }

 private:
  std::mutex mutex_;
  std::condition_variable none_;
  bool closed_ = false;
  std::set<grpc::ClientContext*> calls_;  // walked to cancel; the order does not matter
};

template <class ProtoRequest, class ProtoReply, class Answer>
struct OneCall {
  std::string address;
  ProtoRequest request;
  ProtoReply reply;
  Reply<Answer> done;
  grpc::ClientContext context;
  std::shared_ptr<grpc::Channel> channel;
  std::unique_ptr<Stub> stub;
};

class GrpcPeerClient final : public RemotePeerClient {
 public:
  GrpcPeerClient(Executor& loop, const CertificateStore* tls, std::shared_ptr<LinkThreads> threads)
      : loop_(loop), tls_(tls) {
    if (threads != nullptr) direct_.emplace(std::move(threads), tls);
  }
  ~GrpcPeerClient() override { calls_->CancelAll(); }

  void SetCluster(ClusterId cluster) override {
    std::lock_guard lock(mutex_);
    cluster_ = cluster;
  }

  void Hello(const std::string& address, HelloRequest request, Nanos timeout,
             Reply<HelloReply> reply) override {
    Begin<pb::HelloRequest, pb::HelloReply>(
        address, request, timeout, std::move(reply),
        [](Stub& stub, auto... arguments) { stub.async()->Hello(std::move(arguments)...); });
  }
  void Join(const std::string& address, JoinRequest request, Nanos timeout,
            Reply<JoinReply> reply) override {
    Begin<pb::JoinRequest, pb::JoinReply>(
        address, request, timeout, std::move(reply),
        [](Stub& stub, auto... arguments) { stub.async()->Join(std::move(arguments)...); });
  }
  void Report(const std::string& address, ReportRequest request, Nanos timeout,
              Reply<ReportReply> reply) override {
    Begin<pb::ReportRequest, pb::ReportReply>(
        address, request, timeout, std::move(reply),
        [](Stub& stub, auto... arguments) { stub.async()->Report(std::move(arguments)...); });
  }
  void Transfer(const std::string& address, TransferRequest request, Nanos timeout,
                Reply<TransferReply> reply) override {
    Begin<pb::TransferRequest, pb::TransferReply>(
        address, request, timeout, std::move(reply),
        [](Stub& stub, auto... arguments) { stub.async()->Transfer(std::move(arguments)...); });
  }
  void TakeProducerIds(const std::string& address, ProducerIdsRequest request, Nanos timeout,
                       Reply<ProducerIdBlock> reply) override {
    Begin<pb::ProducerIdsRequest, pb::ProducerIdsReply>(
        address, request, timeout, std::move(reply), [](Stub& stub, auto... arguments) {
          stub.async()->TakeProducerIds(std::move(arguments)...);
        });
  }
  void LookUp(const std::string& address, LookUpRequest request, Nanos timeout,
              Reply<LookUpReply> reply) override {
    Begin<pb::LookUpRequest, pb::LookUpReply>(
        address, request, timeout, std::move(reply),
        [](Stub& stub, auto... arguments) { stub.async()->LookUp(std::move(arguments)...); });
  }
  void Enlist(const std::string& address, EnlistRequest request, Nanos timeout,
              Reply<EnlistReply> reply) override {
    if (TryDirect<pb::EnlistRequest, pb::EnlistReply>(address, DirectMethod::kEnlist, request,
                                                      timeout, reply))
      return;
    Begin<pb::EnlistRequest, pb::EnlistReply>(
        address, request, timeout, std::move(reply),
        [](Stub& stub, auto... arguments) { stub.async()->Enlist(std::move(arguments)...); },
        kept_);
  }
  void Mark(const std::string& address, MarkRequest request, Nanos timeout,
            Reply<MarkReply> reply) override {
    if (TryDirect<pb::MarkRequest, pb::MarkReply>(address, DirectMethod::kMark, request, timeout,
                                                  reply))
      return;
    Begin<pb::MarkRequest, pb::MarkReply>(
        address, request, timeout, std::move(reply),
        [](Stub& stub, auto... arguments) { stub.async()->Mark(std::move(arguments)...); }, kept_);
  }
  void CheckLoss(const std::string& address, CheckLossRequest request, Nanos timeout,
                 Reply<CheckLossReply> reply) override {
    Begin<pb::CheckLossRequest, pb::CheckLossReply>(
        address, request, timeout, std::move(reply),
        [](Stub& stub, auto... arguments) { stub.async()->CheckLoss(std::move(arguments)...); });
  }
  void Forward(const std::string& address, ForwardRequest request, Nanos timeout,
               Reply<ForwardReply> reply) override {
    const auto* group = std::get_if<GroupPeerRequest>(&request);
    if (group != nullptr && group->direct &&
        TryDirect<pb::ForwardRequest, pb::ForwardReply>(address, DirectMethod::kGroup, request,
                                                        timeout, reply))
      return;
    // Proposals are held between two calls of a backup round, so those do not connect first.
    Begin<pb::ForwardRequest, pb::ForwardReply>(
        address, request, timeout, std::move(reply),
        [](Stub& stub, auto... arguments) { stub.async()->Forward(std::move(arguments)...); },
        group != nullptr || std::holds_alternative<BackupPeerRequest>(request) ? kept_ : nullptr);
  }

 private:
  // Takes `done` only if it returns true.
  template <class ProtoRequest, class ProtoReply, class Request, class Answer>
  bool TryDirect(const std::string& address, DirectMethod method, const Request& request,
                 Nanos timeout, Reply<Answer>& done) {
    if (!direct_) return false;
    ProtoRequest proto;
    ToProto(request, &proto);
    const std::string bytes = proto.SerializeAsString();
    return direct_->TryCall(address, {0, method, cluster(), bytes}, timeout, [&] {
      return DirectCaller::Done([address, answer = std::move(done)](
                                    const absl::StatusOr<std::string_view>& reply) mutable {
        if (!reply.ok()) return answer(AddContext(reply.status(), address));
        ProtoReply parsed;
        if (!parsed.ParseFromArray(reply->data(), static_cast<int>(reply->size())))
          return answer(MakeError(Reason::INTERNAL, address, ": the reply is malformed"));
        answer(FromProto(parsed));
      });
    });
  }
  template <class ProtoRequest, class ProtoReply, class Request, class Answer, class Method>
  void Begin(const std::string& address, const Request& request, Nanos timeout, Reply<Answer> done,
             Method method, std::shared_ptr<Channels> kept = nullptr) {
    using Call = OneCall<ProtoRequest, ProtoReply, Answer>;
    auto call = std::make_shared<Call>();
    call->address = address;
    ToProto(request, &call->request);
    call->done = std::move(done);
    call->context.set_deadline(std::chrono::system_clock::now() +
                               std::chrono::nanoseconds(timeout));
    WriteCallerCluster(cluster(), &call->context);
    const bool open = calls_->Insert(&call->context);
    loop_.Post([call = std::move(call), open, method, calls = calls_, kept = std::move(kept),
                &loop = loop_, tls = tls_]() mutable {
      if (!open) return call->done(MakeError(Reason::SHUTTING_DOWN, "this broker is stopping"));
      call->channel = kept != nullptr ? kept->To(call->address, tls)
                                      : OpenPeerChannel(call->address, "call", {}, tls);
      call->stub = pb::PeerService::NewStub(call->channel);
      Call& begun = *call;
      std::function<void(grpc::Status)> end = [call = std::move(call), calls = std::move(calls),
                                               kept = std::move(kept),
                                               &loop](const grpc::Status& status) mutable {
        loop.Post(
            [call = std::move(call), calls = std::move(calls), kept = std::move(kept), status] {
              if (kept != nullptr && MayBeMisdirected(FromPeerGrpcStatus(status)))
                kept->Drop(call->address);
              Finish(*call, status);
              call->stub.reset();
              call->channel.reset();
              calls->Erase(&call->context);
            });
      };
      method(*begun.stub, &begun.context, &begun.request, &begun.reply, std::move(end));
    });
  }
  template <class Call>
  static void Finish(Call& call, const grpc::Status& status) {
    if (!status.ok()) return call.done(AddContext(FromPeerGrpcStatus(status), call.address));
    call.done(FromProto(call.reply));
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
  std::optional<DirectCaller> direct_;
};

}  // namespace

std::unique_ptr<RemotePeerClient> NewPeerClient(Executor& loop, const CertificateStore* tls,
                                                std::shared_ptr<LinkThreads> threads) {
  return std::make_unique<GrpcPeerClient>(loop, tls, std::move(threads));
}

}  // namespace varve::server
