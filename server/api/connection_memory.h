// ConnectionMemory: the rules for memory and stalls that every listener applies to a connection.
#ifndef VARVE_SERVER_API_CONNECTION_MEMORY_H_
#define VARVE_SERVER_API_CONNECTION_MEMORY_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "common/env/clock.h"
#include "server/api/gate.h"
#include "server/api/input_pool.h"

namespace varve::server {

// The connections of a tenant count together. It is the user, or the address if there is no login.
std::string TenantOf(const RequestContext& context);

// A listener reports what a connection holds, reads no more than it is allowed, and closes the
// connection when Check fails. Once the client has hung up, the listener reads the rest without an
// allowance: the kernel holds those bytes anyway, and dead connections must not pile up. Not
// thread-safe.
class ConnectionMemory {
 public:
  struct Progress {
    uint64_t received = 0;  // Both count bytes from the start of the connection.
    uint64_t sent = 0;
    size_t unsent = 0;
    bool awaits_client = false;  // The client, and not the broker, keeps the input from draining.
  };

  // The gate must outlive this object; without one nothing is limited. `wake` must only post a
  // task that calls Allowance again.
  ConnectionMemory(Gate* gate, std::function<std::string()> tenant, std::function<void()> wake);
  ~ConnectionMemory() { Close(); }
  ConnectionMemory(const ConnectionMemory&) = delete;
  ConnectionMemory& operator=(const ConnectionMemory&) = delete;

  // From now on the input also shows in the share, for the list of connections.
  void ShowIn(ClientRef client) { client_ = std::move(client); }
  // Call it before each read and whenever the level has fallen. It returns the most that the read
  // may take.
  size_t Allowance(const InputLevel& level);
  // Call it at least every second. It fails with DEADLINE_EXCEEDED if the connection stalls on
  // memory that others need, and with REQUEST_TOO_LARGE if it has too much unfinished.
  absl::Status Check(MonoTime now, const Progress& progress);
  // Returns the memory. Afterwards neither the gate nor the callbacks are used.
  void Close();

 private:
  // Measures for how long a count has grown by less than a step.
  struct Stall {
    Nanos Measure(bool applies, Nanos elapsed, uint64_t count, uint64_t step);
    bool applied = false;
    uint64_t mark = 0;
    Nanos length = 0;
  };
  absl::Status CheckInput(Nanos elapsed, const Progress& progress);
  absl::Status CheckOutput(Nanos elapsed, const Progress& progress);

  Gate* gate_;
  ClientRef client_;
  InputPool::Account account_;
  size_t unfinished_ = 0;
  MonoTime checked_at_;
  Stall input_, turn_, output_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_CONNECTION_MEMORY_H_
