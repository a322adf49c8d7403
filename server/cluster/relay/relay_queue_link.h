// RelayQueueLink: sends queue packets through the relay of a broker that has one.
#ifndef VARVE_SERVER_CLUSTER_RELAY_RELAY_QUEUE_LINK_H_
#define VARVE_SERVER_CLUSTER_RELAY_RELAY_QUEUE_LINK_H_

#include <mutex>
#include <string>

#include "server/api/queue_link.h"
#include "server/cluster/relay/relay_transport.h"

namespace varve::server {

// Thread-safe. A change of route may lose packets, as a broken connection does.
class RelayQueueLink final : public QueueLink {
 public:
  // Both must outlive this, and `transport` must not have started.
  RelayQueueLink(QueueLink& direct, RelayTransport& transport);

  void SetReceiver(Receiver receiver) override;
  void Send(NodeId to, const std::string& address, const state::v1::LinkPacket& packet) override;

 private:
  void Deliver(NodeId from, bool relayed, state::v1::LinkPacket& packet);

  QueueLink& direct_;
  RelayTransport& transport_;
  std::mutex mutex_;  // held while the receiver runs
  Receiver receiver_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_RELAY_RELAY_QUEUE_LINK_H_
