// PeerHub: one node's links to the others: keeps one heartbeat for each pair of nodes, and says
// which nodes live. Messages of its groups go through its lanes. docs/internals/peer_protocol.md.
#ifndef VARVE_RAFT_SHELL_PEER_HUB_H_
#define VARVE_RAFT_SHELL_PEER_HUB_H_

#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "raft/shell/group_peers.h"
#include "raft/shell/led_table.h"
#include "raft/shell/peer_lanes.h"
#include "raft/transport.h"

namespace varve::raft {

struct PeerHubOptions {
  NodeId self;
  uint64_t process_epoch = 0;
  Nanos heartbeat_interval = 100 * kMillisecond;
  // Without a heartbeat for so long, a node's groups count time for themselves again. A large
  // cluster multiplies this and the interval by its HeartbeatStretch.
  Nanos silence = 350 * kMillisecond;
  // A shard that does not run a task for so long is not vouched for.
  Nanos shard_silence = 500 * kMillisecond;
  // Whether the last shard runs the metadata group and no other.
  bool metadata_shard = false;
  // See PeerLanesOptions.
  std::shared_ptr<BatchInterval> batch_interval = nullptr;
};

// An executor ran nothing of the hub's for longer than `shard_silence`, and does again: a task of
// it took long, too many waited, or the machine had no processor for it.
struct ExecutorStall {
  std::optional<size_t> shard;  // none: the hub's own executor
  Nanos length = 0;  // since it was last heard of, so up to a heartbeat interval too much
  bool metadata_shard = false;
};

// What else the node learns of the others, and of itself. Called on the hub's executor; must not
// block.
class PeerHubListener {
 public:
  virtual ~PeerHubListener() = default;
  virtual void OnHeartbeat(NodeId from, const NodeHeartbeat& heartbeat) = 0;
  // Who leads what, as that node says.
  virtual void OnLed(NodeId node, const LedView::Changes& changes) = 0;
  virtual void OnLiveness(NodeId node, bool live) = 0;
  // What goes with the next heartbeat to the node, at most kMaxNoteBytes.
  virtual std::string NoteFor(NodeId node) = 0;
  // Once for each stall, when it is over.
  virtual void OnStall(const ExecutorStall& stall) = 0;
  // Whether a packet of the node counts. `heartbeat` is null if the packet has none. Unlike the
  // other methods, it runs on the transport's threads.
  virtual bool Admits(NodeId /*from*/, const NodeHeartbeat* /*heartbeat*/) { return true; }
  // For the next heartbeats.
  [[nodiscard]] virtual uint64_t RecoveryNumber() const { return 0; }
};

struct PeerHubStats : PeerLanesStats {
  uint64_t packets_in = 0, bytes_in = 0, packets_refused = 0;
  uint64_t heartbeats_in = 0;
  uint64_t stalls = 0;  // of the shards and of the hub's own executor
};

// A node as the hub sees it.
struct PeerState {
  NodeId node;
  bool live = false;
  std::optional<MonoTime> last_heard;  // never: none
  uint64_t process_epoch = 0;
  int64_t clock_ahead_ms = 0;  // of ours, by its last heartbeat; the way here makes it seem less
  std::array<bool, kLanes> lanes_up{};
  size_t waiting_bytes = 0;  // of entries, for its bulk lane
};

// Thread-safe facade of what runs on its executor `home`. Messages do not pass that: they go out on
// the threads of those who send them, and come in on the transport's, which decode them, verify
// their entries and hand them to the shards.
class PeerHub final : public GroupPeers, private TransportListener {
 public:
  // All must outlive the hub. `shards` are watched; ShardOfGroup picks a group's among
  // those that are not a metadata shard. Destroy it after Stop, or when `home` runs nothing.
  PeerHub(PeerHubOptions options, Transport& transport, GroupRouter& router,
          PeerHubListener& listener, Executor& home, const Clock& clock,
          std::vector<Executor*> shards);

