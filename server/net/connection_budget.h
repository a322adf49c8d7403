// ConnectionBudget: how many connections a set of listeners may hold, and how those listeners fare.
#ifndef VARVE_SERVER_NET_CONNECTION_BUDGET_H_
#define VARVE_SERVER_NET_CONNECTION_BUDGET_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <unordered_map>
#include <vector>

#include "server/net/accepted_socket.h"

namespace varve::server {

struct ListenerReport {
  std::string name;
  uint64_t open = 0;
  uint64_t limit = 0;  // of the budget, which other listeners may share
  uint64_t accepted = 0;
  uint64_t refused = 0;  // closed because the budget was used up
  bool full = false;     // a new connection would be refused
  std::string failure;   // why accepting fails; empty while it works
};

// Thread-safe. The budget owns no descriptor. gRPC does not report the end of a connection, so the
// budget remembers which socket each descriptor referred to, and counts a connection as closed when
// the descriptor no longer does. It checks that for a report and when it seems to be used up.
class ConnectionBudget {
 public:
  explicit ConnectionBudget(size_t limit) : ConnectionBudget(limit, limit) {}
  // A relayed connection takes more descriptors, so `relayed_limit` applies after NoteRelaying.
  ConnectionBudget(size_t limit, size_t relayed_limit)
      : limit_(limit), relayed_limit_(relayed_limit) {}
  void NoteRelaying();

  [[nodiscard]] size_t limit() const { return limit_; }
  // One row per listener. Counting the open connections takes a system call for each; without
  // `count_open`, `open` stays 0 and the call is cheap unless the budget seems to be used up.
  [[nodiscard]] std::vector<ListenerReport> Report(bool count_open = true);
  // The open connections, and some that have been closed.
  [[nodiscard]] std::vector<AcceptedSocket> Sockets();
  // When the budget is used up, the arbiter gets the host of a new client, and returns the inode of
  // a connection that must give way, or 0. An empty host only asks whether one would. The arbiter
  // runs on any thread, without the lock.
  using Arbiter = std::function<uint64_t(const std::string& host)>;
  void SetArbiter(Arbiter arbiter);

  // The rest is for Acceptor. Returns the number by which the listener is known here.
  size_t AddListener(std::string name);
  void SetFailure(size_t listener, std::string failure);
  // Counts a new connection as silent. To make room it shuts down the oldest silent connection,
  // whose acceptor then sees it end. False if there is no room.
  bool Admit(size_t listener, int socket);
  // If there is no room, shuts down a connection, although it was handed over: the oldest whose
  // output has ended, or else the oldest of all.
  void MakeRoom();
  // The connection is no longer silent; call this before its descriptor is handed over or closed.
  // False if it was shut down to make room.
  bool EndSilence(int socket);

 private:
  struct Connection {
    size_t listener = 0;
    uint64_t inode = 0;
    uint64_t sequence = 0;  // its key in silent_
    MonoTime accepted_at = RealClock().Now();
  };
  // Both require mutex_.
  void DropClosed();
  bool EvictOldestSilent();
  // Releases the lock while the arbiter runs.
  void EvictForFairness(int newcomer, std::unique_lock<std::mutex>& lock);

  std::atomic<size_t> limit_;
  const size_t relayed_limit_;
  std::mutex mutex_;  // guards all below
  std::vector<ListenerReport> listeners_;
  std::unordered_map<int, Connection> connections_;  // by descriptor
  std::map<uint64_t, int> silent_;                   // descriptors, oldest first
  uint64_t next_sequence_ = 0;
  std::chrono::steady_clock::time_point next_check_;
  Arbiter arbiter_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_CONNECTION_BUDGET_H_
