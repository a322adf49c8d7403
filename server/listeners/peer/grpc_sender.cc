// A PacketSender on a gRPC stream.
#include <grpcpp/generic/generic_stub.h>

#include <utility>

#include "common/base/error.h"
#include "server/listeners/peer/packet_bytes.h"
#include "server/listeners/peer/packet_sender.h"
#include "server/listeners/peer/peer_codec.h"
#include "server/listeners/peer/peer_link.h"

namespace varve::server {
namespace {

// It has a channel of its own, so a failure is news of this very attempt, never a remembered one.
class GrpcSender final : public PacketSender,
                         private grpc::ClientBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer> {
 public:
  explicit GrpcSender(std::shared_ptr<PeerLink> link)
      : link_(std::move(link)),
        channel_(OpenPeerChannel(link_->address(), std::string(NameOf(link_->handshake().lane)),
                                 link_->parts().keepalive, link_->parts().tls)),
        stub_(channel_) {
    WriteHandshake(link_->handshake(), &context_);
  }

  void Begin() override {
    stub_.PrepareBidiStreamingCall(&context_, kPacketsMethod, {}, this);
    // Writes begin on other threads: the call must not be done before the last of them could.
    AddHold();
    StartRead(&unexpected_);
    StartCall();
  }
  bool Write(raft::OutgoingPacket packet) override {
    outgoing_ = ToByteBuffer(std::move(packet));
    StartWrite(&outgoing_);
    return false;
  }
  void Cancel() override { context_.TryCancel(); }

 private:
  void OnReadInitialMetadataDone(bool ok) override {
    // A refusal has no initial metadata: its status follows.
    if (ok && ReadAccepted(link_->handshake().to, context_.GetServerInitialMetadata()))
      link_->OnAccepted();
  }
  void OnWriteDone(bool ok) override {
    outgoing_.Clear();
    link_->OnWritten(ok);
  }
  void OnReadDone(bool ok) override {
    if (ok) {
      // Nothing comes back on this stream: whoever sends here is no broker.
      context_.TryCancel();
      return StartRead(&unexpected_);
    }
    link_->OnBroken();
    RemoveHold();
  }
  void OnDone(const grpc::Status& status) override {
    // The loop may destroy this object before OnEnded returns.
    const std::shared_ptr<PeerLink> link = link_;
    link->OnEnded(
        {status.ok() ? MakeError(Reason::UNAVAILABLE, "the stream was ended")
                     : FromPeerGrpcStatus(status),
         WasRefusedByHost(status) ? LinkEnd::Kind::kRefusedByHost : LinkEnd::Kind::kOther});
  }

  const std::shared_ptr<PeerLink> link_;
  std::shared_ptr<grpc::Channel> channel_;
  grpc::GenericStub stub_;
  grpc::ClientContext context_;
  grpc::ByteBuffer outgoing_;
  grpc::ByteBuffer unexpected_;
};

}  // namespace

std::shared_ptr<PacketSender> NewGrpcSender(std::shared_ptr<PeerLink> link) {
  return std::make_shared<GrpcSender>(std::move(link));
}

}  // namespace varve::server