  void Start();
  // No traffic from here on; `done` runs on `home`.
  void Stop(Task done);
  void SetPeers(std::map<NodeId, std::string> addresses);
  // These nodes get only heartbeats. Call it on any thread.
  void SetMuted(std::set<NodeId> nodes) { lanes_.SetMuted(std::move(nodes)); }
  // Sends an extra heartbeat to every node, for a note that cannot wait for the next one.
  void SendHeartbeatsNow();
  void Send(std::vector<Message> messages) override;
  void SendPiece(PieceMessage piece) override;
  void SetLeadership(GroupId group, std::optional<Leadership> leadership) override;
  void Ask(GroupId group) override;
  [[nodiscard]] bool IsLive(NodeId node) const override;
  // `use` runs on `home`.
  void Describe(absl::AnyInvocable<void(std::vector<PeerState>, PeerHubStats)> use);

 private:
  struct Peer {
    bool live = false;
    std::optional<MonoTime> last_heard;
    LedView view;
    uint64_t acked = 0;             // generation of our table that it knows
    std::set<GroupId> unconfirmed;  // that we vouch for to it, and that were not told that it knows
    int64_t clock_ahead_ms = 0;
  };
  // Tasks of the shards and of `home` hold it weakly.
  struct Outbox {
    PeerLanes lanes;
    Executor& home;
    std::vector<std::atomic<bool>> flush_posted;  // by shard
    std::atomic<bool> flush_timer_armed = false;
  };
  struct OwnGroup {
    Leadership leadership;
    uint64_t generation = 0;  // of its row in the table
  };

  [[nodiscard]] size_t ShardIndex(GroupId group) const;
  static void Flush(const std::shared_ptr<Outbox>& outbox);

  // Transport's threads.
  void OnPacket(NodeId from, Lane lane, SharedBytes bytes) override;
  void OnReady(NodeId to, Lane lane) override;
  void OnDown(NodeId to, Lane lane, bool refused) override;

  // On `home`.
  void Post(Task task);
  [[nodiscard]] NodeHeartbeat MakeHeartbeat(NodeId node, const Peer& peer);
  void ArmHeartbeat();
  void Beat();
  void OnHeartbeat(NodeId from, const NodeHeartbeat& heartbeat);
  void TellChanges(NodeId node, const LedView::Changes& changes);
  void OnAcknowledged(NodeId node, Peer& peer);
  [[nodiscard]] bool Knows(const Peer& peer, GroupId group) const;
  void CheckSilence();
  void SetLive(NodeId node, Peer& peer, bool live, Nanos unheard = 0);
  // Groups that the node vouched for count for themselves; groups that we lead with it are woken.
  void WakeGroupsOf(NodeId node, Peer& peer, Nanos unheard);
  void OnProcessGone(NodeId node, Peer& peer);
  void ForgetProcess(NodeId node, Peer& peer);
  void ApplyLeadership(GroupId group, std::optional<Leadership> leadership);
  void PublishRow(GroupId group, OwnGroup& own);
  void WatchShards();
  void OnShardRan(size_t shard, MonoTime when);
  void NoteSilence(std::optional<size_t> shard, Nanos length);
  void SetShardStalled(size_t shard, bool stalled);
  [[nodiscard]] bool OnStalledShard(GroupId group) const;

  const PeerHubOptions options_;
  Transport& transport_;
  GroupRouter& router_;
  PeerHubListener& listener_;
  Executor& home_;
  const Clock& clock_;
  const std::vector<Executor*> shards_;
  const std::shared_ptr<Outbox> outbox_;
  PeerLanes& lanes_;  // of outbox_

  std::map<NodeId, Peer> peers_;
  mutable std::mutex live_mutex_;
  std::set<NodeId> live_;  // a copy of Peer::live for the shards
  LedTable table_;
  std::map<GroupId, OwnGroup> led_;
  struct ShardWatch {
    MonoTime asked;
    bool answered = true;
    bool stalled = false;
  };
  std::vector<ShardWatch> watches_;
  uint64_t heartbeats_in_ = 0, stalls_ = 0;
  // Of what comes in, on the transport's threads.
  std::atomic<uint64_t> packets_in_{0}, bytes_in_{0}, packets_refused_{0};
  TimerId timer_;
  MonoTime last_beat_;
  int64_t beats_ = 0;
  Lifetime lifetime_;  // guards the tasks of `home`, and ends at Stop
};

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_PEER_HUB_H_
