// StalledConnections: resets the connections whose client shows no sign of life.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_STALLED_CONNECTIONS_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_STALLED_CONNECTIONS_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "common/env/executor.h"
#include "server/listeners/grpc/transport/closed_connections.h"
#include "server/net/connection_budget.h"

namespace varve::server {

// gRPC pings after 20 s of silence, and a live client answers. This class decides how long the
// answer may take, because the timeouts of gRPC and TCP end the wrong connections:
//
// - gRPC's keepalive does not cover a connection on which the broker waits to send, because its
//   ping waits behind the other bytes.
// - TCP_USER_TIMEOUT and the ping timeout of current gRPC end a connection on which heartbeats
//   still arrive. That is what the connection of a proxy looks like while its client is busy.
// - Between calls, a blocking client of gRPC 1.51 handles one socket event every 5 s for all its
//   channels together. With five channels, an answer takes longer than 20 s.
class StalledConnections {
 public:
  // How long a connection without calls may be silent, as long as its host answers.
  static constexpr Nanos kLongestIdleSilence = 600 * kSecond;
  // The acceptor must send TCP probes, because gRPC sends nothing while its ping is unanswered.
  static constexpr std::chrono::seconds kProbeAfter{20};
  // Returns the host:port of each client with an open call. It runs on the thread of the timers.
  using BusyClientSource = std::function<std::set<std::string>()>;

  // `listener` is the name under which `budget` knows the connections.
  StalledConnections(std::shared_ptr<ConnectionBudget> budget, std::string listener,
                     BusyClientSource busy_clients, std::shared_ptr<ClosedConnections> closed);
  // Waits for a check that is running.
  ~StalledConnections();
  StalledConnections(const StalledConnections&) = delete;
  StalledConnections& operator=(const StalledConnections&) = delete;

  // Checks on `timers` until this object is destroyed. It counts its checks instead of the time, so
  // a pause of the broker ends no connection.
  void Watch(const Clock& clock, Executor& timers);

 private:
  struct Waiting {
    AcceptedSocket::Traffic traffic;
    int stalled_checks = 0;  // A backlog has not moved, and nothing has arrived.
    int silent_checks = 0;   // The same, but also without a backlog.
    int dead_checks = 0;     // The host has not even acknowledged a packet.
  };
  // Lets a timer find out that this object is gone.
  struct Liveness {
    std::mutex mutex;
    StalledConnections* owner = nullptr;
  };

  void Check();
  static void Count(const Waiting& last, Waiting& now);
  // Returns null if the connection stays.
  static const char* ReasonToReset(const Waiting& now, bool has_calls);

  const std::shared_ptr<ConnectionBudget> budget_;
  const std::string listener_;
  const BusyClientSource busy_clients_;
  const std::shared_ptr<ClosedConnections> closed_;
  const std::shared_ptr<Liveness> liveness_ = std::make_shared<Liveness>();
  std::map<uint64_t, Waiting> waiting_;  // by inode
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_STALLED_CONNECTIONS_H_
