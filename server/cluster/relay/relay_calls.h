// RelayCalls: makes and serves the calls between brokers that pass through a relay.
#ifndef VARVE_SERVER_CLUSTER_RELAY_RELAY_CALLS_H_
#define VARVE_SERVER_CLUSTER_RELAY_RELAY_CALLS_H_

#include <cstdint>
#include <memory>

#include "common/env/executor.h"
#include "server/api/peer_service.h"

namespace varve::server {

class ClusterView;
class PeerCallCodec;
class RelayTransport;
class WorkPool;

struct RelayCallsParts {
  PeerClient& direct;  // for brokers without a relay
  RelayTransport& transport;
  PeerCallCodec& codec;
  const ClusterView& view;
  Executor& home;     // of the transport
  WorkPool& workers;  // for the calls of clients, which may be large; destroy it first
  const Clock& clock;
  uint64_t first_id = 0;  // random, so that a reply to an earlier process matches no call
};

// Thread-safe. Relayed calls are answered on `home`, and those of clients also on a worker. Destroy
// it after `home` has run a task that was posted after Stop, or when `home` runs nothing any more.
class RelayCalls : public PeerClient {
 public:
  // Relayed calls in flight from this broker; more get OVERLOADED.
  static constexpr size_t kMaxCalls = 1024;
  static constexpr size_t kMaxClientCalls = 16'384;  // besides those

  // Call both before the transport starts.
  static std::unique_ptr<RelayCalls> Make(const RelayCallsParts& parts);
  virtual void Serve(PeerService& service) = 0;
  // Calls in flight get SHUTTING_DOWN, and later ones are not relayed.
  virtual void Stop() = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_RELAY_RELAY_CALLS_H_
