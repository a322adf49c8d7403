#include "server/cluster/relay/relay_outbox.h"

#include <algorithm>

namespace varve::server {

void RelayOutbox::AddPacket(NodeId to, raft::OutgoingPacket packet) {
  packets_.emplace_back(to, std::move(packet));
}

bool RelayOutbox::HasPacket(NodeId to) const {
  return std::any_of(packets_.begin(), packets_.end(),
                     [to](const auto& packet) { return packet.first == to; });
}

void RelayOutbox::DropPackets(NodeId to) {
  std::erase_if(packets_, [to](const auto& packet) { return packet.first == to; });
}

void RelayOutbox::AddFrame(raft::OutgoingPacket frame) {
  if (!HasRoom(frame.bytes())) return;
  frame_bytes_ += frame.bytes();
  frames_.push_back(std::move(frame));
}

std::optional<raft::OutgoingPacket> RelayOutbox::Take() {
  if (!ready_ || (packets_.empty() && frames_.empty())) return std::nullopt;
  ready_ = false;
  frame_went_last_ = !frames_.empty() && (packets_.empty() || !frame_went_last_);
  raft::OutgoingPacket next =
      std::move(frame_went_last_ ? frames_.front() : packets_.front().second);
  if (frame_went_last_) {
    frames_.pop_front();
    frame_bytes_ -= next.bytes();
  } else {
    packets_.erase(packets_.begin());
  }
  return next;
}

}  // namespace varve::server
