// PeerClient on gRPC and on direct connections.
#ifndef VARVE_SERVER_LISTENERS_PEER_PEER_CLIENT_H_
#define VARVE_SERVER_LISTENERS_PEER_PEER_CLIENT_H_

#include <memory>

#include "common/env/executor.h"
#include "server/api/peer_service.h"

namespace varve::server {

class CertificateStore;
class LinkThreads;
class PeerSecrets;

class RemotePeerClient : public PeerClient {
 public:
  // From now on, brokers of other clusters refuse this client's calls. Thread-safe.
  virtual void SetCluster(ClusterId cluster) = 0;
};

// Each call has a connection of its own, and fails at once where nobody listens; but those of
// transactions, of which there are many, share one until it fails. With `threads`, that is a direct
// connection where the other broker accepts one, and its answers come on those threads. The calls
// of clients share another connection, and are answered on the threads of gRPC. Other answers come
// on `loop`, which makes and destroys connections; it must outlive the client and must not be the
// thread that destroys it. The destructor cancels the calls in flight and returns when every answer
// was given. With `secrets`, which require `threads`, a call without TLS waits for its pass.
std::unique_ptr<RemotePeerClient> NewPeerClient(Executor& loop,
                                                const CertificateStore* tls = nullptr,
                                                std::shared_ptr<LinkThreads> threads = nullptr,
                                                PeerSecrets* secrets = nullptr);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_PEER_CLIENT_H_
