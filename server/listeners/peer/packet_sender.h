// PacketSender: one attempt of a PeerLink, and the stream of packets if it is accepted.
#ifndef VARVE_SERVER_LISTENERS_PEER_PACKET_SENDER_H_
#define VARVE_SERVER_LISTENERS_PEER_PACKET_SENDER_H_

#include <memory>

#include "raft/transport.h"

namespace varve::server {

class PeerLink;

// It reports to its link, and ends with exactly one PeerLink::OnEnded after Begin. The link calls
// Write and Cancel with its lock held, so they call nothing of the link inline.
class PacketSender {
 public:
  virtual ~PacketSender() = default;
  virtual void Begin() = 0;
  // Returns true if the connection has taken the packet already. Otherwise PeerLink::OnWritten
  // follows, unless the connection breaks.
  virtual bool Write(raft::OutgoingPacket packet) = 0;
  // May come before Begin.
  virtual void Cancel() = 0;
};

std::shared_ptr<PacketSender> NewDirectSender(std::shared_ptr<PeerLink> link);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_PACKET_SENDER_H_
