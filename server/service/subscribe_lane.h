// SubscribeLane: the partitions of a subscription that take turns, with one read in flight.
#ifndef VARVE_SERVER_SERVICE_SUBSCRIBE_LANE_H_
#define VARVE_SERVER_SERVICE_SUBSCRIBE_LANE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

#include "absl/functional/function_ref.h"
#include "server/api/gate.h"

namespace varve::server {

// Names one use of a handle. It is stale after a seek or a removal, also when the client gives the
// handle's number to another partition, whose generations begin anew.
struct SubscribeTicket {
  uint32_t id;
  uint64_t generation;
  uint64_t use;
};

// It owns the queue of partitions that are ready, and the memory of the read in flight. The session
// guards it with its mutex.
class SubscribeLane {
 public:
  using IsLive = absl::FunctionRef<bool(const SubscribeTicket&)>;

  SubscribeLane(Gate& gate, ClientRef client) : gate_(gate), client_(std::move(client)) {}

  // `handles` is the number of live tickets in the session. It bounds the stale ones here.
  void Push(SubscribeTicket ticket, size_t handles, IsLive is_live);
  void Clear() { ready_.clear(); }
  // Whether a read could begin. Stale tickets do not count.
  bool HasTurn(IsLive is_live);

  struct Read {
    SubscribeTicket ticket;
    size_t max_bytes;
  };
  // Requires HasTurn. The read is smaller than `max_bytes` if memory is short. Returns nothing if
  // there is no memory even for that.
  std::optional<Read> BeginRead(size_t max_bytes);
  // A batch is sent whole, however large. Returns false if there is no memory for what was read;
  // the next BeginRead then reserves that much.
  bool HoldResult(size_t bytes);
  void ReleaseMemory();

  // A lane is busy from BeginRead or Pause until Resume.
  void Pause() { busy_ = true; }
  void Resume() { busy_ = false; }

 private:
  bool Reserve(size_t bytes);

  Gate& gate_;
  const ClientRef client_;
  std::deque<SubscribeTicket> ready_;
  bool busy_ = false;
  MemoryPermit memory_;
  size_t reserved_bytes_ = 0;
  size_t needed_bytes_ = 0;  // of a batch that waits for memory
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SUBSCRIBE_LANE_H_
