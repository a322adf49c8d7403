// PeerHub: which nodes live, which groups their heartbeats vouch for, and who is told when that
// ends.
#include <algorithm>
#include <utility>

#include "raft/heartbeat_pace.h"
#include "raft/shell/peer_hub.h"
#include "raft/shell/shell_defect.h"

namespace varve::raft {

void PeerHub::ArmHeartbeat() {
  timer_ =
      home_.RunAt(clock_.Now() + options_.heartbeat_interval, lifetime_.Guard([this] { Beat(); }));
}

void PeerHub::Beat() {
  const MonoTime now = clock_.Now();
  const MonoTime before = std::exchange(last_beat_, now);
  if (before != MonoTime{}) NoteSilence(std::nullopt, now - before);
  WatchShards();
  CheckSilence();
  if (++beats_ % HeartbeatStretch(peers_.size()) == 0)
    for (const auto& [node, peer] : peers_) lanes_.SendHeartbeat(node, MakeHeartbeat(node, peer));
  ArmHeartbeat();
}

void PeerHub::SendHeartbeatsNow() {
  Post([this] {
    for (const auto& [node, peer] : peers_) lanes_.SendHeartbeat(node, MakeHeartbeat(node, peer));
  });
}

void PeerHub::OnHeartbeat(NodeId from, const NodeHeartbeat& heartbeat) {
  const auto at = peers_.find(from);
  if (at == peers_.end()) return;
  Peer& peer = at->second;
  if (heartbeat.newest < peer.view.known() && !Planted(ShellDefect::kRestartUnnoticed)) {
    if (peer.live) return;      // late, or of a process that is gone
    ForgetProcess(from, peer);  // its disk was wiped: processes and changes are counted anew
  }
  const TableVersion before = peer.view.known();
  ++heartbeats_in_;
  peer.last_heard = clock_.Now();
  peer.clock_ahead_ms = heartbeat.clock - clock_.Wall();
  if (heartbeat.newest.process_epoch > before.process_epoch &&
      !Planted(ShellDefect::kRestartUnnoticed)) {
    // Started anew: it forgot what was not durable, and follows nobody yet.
    WakeGroupsOf(from, peer, /*unheard=*/0);
    peer.acked = 0;
  }
  TellChanges(from, peer.view.Apply(heartbeat));
  const bool of_this_process = heartbeat.known.process_epoch == options_.process_epoch;
  const uint64_t acked =
      of_this_process ? std::min(heartbeat.known.generation, table_.newest()) : 0;
  const bool news = std::exchange(peer.acked, acked) != acked;
  if (!peer.live) SetLive(from, peer, true);
  if (news) OnAcknowledged(from, peer);
  listener_.OnHeartbeat(from, heartbeat);
}

void PeerHub::TellChanges(NodeId node, const LedView::Changes& changes) {
  if (changes.led.empty() && changes.not_led.empty()) return;
  std::vector<PeerNews> news;
  news.reserve(changes.led.size() + changes.not_led.size());
  for (const LedGroup& led : changes.led)
    news.push_back({led.vouched ? PeerNews::Kind::kVouched : PeerNews::Kind::kUnvouched, led.group,
                    node, led.term});
  for (const GroupId group : changes.not_led)
    news.push_back({PeerNews::Kind::kUnvouched, group, node, Term{}});
  router_.Tell(std::move(news));
  listener_.OnLed(node, changes);
}

void PeerHub::OnAcknowledged(NodeId node, Peer& peer) {
  std::vector<PeerNews> news;
  std::erase_if(peer.unconfirmed, [&](GroupId group) {
    if (!Knows(peer, group)) return false;
    news.push_back({PeerNews::Kind::kConfirmed, group, node, led_.at(group).leadership.term});
    return true;
  });
  if (!news.empty()) router_.Tell(std::move(news));
  uint64_t all = table_.newest();
  for (const auto& [id, other] : peers_) all = std::min(all, other.acked);
  table_.ForgetRemovedThrough(all);
}

bool PeerHub::Knows(const Peer& peer, GroupId group) const {
  return peer.live && peer.acked >= led_.at(group).generation && !OnStalledShard(group);
}

// The silence counts for the followers' timers, but no more of it than it takes to be noticed: more
// may be this process's own.
void PeerHub::CheckSilence() {
  const Nanos silence = options_.silence * HeartbeatStretch(peers_.size());
  for (auto& [node, peer] : peers_) {
    if (peer.live && clock_.Now() - *peer.last_heard > silence)
      SetLive(node, peer, false, options_.silence);
  }
}

void PeerHub::SetLive(NodeId node, Peer& peer, bool live, Nanos unheard) {
  if (std::exchange(peer.live, live) == live) return;
  {
    const std::lock_guard lock(live_mutex_);
    live_.erase(node);
    if (live) live_.insert(node);
  }
  if (live) {
    // What it vouched for before it fell silent holds again.
    std::vector<PeerNews> news;
    for (const auto& [group, led] : peer.view.groups())
      if (led.vouched) news.push_back({PeerNews::Kind::kVouched, group, node, led.term});
    if (!news.empty()) router_.Tell(std::move(news));
    OnAcknowledged(node, peer);
  } else {
    WakeGroupsOf(node, peer, unheard);
  }
  listener_.OnLiveness(node, live);
  if (live) router_.TellAll(PeerNews::Kind::kLive, node);
}

bool PeerHub::IsLive(NodeId node) const {
  const std::lock_guard lock(live_mutex_);
  return live_.contains(node);
}

// Once for each change of a node's state, not for each heartbeat.
void PeerHub::WakeGroupsOf(NodeId node, Peer& peer, Nanos unheard) {
  std::vector<PeerNews> news;
  for (const auto& [group, led] : peer.view.groups())
    if (led.vouched) news.push_back({PeerNews::Kind::kUnvouched, group, node, led.term, unheard});
  for (auto& [group, own] : led_) {
    const auto& followers = own.leadership.followers;
    if (std::find(followers.begin(), followers.end(), node) == followers.end()) continue;
    if (own.leadership.vouched) peer.unconfirmed.insert(group);
    news.push_back({PeerNews::Kind::kSilent, group, node, own.leadership.term});
  }
  if (!news.empty()) router_.Tell(std::move(news));
}

// The replicas of a group are told at the same time everywhere, and the core has them campaign one
// after another. All groups are told: whom a node led last, its table may not have said yet.
void PeerHub::OnProcessGone(NodeId node, Peer& peer) {
  SetLive(node, peer, false);
  router_.TellAll(PeerNews::Kind::kLost, node);
  ForgetProcess(node, peer);
}

// Whatever is heard next is another process.
void PeerHub::ForgetProcess(NodeId node, Peer& peer) {
  TellChanges(node, peer.view.Clear());
  peer.view = LedView();
}

// --- Own groups

void PeerHub::SetLeadership(GroupId group, std::optional<Leadership> leadership) {
  Post([this, group, leadership = std::move(leadership)]() mutable {
    ApplyLeadership(group, std::move(leadership));
  });
}

void PeerHub::Ask(GroupId group) {
  Post([this, group] {
    for (const auto& [node, peer] : peers_) {
      const auto row = peer.view.groups().find(group);
      if (!peer.live || row == peer.view.groups().end() || !row->second.vouched) continue;
      router_.Tell({{PeerNews::Kind::kVouched, group, node, row->second.term}});
    }
  });
}

void PeerHub::ApplyLeadership(GroupId group, std::optional<Leadership> leadership) {
  for (auto& [node, peer] : peers_) peer.unconfirmed.erase(group);
  if (!leadership) {
    led_.erase(group);
    table_.Remove(group);
    return;
  }
  OwnGroup& own = led_[group];
  own.leadership = *std::move(leadership);
  PublishRow(group, own);
  if (!own.leadership.vouched) return;
  for (const NodeId node : own.leadership.followers) {
    const auto peer = peers_.find(node);
    if (peer == peers_.end()) continue;  // its first heartbeat makes up for it
    if (Knows(peer->second, group)) {
      router_.Tell({{PeerNews::Kind::kConfirmed, group, node, own.leadership.term}});
    } else {
      peer->second.unconfirmed.insert(group);
    }
  }
}

void PeerHub::PublishRow(GroupId group, OwnGroup& own) {
  table_.Set({group, own.leadership.term, own.leadership.vouched && !OnStalledShard(group)});
  own.generation = table_.GenerationOf(group);
}

// --- Shards

bool PeerHub::OnStalledShard(GroupId group) const { return watches_[ShardIndex(group)].stalled; }

// A group is vouched for only while its shard runs: a leader that hangs must be found out.
void PeerHub::WatchShards() {
  const MonoTime now = clock_.Now();
  for (size_t i = 0; i < shards_.size(); ++i) {
    ShardWatch& watch = watches_[i];
    if (!watch.answered) {
      if (!watch.stalled && now - watch.asked > options_.shard_silence) SetShardStalled(i, true);
      continue;
    }
    watch.answered = false;
    watch.asked = now;
    auto note = lifetime_.GuardOn(home_, [this, i](MonoTime when) { OnShardRan(i, when); });
    shards_[i]->Post([note, &clock = clock_]() mutable { note(clock.Now()); });
  }
}

void PeerHub::OnShardRan(size_t shard, MonoTime when) {
  ShardWatch& watch = watches_[shard];
  watch.answered = true;
  // It may have stood still since right after it was asked the time before.
  NoteSilence(shard, when - watch.asked + options_.heartbeat_interval);
  if (watch.stalled) SetShardStalled(shard, false);
}

void PeerHub::NoteSilence(std::optional<size_t> shard, Nanos length) {
  if (length <= options_.shard_silence) return;
  ++stalls_;
  listener_.OnStall({shard, length, options_.metadata_shard && shard == shards_.size() - 1});
}

void PeerHub::SetShardStalled(size_t shard, bool stalled) {
  watches_[shard].stalled = stalled;
  for (auto& [group, own] : led_)
    if (ShardIndex(group) == shard) PublishRow(group, own);
}

}  // namespace varve::raft
