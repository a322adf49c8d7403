// A PacketSender on a direct connection.
#include <utility>

#include "common/base/error.h"
#include "server/listeners/peer/direct_codec.h"
#include "server/listeners/peer/packet_sender.h"
#include "server/listeners/peer/peer_link.h"
#include "server/listeners/peer/proved_link.h"

namespace varve::server {
namespace {

class DirectSender final : public PacketSender,
                           public LinkHandler,
                           public std::enable_shared_from_this<DirectSender> {
 public:
  explicit DirectSender(std::shared_ptr<PeerLink> link)
      : link_(std::move(link)),
        connection_(link_->parts().threads->NewConnection(DirectLinkOptions(
            link_->handshake().lane == raft::Lane::kBulk ? LinkClass::kBulk : LinkClass::kControl,
            kAttemptTimeout, link_->parts().keepalive))) {}

  void Begin() override {
    connection_->Send(EncodePacketOpening(link_->handshake()));
    DialPeer(connection_, {link_->address(), link_->handshake().to}, link_->parts().tls,
             link_->parts().secrets, shared_from_this());
  }
  bool Write(raft::OutgoingPacket packet) override {
    return connection_->Send(
        EncodeLinkFrame(LinkFrameType::kPacket, packet.head, std::move(packet.parts)),
        [link = link_] { link->OnWritten(true); });
  }
  void Cancel() override {
    connection_->Close(MakeError(Reason::CANCELLED, "this broker closed the connection"));
  }

  void OnFrame(LinkFrame frame) override {
    if (accepted_ || frame.type != LinkFrameType::kAccept)
      return connection_->Close(UnexpectedFrame(frame));
    accepted_ = true;
    LinkLimits limits = PacketLinkLimits();
    limits.max_frame_bytes = kMaxOpeningFrameBytes;  // No packet comes back.
    connection_->Establish(limits);
    link_->OnAccepted();
  }
  void OnEnd(const LinkEnd& end) override {
    link_->OnBroken();
    link_->OnEnded(end);
  }

 private:
  const std::shared_ptr<PeerLink> link_;
  const std::shared_ptr<LinkConnection> connection_;
  bool accepted_ = false;
};

}  // namespace

std::shared_ptr<PacketSender> NewDirectSender(std::shared_ptr<PeerLink> link) {
  return std::make_shared<DirectSender>(std::move(link));
}

}  // namespace varve::server
