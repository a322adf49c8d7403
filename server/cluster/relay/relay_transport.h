// RelayTransport: routes around a cut link through a third broker. docs/internals/relaying.md.
#ifndef VARVE_SERVER_CLUSTER_RELAY_RELAY_TRANSPORT_H_
#define VARVE_SERVER_CLUSTER_RELAY_RELAY_TRANSPORT_H_

#include <array>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "common/env/executor.h"
#include "raft/transport.h"
#include "server/cluster/relay/link_table.h"
#include "server/cluster/relay/relay_outbox.h"

namespace varve::server {

// Wraps the transport that holds the connections. Its listener sees a relayed broker as connected,
// and must accept overlapping calls, some of them on `home`. It also carries messages to relayed
// brokers, in order and at most once.
//
// Thread-safe; it holds no lock while it calls out. Destroy it after `home` has run a task that was
// posted after SetListener(nullptr), or when `home` runs nothing any more.
class RelayTransport final : public raft::Transport, private raft::TransportListener {
 public:
  // Runs on `home`.
  using Receiver = std::function<void(NodeId from, std::string message)>;

  RelayTransport(NodeId self, std::unique_ptr<raft::Transport> direct, Executor& home,
                 const Clock& clock);
  ~RelayTransport() override;

  // Before SetListener.
  void SetReceiver(RelayKind kind, Receiver receiver);
  void SetListener(raft::TransportListener* listener) override;
  void SetPeers(const std::map<NodeId, std::string>& peers) override;
  void Send(NodeId to, raft::Lane lane, raft::OutgoingPacket packet) override;
  // Takes at most kMaxRelayedMessageBytes, and may lose them. Returns false if it sends nothing.
  bool SendMessage(NodeId to, RelayKind kind, std::string message);

  // The relay of each broker that has one.
  [[nodiscard]] std::map<NodeId, NodeId> relays() const;
  // Whether the node sends to this broker through a relay.
  [[nodiscard]] bool IsRelayedFrom(NodeId node) const;
  // Whether this broker's own control connection to the node is up.
  [[nodiscard]] bool IsConnected(NodeId node) const;
  // When the node's host last refused a connection, unless one has succeeded since.
  [[nodiscard]] std::optional<MonoTime> LastRefusal(NodeId node) const;
  // Whether the node's host refuses connections and no broker hears the node. A firewall that
  // rejects all of the node's traffic looks the same.
  [[nodiscard]] bool HasStopped(NodeId node) const;

 private:
  // A route by which a broker's traffic arrives.
  struct Inbound {
    NodeId hop;
    uint32_t generation = 0;
    MonoTime used;
  };
  struct Peer {
    bool report_due = false;
    uint32_t generation = 0;                 // of the route to it
    std::array<bool, raft::kLanes> asked{};  // the listener may send it a packet
    std::array<RelayOutbox, raft::kLanes> outboxes;
    uint32_t reported_generation = 0;  // applies to the bare packets on its control connection
    Inbound inbound;
    RelayedMessageReader messages;
    std::optional<MonoTime> refused;
  };

  void OnPacket(NodeId hop, raft::Lane lane, SharedBytes bytes) override;
  void OnReady(NodeId hop, raft::Lane lane) override;
  void OnDown(NodeId hop, raft::Lane lane, bool refused) override;
  void OnFrame(NodeId hop, raft::Lane lane, const SharedBytes& frame);
  void Forward(NodeId to, raft::Lane lane, const SharedBytes& frame);
  void ArmReview();
  void Review();
  // If the connection is ready, sends what waits for it and asks the listener for more.
  void Pump(NodeId hop, raft::Lane lane, std::unique_lock<std::mutex> lock);

  // These require the mutex.
  void ApplyRoutes();
  [[nodiscard]] std::string ReportTo(NodeId node, Peer& peer);
  // False for what a newer route has overtaken.
  bool Admit(Peer& sender, NodeId hop, uint32_t generation);
  void TakeChunk(Peer& sender, const RelayHeader& header, std::string_view chunk);

  const NodeId self_;
  const std::unique_ptr<raft::Transport> direct_;
  Executor& home_;
  const Clock& clock_;
  std::map<RelayKind, Receiver> receivers_;
  raft::TransportListener* listener_ = nullptr;
  // Tasks on `home` hold it, and do nothing once it is false.
  const std::shared_ptr<std::atomic<bool>> running_ = std::make_shared<std::atomic<bool>>(false);

  mutable std::mutex mutex_;  // guards the rest
  LinkTable links_;
  std::map<NodeId, Peer> peers_;
  std::map<NodeId, NodeId> relays_;
  uint32_t last_message_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_RELAY_RELAY_TRANSPORT_H_
