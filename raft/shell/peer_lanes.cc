#include "raft/shell/peer_lanes.h"

#include "raft/shell/shell_defect.h"

namespace varve::raft {
namespace {

constexpr std::array kBothLanes = {Lane::kControl, Lane::kBulk};

}  // namespace

PeerLanes::PeerLanes(PeerLanesOptions options, Transport& transport, const Clock& clock)
    : options_(options), transport_(transport), clock_(clock) {}

void PeerLanes::SetNodes(const std::set<NodeId>& nodes) {
  std::vector<std::map<NodeId, Peer>::node_type> gone;  // destroyed without the lock
  const std::lock_guard lock(mutex_);
  for (auto at = peers_.begin(); at != peers_.end();) {
    const auto peer = at++;
    if (!nodes.contains(peer->first)) gone.push_back(peers_.extract(peer));
  }
  for (const NodeId node : nodes) peers_.try_emplace(node);
}

void PeerLanes::Add(std::vector<Message> messages) {
  const std::lock_guard lock(mutex_);
  for (Message& message : messages) Enqueue(std::move(message));
}

void PeerLanes::Flush() {
  std::vector<std::pair<Lane, Packet>> due;
  {
    const std::lock_guard lock(mutex_);
    for (auto& [node, peer] : peers_)
      for (const Lane lane : kBothLanes)
        if (auto packet = Take(node, peer, lane)) due.emplace_back(lane, *std::move(packet));
  }
  for (const auto& [lane, packet] : due) SendPacket(lane, packet);
}

void PeerLanes::Enqueue(Message message) {
  const auto at = peers_.find(message.to.node);
  const Lane lane = IsBulk(TypeOf(message)) ? Lane::kBulk : Lane::kControl;
  if (at == peers_.end() || at->second.lost) return void(++stats_.messages_dropped);
  LaneState& state = at->second.lanes[static_cast<size_t>(lane)];
  const size_t bytes = EntryBytes(message);
  const bool full =
      state.waiting.size() >= options_.max_waiting_messages ||
      (!state.waiting.empty() && state.waiting_bytes + bytes > options_.max_waiting_bytes);
  if (full || !state.up) return void(++stats_.messages_dropped);
  state.waiting_bytes += bytes;
  state.waiting.push_back(std::move(message));
}

// Who asks for a piece that is dropped asks again after a while.
void PeerLanes::SendPiece(PieceMessage piece) {
  std::optional<Packet> due;
  {
    const std::lock_guard lock(mutex_);
    const NodeId node = ReceiverOf(piece);
    const auto at = peers_.find(node);
    if (at == peers_.end()) return;
    LaneState& state = at->second.lanes[static_cast<size_t>(Lane::kBulk)];
    if (!state.up || state.pieces.size() >= options_.max_waiting_pieces)
      return void(++stats_.messages_dropped);
    state.pieces.push_back(std::move(piece));
    due = Take(node, at->second, Lane::kBulk);
  }
  if (due) SendPacket(Lane::kBulk, *due);
}

void PeerLanes::SendHeartbeat(NodeId to, NodeHeartbeat heartbeat) {
  std::optional<Packet> due;
  {
    const std::lock_guard lock(mutex_);
    const auto at = peers_.find(to);
    if (at == peers_.end()) return;
    at->second.heartbeat = std::move(heartbeat);
    due = Take(to, at->second, Lane::kControl);
  }
  if (due) SendPacket(Lane::kControl, *due);
}

void PeerLanes::SetRevision(NodeId node, uint8_t revision) {
  const std::lock_guard lock(mutex_);
  if (const auto at = peers_.find(node); at != peers_.end()) at->second.revision = revision;
}

std::optional<Packet> PeerLanes::Take(NodeId node, Peer& peer, Lane lane) {
  LaneState& state = peer.lanes[static_cast<size_t>(lane)];
  const bool beat = lane == Lane::kControl && peer.heartbeat;
  if (!state.ready || (state.waiting.empty() && state.pieces.empty() && !beat)) return std::nullopt;
  Packet packet{options_.self, node, std::nullopt, {}, {}, peer.revision};
  if (beat) {
    packet.heartbeat = std::exchange(peer.heartbeat, std::nullopt);
    packet.heartbeat->clock = clock_.Wall();
    ++stats_.heartbeats_out;
  }
  state.in_flight.clear();
  // Packets of messages and pieces in turn, so that neither keeps the other out.
  const bool piece = !state.pieces.empty() && (state.waiting.empty() || !state.piece_went_last);
  state.piece_went_last = piece;
  if (piece) {
    packet.pieces.push_back(std::move(state.pieces.front()));
    state.pieces.pop_front();
  } else {
    TakeMessages(state, &packet);
  }
  state.ready = false;
  state.sent_at = clock_.Now();
  ++stats_.packets_out;
  stats_.messages_out += packet.messages.size();
  return packet;
}

void PeerLanes::TakeMessages(LaneState& lane, Packet* packet) {
  size_t bytes = 0;
  while (!lane.waiting.empty() && bytes < kPacketBytes &&
         packet->messages.size() < kMaxPacketMessages) {
    Message& next = lane.waiting.front();
    const size_t more = EntryBytes(next);
    if (bytes > 0 && bytes + more > kPacketBytes) break;
    bytes += more;
    if (more > 0) lane.in_flight.push_back(next.group);
    packet->messages.push_back(std::move(next));
    lane.waiting.pop_front();
  }
  lane.waiting_bytes -= bytes;
}

void PeerLanes::SendPacket(Lane lane, const Packet& packet) {
  OutgoingPacket out = EncodePacket(packet);
  bytes_out_.fetch_add(out.bytes(), std::memory_order_relaxed);
  transport_.Send(packet.to, lane, std::move(out));
}

PeerLanes::Taken PeerLanes::OnReady(NodeId to, Lane lane) {
  Taken taken;
  std::optional<Packet> due;
  {
    const std::lock_guard lock(mutex_);
    const auto at = peers_.find(to);
    if (at == peers_.end()) return taken;
    LaneState& state = at->second.lanes[static_cast<size_t>(lane)];
    if (state.up) taken = {std::move(state.in_flight), clock_.Now() - state.sent_at};
    state.in_flight.clear();
    state.up = !Planted(ShellDefect::kLaneTakesOnePacket) || state.sent_at == MonoTime{};
    state.ready = true;
    at->second.lost = false;
    due = Take(to, at->second, lane);
  }
  if (due) SendPacket(lane, *due);
  return taken;
}

bool PeerLanes::OnDown(NodeId to, Lane lane, bool refused) {
  LaneState dropped;  // destroyed without the lock, which every shard needs
  const std::lock_guard lock(mutex_);
  const auto at = peers_.find(to);
  if (at == peers_.end()) return false;
  // What waits is dropped with the connection: its groups send again what is still of use.
  LaneState& state = at->second.lanes[static_cast<size_t>(lane)];
  if (state.up) ++stats_.connections_lost;
  dropped = std::exchange(state, {});
  return refused && !std::exchange(at->second.lost, true);
}

std::map<NodeId, PeerLanes::State> PeerLanes::states() const {
  const std::lock_guard lock(mutex_);
  std::map<NodeId, State> states;
  for (const auto& [node, peer] : peers_) {
    const auto& [control, bulk] = peer.lanes;
    states[node] = {{control.up, bulk.up}, bulk.waiting_bytes};
  }
  return states;
}

PeerLanesStats PeerLanes::stats() const {
  const std::lock_guard lock(mutex_);
  PeerLanesStats stats = stats_;
  stats.bytes_out = bytes_out_.load(std::memory_order_relaxed);
  return stats;
}

}  // namespace varve::raft
