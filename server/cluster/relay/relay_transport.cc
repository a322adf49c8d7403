#include "server/cluster/relay/relay_transport.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/container/inlined_vector.h"

namespace varve::server {
namespace {

using raft::Lane;

constexpr size_t IndexOf(Lane lane) { return static_cast<size_t>(lane); }

}  // namespace

RelayTransport::RelayTransport(NodeId self, std::unique_ptr<raft::Transport> direct, Executor& home,
                               const Clock& clock)
    : self_(self), direct_(std::move(direct)), home_(home), clock_(clock) {}

RelayTransport::~RelayTransport() { SetListener(nullptr); }

void RelayTransport::SetReceiver(RelayKind kind, Receiver receiver) {
  receivers_[kind] = std::move(receiver);
}

void RelayTransport::SetListener(raft::TransportListener* listener) {
  running_->store(listener != nullptr);
  if (listener == nullptr) return direct_->SetListener(nullptr);
  listener_ = listener;
  direct_->SetListener(this);
  ArmReview();
}

void RelayTransport::SetPeers(const std::map<NodeId, std::string>& peers) {
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [node, peer] : peers_) {
      if (peers.contains(node)) continue;
      links_.Remove(node);
      relays_.erase(node);
    }
    std::erase_if(peers_, [&](const auto& peer) { return !peers.contains(peer.first); });
    for (const auto& [node, address] : peers) {
      links_.Add(node);
      if (const auto [at, added] = peers_.try_emplace(node); added) at->second.inbound.hop = node;
    }
    ApplyRoutes();
  }
  direct_->SetPeers(peers);
}

std::map<NodeId, NodeId> RelayTransport::relays() const {
  const std::lock_guard lock(mutex_);
  return relays_;
}

bool RelayTransport::IsRelayedFrom(NodeId node) const {
  const std::lock_guard lock(mutex_);
  const auto at = peers_.find(node);
  return at != peers_.end() && at->second.inbound.hop != node;
}

std::optional<MonoTime> RelayTransport::LastRefusal(NodeId node) const {
  const std::lock_guard lock(mutex_);
  const auto at = peers_.find(node);
  return at == peers_.end() ? std::nullopt : at->second.refused;
}

bool RelayTransport::HasStopped(NodeId node) const {
  constexpr Nanos kRecently = 3 * kSecond;  // A link tries to connect about once a second.
  const std::optional<MonoTime> refused = LastRefusal(node);
  const MonoTime now = clock_.Now();
  if (!refused || now - *refused > kRecently) return false;
  const std::lock_guard lock(mutex_);
  // In a break of the network, the links fail one by one, and they return one by one.
  return peers_.contains(node) && !links_.ShowsLife(node, now) &&
         links_.HasWitnesses(node, now - kRecently, now);
}

bool RelayTransport::IsConnected(NodeId node) const {
  const std::lock_guard lock(mutex_);
  return peers_.contains(node) && links_.IsConnected(node, Lane::kControl);
}

void RelayTransport::ArmReview() {
  home_.RunAt(clock_.Now() + LinkTable::kReviewInterval, [this, running = running_] {
    if (running->load()) Review();
  });
}

// A report normally shares the packet of a node heartbeat. To a relayed broker it travels alone, to
// find out when the link works again.
void RelayTransport::Review() {
  std::vector<NodeId> nodes;
  {
    const std::lock_guard lock(mutex_);
    links_.Review(clock_.Now());
    ApplyRoutes();
    nodes.reserve(peers_.size());
    for (auto& [node, peer] : peers_) {
      nodes.push_back(node);
      peer.report_due = true;
      RelayOutbox& outbox = peer.outboxes[IndexOf(Lane::kControl)];
      if (relays_.contains(node) && outbox.ready()) outbox.AddFrame({ReportTo(node, peer), {}});
    }
  }
  for (const NodeId node : nodes)
    for (const Lane lane : {Lane::kControl, Lane::kBulk})
      Pump(node, lane, std::unique_lock(mutex_));
  ArmReview();
}

