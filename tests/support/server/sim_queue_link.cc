#include <algorithm>

#include "tests/support/server/sim_cluster.h"
#include "varve/state/v1/queue_link.pb.h"

namespace varve::server {

class SimPeerCalls::Link final : public QueueLink {
 public:
  Link(SimPeerCalls& calls, NodeId node, sim::SimNetwork& network)
      : calls_(calls), node_(node), network_(network) {}

  void SetReceiver(Receiver receiver) override {
    calls_.queue_receivers_[node_] = std::move(receiver);
  }

  void Send(NodeId to, const std::string& /*address*/,
            const state::v1::LinkPacket& packet) override {
    const uint64_t connection = network_.ConnectionOf(node_, to);
    calls_.scheduler_.Trace("queue packet", packet.ByteSizeLong());
    if (connection == 0) return;
    MonoTime& arrival = last_arrivals_[to];
    arrival = std::max(arrival, calls_.scheduler_.Now() + network_.Delay());
    calls_.executor_->RunAt(arrival, [&calls = calls_, &network = network_, from = node_, to,
                                      connection, copy = packet]() mutable {
      const Receiver& receiver = calls.queue_receivers_[to];
      if (receiver && network.ConnectionOf(from, to) == connection) receiver(from, copy);
    });
  }

 private:
  SimPeerCalls& calls_;
  const NodeId node_;
  sim::SimNetwork& network_;
  std::map<NodeId, MonoTime> last_arrivals_;
};

std::unique_ptr<QueueLink> SimPeerCalls::NewQueueLink(NodeId node, sim::SimNetwork& network) {
  return std::make_unique<Link>(*this, node, network);
}

}  // namespace varve::server
