// RelayOutbox: what waits for one connection that may carry the traffic of several brokers.
#ifndef VARVE_SERVER_CLUSTER_RELAY_RELAY_OUTBOX_H_
#define VARVE_SERVER_CLUSTER_RELAY_RELAY_OUTBOX_H_

#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/limits.h"
#include "raft/transport.h"

namespace varve::server {

// This broker's own Raft packets alternate with all other frames, so that neither kind starves the
// other. Pure; not thread-safe.
class RelayOutbox {
 public:
  static constexpr size_t kMaxFrameBytes = 128 * limits::kMiB;
  static constexpr size_t kMaxFrames = 100'000;

  // The caller bounds these: it asks for a packet to `to` only while none waits.
  void AddPacket(NodeId to, raft::OutgoingPacket packet);
  [[nodiscard]] bool HasPacket(NodeId to) const;
  void DropPackets(NodeId to);
  [[nodiscard]] bool HasRoom(size_t bytes) const {
    return frames_.size() < kMaxFrames && frame_bytes_ + bytes <= kMaxFrameBytes;
  }
  // Drops the frame if there is no room.
  void AddFrame(raft::OutgoingPacket frame);

  // The connection takes one packet.
  void SetReady() { ready_ = true; }
  [[nodiscard]] bool ready() const { return ready_; }
  // What to send now.
  std::optional<raft::OutgoingPacket> Take();

 private:
  bool ready_ = false;
  bool frame_went_last_ = false;
  std::vector<std::pair<NodeId, raft::OutgoingPacket>> packets_;
  std::deque<raft::OutgoingPacket> frames_;
  size_t frame_bytes_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_RELAY_RELAY_OUTBOX_H_
