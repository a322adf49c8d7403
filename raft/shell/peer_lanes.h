// PeerLanes: what goes out to the other nodes: messages of all groups, packed, on two lanes each.
// docs/internals/peer_protocol.md, "Packets".
#ifndef VARVE_RAFT_SHELL_PEER_LANES_H_
#define VARVE_RAFT_SHELL_PEER_LANES_H_

#include <array>
#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "common/env/batch_interval.h"
#include "common/env/clock.h"
#include "raft/shell/append_load.h"
#include "raft/shell/packet.h"
#include "raft/shell/unconfirmed_bytes.h"
#include "raft/transport.h"

namespace varve::raft {

struct PeerLanesOptions {
  NodeId self;
  // Bulk messages that wait for one node; what exceeds it is dropped, and sent again by its group.
  size_t max_waiting_bytes = 64 << 20;
  size_t max_waiting_messages = 100'000;
  // Pieces that wait for one node; each has a MiB or one entry.
  size_t max_waiting_pieces = 32;
  // The lanes propose it, and share it with the journal. Null: nothing waits.
  std::shared_ptr<BatchInterval> batch_interval = nullptr;
};

struct PeerLanesStats {
  uint64_t packets_out = 0, bytes_out = 0, messages_out = 0, messages_dropped = 0;
  uint64_t heartbeats_out = 0;
  uint64_t connections_lost = 0;  // of both lanes, once they were up
};

// Thread-safe. A lane has one packet under way; whatever gathers meanwhile goes in the next. It is
// packed and sent on the thread that has it ready, of a shard or of the transport: a thread of its
// own would cost each message a wake-up. A lane that is down takes nothing: what waits for it would
// be stale when it is up again.
//
// Under load, small appends wait for an interval (AppendLoad), or for a reply that takes
// them along. Replies to appends use the bulk lane for that, and because its receiver can borrow
// the shard, but only while few bytes can be ahead of them.
class PeerLanes {
 public:
  // Appends of so many bytes are worth a packet of their own.
  static constexpr size_t kFullBatchBytes = 64 << 10;

  // Both must outlive this.
  PeerLanes(PeerLanesOptions options, Transport& transport, const Clock& clock);

  // Of other nodes than these, lanes and what waits for them go; nothing is sent to them.
  void SetNodes(const std::set<NodeId>& nodes);
  // They go with the next packet of their lane, at the latest the one that Flush brings about. Each
  // may be lost.
  void Add(std::vector<Message> messages);
  // Sends what waits, on each lane that takes a packet. If appends wait for their interval, it
  // returns when to call it again.
  std::optional<MonoTime> Flush();
  void SendPiece(PieceMessage piece);
  // Goes first, in place of one that still waits; also when the lane is up only later. The clock is
  // set when it goes.
  void SendHeartbeat(NodeId to, NodeHeartbeat heartbeat);
  // Messages and pieces for these nodes are dropped.
  void SetMuted(std::set<NodeId> nodes);

  // --- From the transport
  // Returns whether to call Flush, because the appends that wait for the node are due.
  bool OnReceived(NodeId from, std::span<const Message> messages);
  // The groups with entries in the packet that was taken, and how long that took.
  struct Taken {
    std::vector<GroupId> groups;
    Nanos after = 0;
  };
  Taken OnReady(NodeId to, Lane lane);
  // Whether the node's process is gone, and was not before; it takes nothing until a lane is ready.
  bool OnDown(NodeId to, Lane lane, bool refused);

  struct State {
    std::array<bool, kLanes> up{};
    size_t waiting_bytes = 0;  // of entries, for the bulk lane
  };
  [[nodiscard]] std::map<NodeId, State> states() const;
  [[nodiscard]] PeerLanesStats stats() const;

 private:
  struct LaneState {
    bool up = false;
    bool ready = false;  // takes a packet now
    std::deque<Message> waiting;
    std::deque<PieceMessage> pieces;
    bool piece_went_last = false;
    size_t waiting_bytes = 0;
    MonoTime sent_at;
    bool only_appends_wait = true;
    UnconfirmedBytes unconfirmed;
    std::vector<GroupId> in_flight;  // groups with entries in the packet under way
  };
  struct Peer {
    std::array<LaneState, kLanes> lanes;
    std::optional<NodeHeartbeat> heartbeat;  // that waits
    bool lost = false;                       // its process is gone, as far as is known
  };

  // With mutex_ held.
  void Enqueue(Message message);
  [[nodiscard]] Lane LaneFor(const Message& message, const Peer& peer) const;
  [[nodiscard]] Nanos IntervalAt(MonoTime now) const;
  // Until when the appends on this lane wait for others; nothing if they are due.
  [[nodiscard]] std::optional<MonoTime> HeldUntil(const LaneState& lane, MonoTime now) const;
  // What waits, if the lane takes a packet.
  std::optional<Packet> Take(NodeId node, Peer& peer, Lane lane);
  void TakeMessages(LaneState& lane, Packet* packet);

  // Without it.
  void SendPacket(Lane lane, const Packet& packet);

  const PeerLanesOptions options_;
  Transport& transport_;
  const Clock& clock_;
  mutable std::mutex mutex_;
  std::map<NodeId, Peer> peers_;
  std::set<NodeId> muted_;
  AppendLoad load_;
  PeerLanesStats stats_;  // but for the bytes
  std::atomic<uint64_t> bytes_out_{0};
};

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_PEER_LANES_H_
