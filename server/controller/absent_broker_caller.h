// AbsentBrokerCaller: tells a replaced broker where its cluster is.
#ifndef VARVE_SERVER_CONTROLLER_ABSENT_BROKER_CALLER_H_
#define VARVE_SERVER_CONTROLLER_ABSENT_BROKER_CALLER_H_

#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "server/api/peer_service.h"
#include "server/cluster/cluster_view.h"

namespace varve::server {

// A broker that starts with an empty directory knows only `bootstrap.nodes`, which may name no
// other member, and could create a second cluster. So members send a Join request to each
// registered broker that sends no heartbeats. Formation learns their address from it, and any other
// receiver changes nothing.
//
// Confined to `home`. The references must outlive it.
class AbsentBrokerCaller {
 public:
  AbsentBrokerCaller(const BrokerInfo& self, const ClusterView& view, PeerClient& client,
                     Executor& home, const Clock& clock)
      : self_(self), view_(view), client_(client), home_(home), clock_(clock) {}

  // Begins to call, and continues for as long as a broker is absent.
  void Review();

 private:
  const BrokerInfo& self_;
  const ClusterView& view_;
  PeerClient& client_;
  Executor& home_;
  const Clock& clock_;
  bool waiting_ = false;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_ABSENT_BROKER_CALLER_H_
