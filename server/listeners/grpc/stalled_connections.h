// StalledConnections: resets the connections on which the broker waits to send, and nothing moves.
#ifndef VARVE_SERVER_LISTENERS_GRPC_STALLED_CONNECTIONS_H_
#define VARVE_SERVER_LISTENERS_GRPC_STALLED_CONNECTIONS_H_

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "common/env/executor.h"
#include "server/listeners/grpc/closed_connections.h"
#include "server/net/connection_budget.h"

namespace varve::server {

// gRPC's keepalive does not cover such a connection, because its ping waits behind the other bytes.
// TCP_USER_TIMEOUT would, but it also ends a connection on which heartbeats still arrive. That is
// what the connection of a proxy looks like while its client is busy.
class StalledConnections : public std::enable_shared_from_this<StalledConnections> {
 public:
  StalledConnections(std::shared_ptr<ConnectionBudget> budget, std::string listener,
                     std::shared_ptr<ClosedConnections> closed)
      : budget_(std::move(budget)), listener_(std::move(listener)), closed_(std::move(closed)) {}

  // Checks on `timers` until this object is destroyed. It counts its checks instead of the time, so
  // a pause of the broker ends no connection.
  void Watch(const Clock& clock, Executor& timers) {
    timers.RunAt(clock.Now() + kInterval, [weak = weak_from_this(), &clock, &timers] {
      const auto self = weak.lock();
      if (self == nullptr) return;
      self->Check();
      self->Watch(clock, timers);
    });
  }

 private:
  static constexpr Nanos kInterval = 5 * kSecond;
  static constexpr int kMostStalledChecks = 6;
  struct Waiting {
    uint64_t moved_bytes = 0;  // in both directions
    int stalled_checks = 0;
  };

  void Check() {
    const std::map<uint64_t, Waiting> before = std::exchange(waiting_, {});
    for (const AcceptedSocket& socket : budget_->Sockets()) {
      const auto traffic = socket.listener == listener_ ? socket.ReadTraffic() : std::nullopt;
      if (!traffic || traffic->unsent_bytes == 0) continue;
      Waiting now{traffic->received_bytes + traffic->sent_bytes};
      const auto last = before.find(socket.inode);
      if (last != before.end() && last->second.moved_bytes == now.moved_bytes)
        now.stalled_checks = last->second.stalled_checks + 1;
      if (now.stalled_checks < kMostStalledChecks || !socket.Reset())
        waiting_[socket.inode] = now;
      else
        closed_->Report(traffic->address, "the client has neither read nor sent anything for 30 s");
    }
  }

  const std::shared_ptr<ConnectionBudget> budget_;
  const std::string listener_;
  const std::shared_ptr<ClosedConnections> closed_;
  std::map<uint64_t, Waiting> waiting_;  // by inode
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_STALLED_CONNECTIONS_H_