void RelayTransport::ApplyRoutes() {
  for (auto& [node, peer] : peers_) {
    const auto relay = relays_.find(node);
    const NodeId before = relay == relays_.end() ? node : relay->second;
    const NodeId hop = links_.NextHop(node);
    if (hop == before) continue;
    ++peer.generation;
    peer.report_due = true;
    if (const auto former = peers_.find(before); former != peers_.end())
      for (RelayOutbox& outbox : former->second.outboxes) outbox.DropPackets(node);
    relays_.erase(node);
    if (hop != node) {
      relays_[node] = hop;
    } else if (links_.IsConnected(node, Lane::kControl)) {
      // An empty packet tells the receiver at once to accept the direct queue stream again.
      peer.outboxes[IndexOf(Lane::kControl)].AddFrame(
          {EncodeRelayHeader({RelayKind::kPacket, self_, node, peer.generation}), {}});
    }
  }
}

std::string RelayTransport::ReportTo(NodeId node, Peer& peer) {
  peer.report_due = false;
  RelayHeader header{RelayKind::kReport, self_, node, peer.generation};
  header.report = links_.ReportFor(node, clock_.Now());
  return EncodeRelayHeader(header);
}

void RelayTransport::Send(NodeId to, Lane lane, raft::OutgoingPacket packet) {
  std::unique_lock lock(mutex_);
  const auto at = peers_.find(to);
  if (at == peers_.end()) return;
  Peer& peer = at->second;
  peer.asked[IndexOf(lane)] = false;
  const NodeId hop = links_.NextHop(to);
  if (!links_.IsConnected(hop, lane)) return;
  if (hop != to) {
    packet.head.insert(0, EncodeRelayHeader({RelayKind::kPacket, self_, to, peer.generation}));
  } else if (lane == Lane::kControl && peer.report_due) {
    packet.head.insert(0, ReportTo(to, peer));
  }
  peers_.at(hop).outboxes[IndexOf(lane)].AddPacket(to, std::move(packet));
  Pump(hop, lane, std::move(lock));
}

bool RelayTransport::SendMessage(NodeId to, RelayKind kind, std::string message) {
  const SharedBytes bytes = SharedBytes::Take(std::move(message));
  std::unique_lock lock(mutex_);
  if (!running_->load() || !peers_.contains(to) || bytes.size() > kMaxRelayedMessageBytes)
    return false;
  const NodeId hop = links_.NextHop(to);
  if (!links_.IsConnected(hop, Lane::kBulk)) return false;
  RelayOutbox& outbox = peers_.at(hop).outboxes[IndexOf(Lane::kBulk)];
  if (!outbox.HasRoom(bytes.size())) return false;
  RelayHeader header{kind,
                     self_,
                     to,
                     peers_.at(to).generation,
                     ++last_message_,
                     static_cast<uint32_t>(bytes.size())};
  do {
    const size_t size = std::min(kRelayChunkBytes, bytes.size() - header.position);
    outbox.AddFrame({EncodeRelayHeader(header), {bytes.Slice(header.position, size)}});
    header.position += static_cast<uint32_t>(size);
  } while (header.position < header.size);
  Pump(hop, Lane::kBulk, std::move(lock));
  return true;
}

void RelayTransport::Forward(NodeId to, Lane lane, const SharedBytes& frame) {
  std::unique_lock lock(mutex_);
  const auto at = peers_.find(to);
  if (at == peers_.end() || !links_.IsConnected(to, lane)) return;
  at->second.outboxes[IndexOf(lane)].AddFrame({{}, {frame}});
  Pump(to, lane, std::move(lock));
}

void RelayTransport::Pump(NodeId hop, Lane lane, std::unique_lock<std::mutex> lock) {
  const auto at = peers_.find(hop);
  if (at == peers_.end()) return;
  RelayOutbox& outbox = at->second.outboxes[IndexOf(lane)];
  if (!outbox.ready()) return;
  absl::InlinedVector<NodeId, 4> asking;
  const auto ask = [&](NodeId node) {
    if (!outbox.HasPacket(node) && !std::exchange(peers_.at(node).asked[IndexOf(lane)], true))
      asking.push_back(node);
  };
  if (!relays_.contains(hop)) ask(hop);
  for (const auto& [node, relay] : relays_)
    if (relay == hop) ask(node);
  std::optional<raft::OutgoingPacket> next = outbox.Take();
  lock.unlock();
  if (next) direct_->Send(hop, lane, *std::move(next));
  for (const NodeId node : asking) listener_->OnReady(node, lane);
}

