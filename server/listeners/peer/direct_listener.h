// DirectListener: the accepting side of the direct connections on the peer port.
#ifndef VARVE_SERVER_LISTENERS_PEER_DIRECT_LISTENER_H_
#define VARVE_SERVER_LISTENERS_PEER_DIRECT_LISTENER_H_

#include <memory>
#include <shared_mutex>
#include <string>
#include <utility>

#include "server/api/peer_service.h"
#include "server/listeners/peer/direct_codec.h"
#include "server/listeners/peer/inbound_streams.h"
#include "server/listeners/peer/open_links.h"
#include "server/net/streams/link_connection.h"

namespace varve::server {

class QueueInbox;

// Passes packets to the InboundStreams, calls to the PeerService, and queue streams to the
// QueueInbox. Thread-safe.
class DirectListener {
 public:
  // `threads`, `tls` and `secrets` must outlive it. The last two may be null.
  DirectListener(LinkThreads& threads, CertificateStore* tls, PeerSecrets* secrets,
                 const PeerKeepalive& keepalive);
  ~DirectListener() { Shutdown(); }

  // Must be called before the first Take. Null: queue streams are refused.
  void SetQueueInbox(std::shared_ptr<QueueInbox> inbox) { queue_inbox_ = std::move(inbox); }
  // Takes over a socket from the Acceptor if it begins as a direct connection does.
  bool Take(int socket);
  // Both as in PeerDoor.
  void SetService(PeerService* service);
  void SetInbound(std::shared_ptr<InboundStreams> inbound);
  // Returns when no connection is left. Idempotent.
  void Shutdown();

 private:
  class Connection;
  using Answer = absl::AnyInvocable<void(absl::StatusOr<std::string> reply)>;

  [[nodiscard]] std::shared_ptr<InboundStreams> inbound();
  void Dispatch(const DirectCall& call, Answer answer);
  template <class ProtoRequest, class ProtoReply, class Request, class Result>
  void Call(const DirectCall& call, void (PeerService::*method)(Request, Reply<Result>),
            Answer answer);

  LinkThreads& threads_;
  CertificateStore* const tls_;
  PeerSecrets* const secrets_;
  const PeerKeepalive keepalive_;
  std::shared_ptr<QueueInbox> queue_inbox_;
  // Each call in flight holds a copy, so the use count says how many there are.
  std::shared_ptr<char> call_permit_ = std::make_shared<char>();
  std::shared_ptr<char> group_permit_ = std::make_shared<char>();  // The same for kGroup.
  OpenLinks<std::shared_ptr<LinkConnection>> open_;
  std::shared_mutex mutex_;  // Guards the rest; shared while a call is made.
  PeerService* service_ = nullptr;
  std::shared_ptr<InboundStreams> inbound_;
  ClusterId cluster_;  // Empty until the data directory is open.
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_DIRECT_LISTENER_H_
