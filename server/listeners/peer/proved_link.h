// The exchange of proofs on a direct connection without TLS. It runs in front of the connection's
// own handler, which sees none of its frames.
#ifndef VARVE_SERVER_LISTENERS_PEER_PROVED_LINK_H_
#define VARVE_SERVER_LISTENERS_PEER_PROVED_LINK_H_

#include <memory>
#include <string>

#include "absl/functional/any_invocable.h"
#include "server/listeners/peer/peer_secrets.h"
#include "server/net/streams/link_connection.h"

namespace varve::server {

// Dials a broker after the opening was sent on `link`. While proofs are required, `handler` learns
// that the connection was accepted only once both sides have proved the secret. `tls` and `secrets`
// may be null, and must be valid until the handler's OnEnd.
void DialPeer(const std::shared_ptr<LinkConnection>& link, PeerTarget target,
              const CertificateStore* tls, PeerSecrets* secrets,
              std::shared_ptr<LinkHandler> handler);

// Dials a connection that has no opening and only exchanges proofs. The pass is valid for as long
// as the connection lasts.
void DialForPass(const std::shared_ptr<LinkConnection>& link, PeerTarget target,
                 PeerSecrets& secrets, absl::AnyInvocable<void(std::string pass)> on_pass,
                 std::shared_ptr<LinkHandler> handler);

// The handler for an accepted connection from `host`. While proofs are required, `handler` gets no
// frame before the caller has proved a secret.
std::shared_ptr<LinkHandler> DemandingProof(std::shared_ptr<LinkConnection> link, std::string host,
                                            PeerSecrets& secrets,
                                            std::shared_ptr<LinkHandler> handler);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_PROVED_LINK_H_
