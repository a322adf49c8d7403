// QueueLink between real brokers.
#ifndef VARVE_SERVER_LISTENERS_PEER_PEER_QUEUE_LINK_H_
#define VARVE_SERVER_LISTENERS_PEER_PEER_QUEUE_LINK_H_

#include <cstdint>
#include <memory>

#include "common/env/executor.h"
#include "server/api/queue_link.h"
#include "server/listeners/peer/peer_handshake.h"

namespace varve::server {

class CertificateStore;
class LinkThreads;
class PeerSecrets;
class QueueInbox;

class PeerQueueLink : public QueueLink {
 public:
  // Must be called before the first Send. `self` is how this broker introduces itself, apart from
  // `to` and `lane`. `is_retired` may be empty.
  virtual void Start(const PeerHandshake& self, IsRetiredDirectory is_retired,
                     std::shared_ptr<LinkThreads> threads) = 0;
  // For the peer port.
  [[nodiscard]] virtual std::shared_ptr<QueueInbox> inbox() const = 0;
};

// Each receiver gets one stream on a connection of its own, so a backlog of messages never delays
// Raft. `tls` and `secrets` are as in DialPeer. The destructor waits until the streams have ended.
std::unique_ptr<PeerQueueLink> NewPeerQueueLink(const CertificateStore* tls,
                                                PeerSecrets* secrets = nullptr);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_PEER_QUEUE_LINK_H_