void RelayTransport::OnReady(NodeId hop, Lane lane) {
  std::unique_lock lock(mutex_);
  const auto at = peers_.find(hop);
  if (at == peers_.end()) return;
  links_.NoteConnection(hop, lane, true);
  at->second.refused.reset();
  at->second.outboxes[IndexOf(lane)].SetReady();
  Pump(hop, lane, std::move(lock));
}

void RelayTransport::OnDown(NodeId hop, Lane lane, bool refused) {
  RelayOutbox dropped;  // destroyed without the lock
  {
    const std::lock_guard lock(mutex_);
    const auto at = peers_.find(hop);
    if (at == peers_.end()) return;
    std::swap(dropped, at->second.outboxes[IndexOf(lane)]);
    links_.NoteConnection(hop, lane, false);
    if (refused) {
      at->second.refused = clock_.Now();
      links_.NoteRefused(hop, clock_.Now());
    }
    ApplyRoutes();
    if (relays_.contains(hop)) return;
  }
  listener_->OnDown(hop, lane, refused);
  // Only now, because that call also voids an OnReady that another thread has made meanwhile.
  const std::lock_guard lock(mutex_);
  if (const auto at = peers_.find(hop); at != peers_.end()) at->second.asked[IndexOf(lane)] = false;
}

// A restarted sender counts its routes from 0 again, so a route loses its rank when it is silent.
bool RelayTransport::Admit(Peer& sender, NodeId hop, uint32_t generation) {
  const Inbound& last = sender.inbound;
  const MonoTime now = clock_.Now();
  if (hop != last.hop && generation < last.generation && now - last.used < kSecond) return false;
  sender.inbound = {hop, generation, now};
  return true;
}

// Raft accepts the entries on the bulk lane in any order.
void RelayTransport::OnPacket(NodeId hop, Lane lane, SharedBytes bytes) {
  const bool is_frame = IsRelayFrame(bytes.view());
  if (lane == Lane::kControl) {
    const std::lock_guard lock(mutex_);
    if (const auto at = peers_.find(hop); at != peers_.end()) {
      links_.NoteHeard(hop, clock_.Now());
      if (!is_frame && !Admit(at->second, hop, at->second.reported_generation)) return;
    }
  }
  if (is_frame) return OnFrame(hop, lane, bytes);
  listener_->OnPacket(hop, lane, std::move(bytes));
}

void RelayTransport::OnFrame(NodeId hop, Lane lane, const SharedBytes& frame) {
  SharedBytes payload;
  std::optional<RelayHeader> header = DecodeRelayFrame(frame, &payload);
  // The listener refuses and counts it, like any malformed packet.
  if (!header) return listener_->OnPacket(hop, lane, frame);
  const bool is_report = header->kind == RelayKind::kReport;
  if (header->to != self_) {
    // Only the first hop forwards, so no frame can circle.
    if (header->from == hop && !is_report) Forward(header->to, lane, frame);
    return;
  }
  {
    const std::lock_guard lock(mutex_);
    const auto at = peers_.find(header->from);
    if (at == peers_.end() || (is_report && header->from != hop)) return;
    if (is_report) {
      links_.NoteReport(hop, std::move(header->report));
      at->second.reported_generation = header->generation;
      if (payload.empty()) return;
    }
    if (!Admit(at->second, hop, header->generation)) return;
    if (header->kind > RelayKind::kPacket) return TakeChunk(at->second, *header, payload.view());
  }
  if (!payload.empty()) listener_->OnPacket(header->from, lane, std::move(payload));
}

void RelayTransport::TakeChunk(Peer& sender, const RelayHeader& header, std::string_view chunk) {
  std::optional<std::string> whole = sender.messages.Take(header, chunk);
  const auto receiver = receivers_.find(header.kind);
  if (!whole || receiver == receivers_.end()) return;
  home_.Post([running = running_, receive = &receiver->second, from = header.from,
              message = *std::move(whole)]() mutable {
    if (running->load()) (*receive)(from, std::move(message));
  });
}

}  // namespace varve::server
