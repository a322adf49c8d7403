// SuspensionWatch: sends the clients of a suspended broker away.
#ifndef VARVE_SERVER_PROCESS_SUSPENSION_WATCH_H_
#define VARVE_SERVER_PROCESS_SUSPENSION_WATCH_H_

#include "absl/status/status.h"
#include "server/api/gate.h"
#include "server/net/connection_budget.h"

namespace varve::server {

// Logs when the broker is suspended or resumes. Meanwhile it resets client connections, whatever
// their protocol, because a client behind a load balancer reaches another broker only by connecting
// again. It is confined to one thread, and its arguments must outlive it.
class SuspensionWatch {
 public:
  SuspensionWatch(const Gate& gate, ConnectionBudget& clients) : gate_(gate), clients_(clients) {}

  // Call it every second.
  void Check();

 private:
  const Gate& gate_;
  ConnectionBudget& clients_;
  absl::Status logged_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_SUSPENSION_WATCH_H_
