// QueueLink: carries packets between the queue services of brokers.
#ifndef VARVE_SERVER_API_QUEUE_LINK_H_
#define VARVE_SERVER_API_QUEUE_LINK_H_

#include <functional>
#include <string>

#include "common/base/types.h"

namespace varve::state::v1 {
class LinkPacket;
}

namespace varve::server {

// Thread-safe. Packets from one broker to another arrive in order and at most once. When a
// connection breaks or its receiver stops reading, packets are dropped without notice. Senders
// detect the loss by numbers and timeouts, and limit what they have in flight by credit.
class QueueLink {
 public:
  // Runs on a thread of the link. It may move from the packet, and must not block.
  using Receiver = std::function<void(NodeId from, state::v1::LinkPacket& packet)>;

  virtual ~QueueLink() = default;
  // Null drops what arrives. Returns when no call of the former receiver is running.
  virtual void SetReceiver(Receiver receiver) = 0;
  // Connects to the peer address on first use. Never blocks.
  virtual void Send(NodeId to, const std::string& address, const state::v1::LinkPacket& packet) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_QUEUE_LINK_H_
