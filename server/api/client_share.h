// ClientShare: the memory and the worker time that one client connection uses.
#ifndef VARVE_SERVER_API_CLIENT_SHARE_H_
#define VARVE_SERVER_API_CLIENT_SHARE_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>

#include "common/env/executor.h"

namespace varve::server {

// Each use has a budget of its own, so that replies that nobody reads cannot stop producers.
enum class MemoryUse : uint8_t {
  kRequests,  // requests in flight
  kReplies,   // records that are being read, and replies that are not yet sent
  kStreams,   // the state of open streams, and of requests that wait for an event
};
inline constexpr size_t kMemoryUseCount = 3;
using MemoryCounters = std::array<std::atomic<size_t>, kMemoryUseCount>;

// A listener makes one for each connection and puts it into every RequestContext of that
// connection. Gate counts the connection's memory here, and WorkPool queues its work here.
// Thread-safe; shared by everything that is in flight for the connection.
class ClientShare {
 public:
  std::atomic<size_t> publishes{0};  // its part of BrokerMemory::publishes
  // Picks the shard of the connection's queue calls, so that they stay on one. A listener whose
  // calls each connect to the queue service sets it before it uses the share.
  std::optional<uint32_t> affinity;

 private:
  friend class ConnectionRegistry;
  friend class Gate;
  friend class WorkPool;
  friend class ConnectionMemory;

  MemoryCounters memory_{};
  std::list<Task> tasks_;          // guarded by the WorkPool's mutex
  std::atomic<size_t> queued_{0};  // tasks that wait or run
  std::atomic<size_t> input_{0};   // bytes that the listener holds of arriving requests
};
using ClientRef = std::shared_ptr<ClientShare>;

}  // namespace varve::server

#endif  // VARVE_SERVER_API_CLIENT_SHARE_H_
