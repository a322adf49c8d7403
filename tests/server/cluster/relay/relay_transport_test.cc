#include "server/cluster/relay/relay_transport.h"

#include <gtest/gtest.h>

#include <set>

#include "tests/support/sim_network.h"

namespace varve::server::relay_transport_test {
namespace {

using raft::Lane;
using Relays = std::map<NodeId, NodeId>;
constexpr NodeId kA{1}, kB{2}, kC{3};

// Sends numbered heartbeats, and checks that those of the others arrive in order.
struct Node final : raft::TransportListener {
  void OnPacket(NodeId from, Lane /*lane*/, SharedBytes bytes) override {
    ASSERT_FALSE(IsRelayFrame(bytes.view()));
    const int number = std::stoi(std::string(bytes.view()));
    EXPECT_GT(number, heard[from]);
    heard[from] = number;
  }
  void OnReady(NodeId to, Lane lane) override {
    if (lane == Lane::kControl) ready.insert(to);
  }
  void OnDown(NodeId to, Lane lane, bool refused) override {
    if (lane == Lane::kControl) ready.erase(to);
    if (refused) gone.insert(to);
  }

  std::map<NodeId, int> heard;
  std::set<NodeId> ready, gone;
  std::vector<std::string> messages;
  RelayTransport* relay = nullptr;
  std::unique_ptr<raft::Transport> transport;
};

class RelayTransportTest : public testing::Test {
 protected:
  void Start() {
    for (const NodeId id : {kA, kB, kC}) {
      Node& node = nodes_[id];
      node.transport = network_.NewTransport(id);
      auto relay = std::make_unique<RelayTransport>(id, std::move(node.transport), *home_,
                                                    scheduler_.clock());
      relay->SetReceiver(RelayKind::kCall, [&node](NodeId, const std::string& message) {
        node.messages.push_back(message);
      });
      node.relay = relay.get();
      node.transport = std::move(relay);
      node.transport->SetListener(&node);
      std::map<NodeId, std::string> peers = {{kA, "a"}, {kB, "b"}, {kC, "c"}};
      peers.erase(id);
      node.transport->SetPeers(peers);
    }
    Beat(10);
  }
  void Beat(int times) {
    for (int i = 0; i < times; ++i) {
      ++beat_;
      for (auto& [id, node] : nodes_) {
        for (const NodeId to : std::exchange(node.ready, {}))
          node.transport->Send(to, Lane::kControl, {std::to_string(beat_), {}});
      }
      scheduler_.RunFor(100 * kMillisecond);
    }
  }
  void CutAndWait() {
    network_.Cut(kA, kB);
    Beat(30);
  }

  SimScheduler scheduler_{1};
  sim::SimNetwork network_{scheduler_, {}};
  std::unique_ptr<Executor> home_ = scheduler_.NewExecutor("home");
  std::map<NodeId, Node> nodes_;
  int beat_ = 0;
};

TEST_F(RelayTransportTest, WorkingLinksCarryNoExtraPackets) {
  Start();
  const uint64_t before = network_.stats().packets;
  Beat(10);
  EXPECT_EQ(network_.stats().packets - before, 60u);
}

TEST_F(RelayTransportTest, AOneWayCutMovesBothDirectionsUntilItHeals) {
  Start();
  CutAndWait();
  EXPECT_EQ(nodes_[kA].relay->relays(), (Relays{{kB, kC}}));
  EXPECT_EQ(nodes_[kB].relay->relays(), (Relays{{kA, kC}}));
  EXPECT_EQ(nodes_[kB].heard[kA], beat_);
  network_.Heal();
  Beat(50);
  EXPECT_TRUE(nodes_[kB].relay->IsRelayedFrom(kA));
  Beat(50);
  EXPECT_FALSE(nodes_[kB].relay->IsRelayedFrom(kA));
  EXPECT_EQ(nodes_[kB].heard[kA], beat_);
  EXPECT_EQ(network_.stats().unasked, 0u);
}

TEST_F(RelayTransportTest, MessagesArriveWholeAndInOrder) {
  Start();
  CutAndWait();
  const std::vector<std::string> sent = {"first", std::string(10 << 20, 'x') + "y", "", "last"};
  for (const std::string& message : sent)
    nodes_[kA].relay->SendMessage(kB, RelayKind::kCall, message);
  Beat(3);
  EXPECT_TRUE(nodes_[kB].messages == sent);
  EXPECT_TRUE(nodes_[kC].messages.empty());
}

TEST_F(RelayTransportTest, AHealedLinkIsUsedAtOnceWhenTheRelayDies) {
  Start();
  CutAndWait();
  network_.Heal();
  Beat(10);
  nodes_.erase(kC);
  Beat(3);
  EXPECT_EQ(nodes_[kB].heard[kA], beat_);
}

TEST_F(RelayTransportTest, ADeadBrokerIsReportedAtOnceAndGetsNoRelay) {
  Start();
  nodes_.erase(kB);
  scheduler_.RunFor(kMillisecond);
  EXPECT_TRUE(nodes_[kA].gone.contains(kB));
  Beat(30);
  EXPECT_TRUE(nodes_[kA].relay->relays().empty());
}

TEST(RelayFrameTest, MalformedFramesAreRefused) {
  const auto decodes = [](const std::string& bytes) {
    SharedBytes payload;
    return DecodeRelayFrame(SharedBytes::Copy(bytes), &payload).has_value();
  };
  const std::string chunk = EncodeRelayHeader({RelayKind::kQueue, kA, kB, 1, 7, 5, 3});
  const std::string report =
      EncodeRelayHeader({RelayKind::kReport, kA, kB, 1, 0, 0, 0, {true, {kB, kC}}});
  for (const std::string& whole : {chunk, report}) {
    EXPECT_TRUE(decodes(whole + "ab"));
    for (size_t size = 0; size < whole.size(); ++size) EXPECT_FALSE(decodes(whole.substr(0, size)));
  }
  EXPECT_FALSE(decodes(chunk + "abc"));
  EXPECT_FALSE(decodes(EncodeRelayHeader({RelayKind{6}, kA, kB})));
  EXPECT_FALSE(
      decodes(EncodeRelayHeader({RelayKind::kQueue, kA, kB, 1, 7, kMaxRelayedMessageBytes + 1})));
}

TEST(RelayFrameTest, AMessageThatLostAChunkIsDropped) {
  RelayedMessageReader reader;
  const auto take = [&](uint32_t message, uint32_t position, std::string_view chunk) {
    return reader.Take({RelayKind::kQueue, kA, kB, 1, message, 2, position}, chunk);
  };
  EXPECT_FALSE(take(1, 0, "a"));
  EXPECT_FALSE(take(2, 1, "d"));
  EXPECT_FALSE(take(3, 0, "e"));
  EXPECT_EQ(take(3, 1, "f"), "ef");
}

}  // namespace
}  // namespace varve::server::relay_transport_test
