// PeerDoor: the inter-broker port. docs/internals/peer_protocol.md, "Connections".
#ifndef VARVE_SERVER_LISTENERS_PEER_PEER_DOOR_H_
#define VARVE_SERVER_LISTENERS_PEER_PEER_DOOR_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "server/api/peer_service.h"
#include "server/listeners/peer/inbound_streams.h"
#include "server/listeners/peer/peer_channel.h"
#include "server/net/connection_budget.h"

namespace varve::server {

class LinkThreads;
class QueueInbox;

struct PeerDoorOptions {
  std::string address;  // "127.0.0.1:9641"; port 0 takes a free one
  // Pings that come twice as often are taken for an attack: all brokers have the same here.
  PeerKeepalive keepalive;
  std::shared_ptr<ConnectionBudget> budget;  // null: one of its own
  // With TLS, only a caller with a broker's certificate completes the handshake.
  CertificateStore* tls = nullptr;
  size_t relay_threads = 1;
  std::shared_ptr<QueueInbox> queue_inbox = nullptr;  // null: queue streams are refused
  PeerSecrets* secrets = nullptr;                     // null: callers without TLS prove nothing
};

// Listens before the broker has recovered, so that others learn that its process lives: calls and
// streams are answered STARTING until there is somebody to answer them. Thread-safe.
class PeerDoor {
 public:
  // ADDRESS_IN_USE.
  static absl::StatusOr<std::unique_ptr<PeerDoor>> Start(PeerDoorOptions options);
  virtual ~PeerDoor() = default;  // as Shutdown
  [[nodiscard]] virtual int port() const = 0;
  // The threads of its direct connections, for the transport and the client to share.
  [[nodiscard]] virtual std::shared_ptr<LinkThreads> threads() const = 0;
  // Null: STARTING. Returns when no call of the service before is being made; answers that it owes
  // may still come, at any time.
  virtual void SetService(PeerService* service) = 0;
  // Null: STARTING. Streams that were accepted stay with the one before.
  virtual void SetInbound(std::shared_ptr<InboundStreams> inbound) = 0;
  // Closes the port, cancels calls and streams, returns when none is left. Idempotent.
  virtual void Shutdown() = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_PEER_DOOR_H_
