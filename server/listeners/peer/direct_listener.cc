#include "server/listeners/peer/direct_listener.h"

#include <mutex>
#include <optional>
#include <utility>

#include "common/base/error.h"
#include "server/listeners/grpc/request_decoder.h"
#include "server/listeners/peer/peer_codec.h"
#include "server/listeners/peer/proved_link.h"
#include "server/listeners/peer/queue_inbox.h"
#include "server/net/remote_address.h"
#include "server/net/streams/link_opening.h"
#include "server/net/tls/certificate_store.h"
#include "server/net/tls/handshake.h"

namespace varve::server {
namespace {

constexpr int kMaxDirectCalls = 64;
// Share groups have a limit of their own, so that they cannot stop transactions.
constexpr int kMaxDirectGroupCalls = 1024;
constexpr DecodeLimits kDirectRequestLimits{
    .bytes = kMaxDirectCallBytes, .fields = 1000, .objects = 1000, .allow_compression = false};

}  // namespace

// Its first frame makes it a stream of packets, a queue stream or a connection for calls.
class DirectListener::Connection final : public LinkHandler,
                                         public InboundStream,
                                         public std::enable_shared_from_this<Connection> {
 public:
  // A `refusal` that is not OK answers any opening.
  Connection(DirectListener& listener, std::shared_ptr<LinkConnection> link, absl::Status refusal)
      : listener_(listener), link_(std::move(link)), refusal_(std::move(refusal)) {}

  void Close(const absl::Status& why) override { link_->Close(why, EncodeDirectError(why)); }

  void OnFrame(LinkFrame frame) override {
    if (streams_ != nullptr && frame.type == LinkFrameType::kPacket)
      return Deliver(std::move(frame.payload));
    absl::Status status;
    if (last_call_ && frame.type == LinkFrameType::kCall)
      status = BeginCall(frame.payload.view());
    else if (queues_ && frame.type == LinkFrameType::kPacket)
      status = queues_->Take(frame.payload.view());
    else if (streams_ != nullptr || last_call_ || queues_)
      status = UnexpectedFrame(frame);
    else
      status = Open(frame);
    if (!status.ok()) Close(status);
  }
  std::string Farewell(const absl::Status& why) override { return EncodeDirectError(why); }
  void OnTick(MonoTime now) override {
    if (last_call_ && now - *last_call_ > kDirectCallsIdleTime)
      Close(MakeError(Reason::UNAVAILABLE, "the connection was idle"));
  }
  void OnEnd(const LinkEnd& /*end*/) override {
    if (streams_ != nullptr) streams_->Remove(handshake_, this);
    listener_.open_.Erase(link_);
  }

 private:
  absl::Status Open(const LinkFrame& frame) {
    VARVE_RETURN_IF_ERROR(refusal_);
    if (frame.type == LinkFrameType::kOpenCalls) {
      VARVE_RETURN_IF_ERROR(DecodeCallsOpening(frame));
      last_call_ = RealClock().Now();
      link_->Establish(CallLinkLimits());
    } else if (frame.type == LinkFrameType::kOpenQueues) {
      VARVE_ASSIGN_OR_RETURN(handshake_, DecodePacketOpening(frame));
      VARVE_ASSIGN_OR_RETURN(queues_, QueueInbox::Accept(listener_.queue_inbox_, handshake_));
      link_->Establish(PacketLinkLimits());
    } else {
      VARVE_ASSIGN_OR_RETURN(handshake_, DecodePacketOpening(frame));
      std::shared_ptr<InboundStreams> streams = listener_.inbound();
      if (streams == nullptr) return MakeError(Reason::STARTING, "the peer broker is starting");
      VARVE_RETURN_IF_ERROR(streams->Insert(handshake_, shared_from_this()));
      streams_ = std::move(streams);
      link_->Establish(PacketLinkLimits());
    }
    link_->Send(EncodeLinkFrame(LinkFrameType::kAccept, {}));
    return absl::OkStatus();
  }

  // The next packet is read when the listener has taken this one, so a slow receiver slows its
  // sender down.
  void Deliver(SharedBytes packet) {
    link_->PauseReading();
    streams_->Deliver(handshake_, this, std::move(packet),
                      [link = link_] { link->ResumeReading(); });
  }

  absl::Status BeginCall(std::string_view payload) {
    VARVE_ASSIGN_OR_RETURN(const DirectCall call, DecodeDirectCall(payload));
    last_call_ = RealClock().Now();
    listener_.Dispatch(call, [link = link_, id = call.id](absl::StatusOr<std::string> reply) {
      link->Send(EncodeDirectReply(
          {id, reply.status(), reply.ok() ? std::string_view(*reply) : std::string_view()}));
    });
    return absl::OkStatus();
  }

  DirectListener& listener_;  // Valid until OnEnd.
  const std::shared_ptr<LinkConnection> link_;
  const absl::Status refusal_;
  PeerHandshake handshake_;
  std::shared_ptr<InboundStreams> streams_;   // Set for a stream of packets.
  std::optional<MonoTime> last_call_;         // Set for a connection for calls.
  std::optional<QueueInbox::Reader> queues_;  // Set for a queue stream.
};

DirectListener::DirectListener(LinkThreads& threads, CertificateStore* tls, PeerSecrets* secrets,
                               const PeerKeepalive& keepalive)
    : threads_(threads), tls_(tls), secrets_(secrets), keepalive_(keepalive) {}

bool DirectListener::Take(int socket) {
  const std::optional<LinkOpening> opening = PeekLinkOpening(socket);
  if (!opening || (opening->tls && tls_ == nullptr)) return false;
  UniqueFd owned(socket);
  absl::Status refusal;
  if (!opening->tls && tls_ != nullptr && !tls_->accepts_plaintext()) {
    const HostPort client = RemoteAddressOf(socket);
    tls_->NoteRefusal("peer", FormatHostPort(client.host, client.port), kPlaintextOnTlsPort);
    refusal = MakeErrorText(Reason::TLS_REQUIRED, kPlaintextOnTlsPort);
  }
  const std::shared_ptr<LinkConnection> link = threads_.NewConnection(
      DirectLinkOptions(opening->link_class, kLoginTimeout.count() * kSecond, keepalive_));
  if (!open_.Insert(link)) return true;
  std::shared_ptr<LinkHandler> handler = std::make_shared<Connection>(*this, link, refusal);
  if (!opening->tls && refusal.ok() && secrets_ != nullptr)
    handler = DemandingProof(link, RemoteAddressOf(socket).host, *secrets_, std::move(handler));
  link->Adopt(std::move(owned), opening->tls ? tls_ : nullptr, std::move(handler));
  return true;
}

void DirectListener::SetService(PeerService* service) {
  const std::unique_lock lock(mutex_);
  service_ = service;
}

void DirectListener::SetInbound(std::shared_ptr<InboundStreams> inbound) {
  const std::unique_lock lock(mutex_);
  if (inbound != nullptr) cluster_ = inbound->cluster();
  inbound_.swap(inbound);
}

std::shared_ptr<InboundStreams> DirectListener::inbound() {
  const std::shared_lock lock(mutex_);
  return inbound_;
}

void DirectListener::Shutdown() {
  const absl::Status why = MakeError(Reason::SHUTTING_DOWN, "this broker is stopping");
  open_.CloseAll([&why](LinkConnection& link) { link.Close(why); });
}

template <class ProtoRequest, class ProtoReply, class Request, class Result>
void DirectListener::Call(const DirectCall& call,
                          void (PeerService::*method)(Request, Reply<Result>), Answer answer) {
  const grpc::Slice slice(call.request.data(), call.request.size());
  ProtoRequest request;
  if (absl::Status parsed =
          DecodeRequest(grpc::ByteBuffer(&slice, 1), kDirectRequestLimits, &request);
      !parsed.ok())
    return answer(std::move(parsed));
  auto decoded = FromProto(request);
  if (!decoded.ok()) return answer(decoded.status());
  const std::shared_lock lock(mutex_);
  if (service_ == nullptr)
    return answer(MakeError(Reason::STARTING, "the peer broker is starting"));
  if (absl::Status foreign = CheckCallerCluster(call.cluster, cluster_); !foreign.ok())
    return answer(std::move(foreign));
  (service_->*method)(*std::move(decoded),
                      [permit = call.method == DirectMethod::kGroup ? group_permit_ : call_permit_,
                       answer = std::move(answer)](absl::StatusOr<Result> result) mutable {
                        permit.reset();
                        if (!result.ok()) return answer(result.status());
                        ProtoReply reply;
                        ToProto(*result, &reply);
                        answer(reply.SerializeAsString());
                      });
}

void DirectListener::Dispatch(const DirectCall& call, Answer answer) {
  namespace proto = varve::internal::v1;
  const bool of_group = call.method == DirectMethod::kGroup;
  const int limit = of_group ? kMaxDirectGroupCalls : kMaxDirectCalls;
  if ((of_group ? group_permit_ : call_permit_).use_count() > limit)
    return answer(MakeError(Reason::OVERLOADED, "more than ", limit, " calls at once"));
  switch (call.method) {
    case DirectMethod::kEnlist:
      return Call<proto::EnlistRequest, proto::EnlistReply>(call, &PeerService::Enlist,
                                                            std::move(answer));
    case DirectMethod::kGroup:
      return Call<proto::ForwardRequest, proto::ForwardReply>(call, &PeerService::Forward,
                                                              std::move(answer));
    case DirectMethod::kMark:
      return Call<proto::MarkRequest, proto::MarkReply>(call, &PeerService::Mark,
                                                        std::move(answer));
  }
  answer(MakeError(Reason::UNSUPPORTED_FEATURE, "this broker knows no method ",
                   static_cast<int>(call.method)));
}

}  // namespace varve::server
