#include "raft/shell/peer_lanes.h"

#include <algorithm>

#include "raft/shell/shell_defect.h"

namespace varve::raft {
namespace {

constexpr std::array kBothLanes = {Lane::kControl, Lane::kBulk};

bool IsAppendReply(const Message& message) { return TypeOf(message) == MessageType::kAppendReply; }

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
  const auto has_entries = [](const Message& message) { return EntryBytes(message) > 0; };
  const bool appends = std::ranges::any_of(messages, has_entries);
  const std::lock_guard lock(mutex_);
  if (appends) load_.OnSubmitted(clock_.Now());
  for (Message& message : messages) Enqueue(std::move(message));
}

std::optional<MonoTime> PeerLanes::Flush() {
  std::vector<std::pair<Lane, Packet>> due;
  std::optional<MonoTime> again;
  const MonoTime now = clock_.Now();
  {
    const std::lock_guard lock(mutex_);
    for (auto& [node, peer] : peers_) {
      for (const Lane lane : kBothLanes) {
        if (const auto until = HeldUntil(peer.lanes[static_cast<size_t>(lane)], now)) {
          again = std::min(again.value_or(*until), *until);
        } else if (auto packet = Take(node, peer, lane)) {
          due.emplace_back(lane, *std::move(packet));
        }
      }
    }
  }
  for (const auto& [lane, packet] : due) SendPacket(lane, packet);
  // Another flush or a reply usually comes first. A timer for each interval would cost more than
  // the packets that it saves.
  return again ? std::optional(*again + IntervalAt(now)) : std::nullopt;
}

Nanos PeerLanes::IntervalAt(MonoTime now) const {
  return options_.batch_interval == nullptr ? 0 : options_.batch_interval->At(now);
}

std::optional<MonoTime> PeerLanes::HeldUntil(const LaneState& lane, MonoTime now) const {
  if (!lane.ready || lane.waiting.empty() || !lane.only_appends_wait || !lane.pieces.empty() ||
      lane.waiting_bytes >= kFullBatchBytes)
    return std::nullopt;
  const Nanos interval = IntervalAt(now);
  const MonoTime until = lane.sent_at + interval;
  return interval > 0 && now < until ? std::optional(until) : std::nullopt;
}

// A reply that is stuck on the bulk lane nevertheless delays a commit only until the leader's next
// heartbeat, whose reply has the same report and takes the control lane.
Lane PeerLanes::LaneFor(const Message& message, const Peer& peer) const {
  if (IsBulk(TypeOf(message))) return Lane::kBulk;
  const auto* reply = std::get_if<AppendReply>(&message.body);
  if (reply == nullptr || reply->rejected) return Lane::kControl;
  const LaneState& bulk = peer.lanes[static_cast<size_t>(Lane::kBulk)];
  const bool clear = bulk.ready && bulk.pieces.empty() &&
                     bulk.unconfirmed.AllowsReplyBehind(bulk.waiting_bytes, clock_.Now());
  return clear ? Lane::kBulk : Lane::kControl;
}

bool PeerLanes::OnReceived(NodeId from, std::span<const Message> messages) {
  if (messages.empty()) return false;
  const MonoTime now = clock_.Now();
  const std::lock_guard lock(mutex_);
  const auto at = peers_.find(from);
  if (at == peers_.end()) return false;
  LaneState& bulk = at->second.lanes[static_cast<size_t>(Lane::kBulk)];
  for (const Message& message : messages) {
    const auto* reply = std::get_if<AppendReply>(&message.body);
    if (reply == nullptr || reply->rejected) continue;
    bulk.unconfirmed.OnReply(message.group, reply->report.received, now);
    const std::optional<Nanos> interval = load_.OnReply(message.group, reply->report.received, now);
    if (interval && options_.batch_interval != nullptr)
      options_.batch_interval->Propose(*interval, now);
  }
  return bulk.ready && !bulk.waiting.empty() && !HeldUntil(bulk, now);
}

void PeerLanes::Enqueue(Message message) {
  const auto at = peers_.find(message.to.node);
  if (at == peers_.end() || at->second.lost || muted_.contains(at->first))
    return void(++stats_.messages_dropped);
  const Lane lane = LaneFor(message, at->second);
  LaneState& state = at->second.lanes[static_cast<size_t>(lane)];
  const size_t bytes = EntryBytes(message);
  const bool full =
      state.waiting.size() >= options_.max_waiting_messages ||
      (!state.waiting.empty() && state.waiting_bytes + bytes > options_.max_waiting_bytes);
  if (full || !state.up) return void(++stats_.messages_dropped);
  if (TypeOf(message) != MessageType::kAppend) state.only_appends_wait = false;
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
    if (at == peers_.end() || muted_.contains(node)) return;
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

void PeerLanes::SetMuted(std::set<NodeId> nodes) {
  const std::lock_guard lock(mutex_);
  muted_ = std::move(nodes);
}

std::optional<Packet> PeerLanes::Take(NodeId node, Peer& peer, Lane lane) {
  LaneState& state = peer.lanes[static_cast<size_t>(lane)];
  const bool beat = lane == Lane::kControl && peer.heartbeat;
  if (!state.ready || (state.waiting.empty() && state.pieces.empty() && !beat)) return std::nullopt;
  Packet packet{options_.self, node, std::nullopt, {}, {}};
  if (beat) {
    packet.heartbeat = std::exchange(peer.heartbeat, std::nullopt);
    packet.heartbeat->clock = clock_.Wall();
    ++stats_.heartbeats_out;
  }
  state.in_flight.clear();
  // Packets of messages and pieces in turn, so that neither keeps the other out.
  // A piece does not pass a reply, and no reply comes while one waits.
  const bool piece =
      !state.pieces.empty() &&
      (state.waiting.empty() ||
       (!state.piece_went_last && std::ranges::none_of(state.waiting, IsAppendReply)));
  state.piece_went_last = piece;
  state.sent_at = clock_.Now();
  if (piece) {
    const auto* saved = std::get_if<StatePiece>(&state.pieces.front());
    state.unconfirmed.OnSent(
        saved != nullptr ? saved->bytes.size() : EntryBytes(state.pieces.front()), state.sent_at);
    packet.pieces.push_back(std::move(state.pieces.front()));
    state.pieces.pop_front();
  } else {
    TakeMessages(state, &packet);
  }
  state.ready = false;
  ++stats_.packets_out;
  stats_.messages_out += packet.messages.size();
  return packet;
}

void PeerLanes::TakeMessages(LaneState& lane, Packet* packet) {
  size_t bytes = 0;
  bool has_reply = false;
  while (!lane.waiting.empty() && bytes < kPacketBytes &&
         packet->messages.size() < kMaxPacketMessages) {
    Message& next = lane.waiting.front();
    const size_t more = EntryBytes(next);
    if (bytes > 0 && bytes + more > kPacketBytes) break;
    // The receiver reads a whole packet first, so later entries would delay the reply too.
    if (has_reply && more > 0 && !lane.unconfirmed.AllowsReplyBehind(more, lane.sent_at)) break;
    has_reply = has_reply || IsAppendReply(next);
    bytes += more;
    if (more > 0) {
      lane.in_flight.push_back(next.group);
      const Index last = std::get<AppendRequest>(next.body).entries.back().header.last_index;
      lane.unconfirmed.OnSentAppend(more, next.group, last, lane.sent_at);
      load_.OnSent(next.group, last, lane.sent_at);
    }
    packet->messages.push_back(std::move(next));
    lane.waiting.pop_front();
  }
  lane.waiting_bytes -= bytes;
  if (lane.waiting.empty()) lane.only_appends_wait = true;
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
