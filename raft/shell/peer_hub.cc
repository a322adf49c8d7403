// PeerHub: packets in, and the heartbeat of each pair of nodes.
#include "raft/shell/peer_hub.h"

#include <algorithm>
#include <utility>

#include "raft/shell/shard_map.h"
#include "raft/shell/shell_defect.h"

namespace varve::raft {

PeerHub::PeerHub(PeerHubOptions options, Transport& transport, GroupRouter& router,
                 PeerHubListener& listener, Executor& home, const Clock& clock,
                 std::vector<Executor*> shards)
    : options_(options),
      transport_(transport),
      router_(router),
      listener_(listener),
      home_(home),
      clock_(clock),
      shards_(std::move(shards)),
      outbox_(new Outbox{
          {{.self = options.self, .batch_interval = options.batch_interval}, transport, clock},
          home,
          std::vector<std::atomic<bool>>(shards_.size())}),
      lanes_(outbox_->lanes),
      watches_(shards_.size()) {}

size_t PeerHub::ShardIndex(GroupId group) const {
  if (!options_.metadata_shard) return ShardOfGroup(group, shards_.size());
  const size_t last = shards_.size() - 1;
  return group == kMetadataGroup ? last : ShardOfGroup(group, last);
}

void PeerHub::Post(Task task) { home_.Post(lifetime_.Guard(std::move(task))); }

void PeerHub::Start() {
  transport_.SetListener(this);
  Post([this] { Beat(); });
}

void PeerHub::Stop(Task done) {
  transport_.SetListener(nullptr);
  lanes_.SetNodes({});
  home_.Post([this, alive = lifetime_.token(), done = std::move(done)]() mutable {
    if (!alive.expired()) {
      home_.Cancel(timer_);
      lifetime_.End();
    }
    done();
  });
}

void PeerHub::SetPeers(std::map<NodeId, std::string> addresses) {
  Post([this, addresses = std::move(addresses)]() mutable {
    addresses.erase(options_.self);
    for (auto at = peers_.begin(); at != peers_.end();) {
      if (addresses.contains(at->first)) {
        ++at;
        continue;
      }
      SetLive(at->first, at->second, false);
      TellChanges(at->first, at->second.view.Clear());
      at = peers_.erase(at);
    }
    std::set<NodeId> nodes;
    for (const auto& [node, address] : addresses) {
      peers_.try_emplace(node);
      nodes.insert(node);
    }
    lanes_.SetNodes(nodes);
    transport_.SetPeers(addresses);
  });
}

// --- Out

// A packet costs far more than a message in it. So a shard first does what it has at hand: groups
// that tick together, that one packet called, or that one commit of the journal served.
void PeerHub::Send(std::vector<Message> messages) {
  if (messages.empty()) return;
  const size_t shard = ShardIndex(messages.front().group);
  lanes_.Add(std::move(messages));
  if (outbox_->flush_posted[shard].exchange(true)) return;
  shards_[shard]->Post([weak = std::weak_ptr(outbox_), shard] {
    const auto outbox = weak.lock();
    if (outbox == nullptr) return;
    outbox->flush_posted[shard].store(false);
    Flush(outbox);
  });
}

// The timer is not a shard's, because one stalled shard must not hold the appends of the others.
void PeerHub::Flush(const std::shared_ptr<Outbox>& outbox) {
  const std::optional<MonoTime> again = outbox->lanes.Flush();
  if (!again || outbox->flush_timer_armed.exchange(true)) return;
  outbox->home.RunAt(*again, [weak = std::weak_ptr(outbox)] {
    const auto alive = weak.lock();
    if (alive == nullptr) return;
    alive->flush_timer_armed.store(false);
    Flush(alive);
  });
}

void PeerHub::SendPiece(PieceMessage piece) { lanes_.SendPiece(std::move(piece)); }

NodeHeartbeat PeerHub::MakeHeartbeat(NodeId node, const Peer& peer) {
  NodeHeartbeat heartbeat;
  heartbeat.newest = {options_.process_epoch, table_.newest()};
  table_.WriteChanges(peer.acked, &heartbeat);
  heartbeat.known = peer.view.known();
  heartbeat.note = listener_.NoteFor(node);
  heartbeat.recovery_number = listener_.RecoveryNumber();
  return heartbeat;
}

void PeerHub::OnReady(NodeId to, Lane lane) {
  const PeerLanes::Taken taken = lanes_.OnReady(to, lane);
  // Entries that took long were taken all the same: their leader is not to give up on them.
  if (taken.groups.empty() || taken.after < options_.heartbeat_interval) return;
  std::vector<PeerNews> news;
  news.reserve(taken.groups.size());
  for (const GroupId group : taken.groups)
    news.push_back({PeerNews::Kind::kTookBytes, group, to, Term{}});
  router_.Tell(std::move(news));
}

void PeerHub::OnDown(NodeId to, Lane lane, bool refused) {
  if (!lanes_.OnDown(to, lane, refused)) return;
  Post([this, to] {
    if (const auto at = peers_.find(to); at != peers_.end()) OnProcessGone(to, at->second);
  });
}

// --- In

// On a thread of the transport: checksums are verified here, away from the shards.
void PeerHub::OnPacket(NodeId from, Lane /*lane*/, SharedBytes bytes) {
  packets_in_.fetch_add(1, std::memory_order_relaxed);
  bytes_in_.fetch_add(bytes.size(), std::memory_order_relaxed);
  auto packet = DecodePacket(bytes);
  if (!packet.ok() || packet->from != from || packet->to != options_.self) {
    packets_refused_.fetch_add(1, std::memory_order_relaxed);
    return;
  }
  if (!listener_.Admits(from, packet->heartbeat ? &*packet->heartbeat : nullptr)) return;
  if (packet->heartbeat) {
    Post([this, from, heartbeat = *std::move(packet->heartbeat)] { OnHeartbeat(from, heartbeat); });
  }
  if (lanes_.OnReceived(from, packet->messages)) Flush(outbox_);
  if (!packet->messages.empty()) router_.Deliver(std::move(packet->messages));
  if (!packet->pieces.empty()) router_.DeliverPieces(std::move(packet->pieces));
}

void PeerHub::Describe(absl::AnyInvocable<void(std::vector<PeerState>, PeerHubStats)> use) {
  Post([this, use = std::move(use)]() mutable {
    const std::map<NodeId, PeerLanes::State> lanes = lanes_.states();
    std::vector<PeerState> states;
    states.reserve(peers_.size());
    for (const auto& [node, peer] : peers_) {
      const auto at = lanes.find(node);
      const PeerLanes::State lane = at == lanes.end() ? PeerLanes::State{} : at->second;
      states.push_back({node, peer.live, peer.last_heard, peer.view.known().process_epoch,
                        peer.clock_ahead_ms, lane.up, lane.waiting_bytes});
    }
    PeerHubStats stats{lanes_.stats()};
    stats.heartbeats_in = heartbeats_in_;
    stats.stalls = stalls_;
    stats.packets_in = packets_in_.load(std::memory_order_relaxed);
    stats.bytes_in = bytes_in_.load(std::memory_order_relaxed);
    stats.packets_refused = packets_refused_.load(std::memory_order_relaxed);
    use(std::move(states), stats);
  });
}

}  // namespace varve::raft
