#include "server/cluster/relay/relay_queue_link.h"

#include <utility>

#include "server/api/queue_types/link_frames.h"
#include "varve/state/v1/queue_link.pb.h"

namespace varve::server {

static_assert(queues::kMaxLinkPacketBytes <= kMaxRelayedMessageBytes);

RelayQueueLink::RelayQueueLink(QueueLink& direct, RelayTransport& transport)
    : direct_(direct), transport_(transport) {
  transport.SetReceiver(RelayKind::kQueue, [this](NodeId from, const std::string& message) {
    state::v1::LinkPacket packet;
    if (packet.ParseFromString(message)) Deliver(from, /*relayed=*/true, packet);
  });
}

void RelayQueueLink::SetReceiver(Receiver receiver) {
  Receiver direct;
  if (receiver)
    direct = [this](NodeId from, state::v1::LinkPacket& packet) {
      Deliver(from, /*relayed=*/false, packet);
    };
  {
    const std::lock_guard lock(mutex_);
    receiver_ = std::move(receiver);
  }
  direct_.SetReceiver(std::move(direct));
}

void RelayQueueLink::Send(NodeId to, const std::string& address,
                          const state::v1::LinkPacket& packet) {
  if (!transport_.relays().contains(to)) return direct_.Send(to, address, packet);
  transport_.SendMessage(to, RelayKind::kQueue, packet.SerializeAsString());
}

// A packet on a route that its sender has left would arrive out of order.
void RelayQueueLink::Deliver(NodeId from, bool relayed, state::v1::LinkPacket& packet) {
  const std::lock_guard lock(mutex_);
  if (receiver_ && relayed == transport_.IsRelayedFrom(from)) receiver_(from, packet);
}

}  // namespace varve::server
