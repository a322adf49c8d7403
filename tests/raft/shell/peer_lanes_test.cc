// PeerLanes: what gathers goes together, and what is stale does not go.
#include "raft/shell/peer_lanes.h"

#include <gtest/gtest.h>

#include <condition_variable>
#include <thread>

#include "common/env/clock.h"
#include "common/record/record_batch_builder.h"

namespace varve::raft {
namespace {

constexpr NodeId kHere{1}, kThere{2};
constexpr Lane kControl = Lane::kControl;

// Keeps what is sent.
class KeepingTransport final : public Transport {
 public:
  void SetListener(TransportListener* /*listener*/) override {}
  void SetPeers(const std::map<NodeId, std::string>& /*peers*/) override {}
  void Send(NodeId to, Lane lane, OutgoingPacket packet) override {
    std::string bytes = std::move(packet.head);
    for (const SharedBytes& part : packet.parts) bytes.append(part.view());
    auto decoded = DecodePacket(SharedBytes::Copy(bytes));
    ASSERT_TRUE(decoded.ok()) << decoded.status();
    EXPECT_EQ(decoded->to, to);
    const std::lock_guard lock(mutex);
    packets.emplace_back(lane, *std::move(decoded));
    came.notify_all();
  }
  std::mutex mutex;
  std::condition_variable came;
  std::vector<std::pair<Lane, Packet>> packets;
};

Message Probe(uint64_t group, uint64_t term) {
  return {
      GroupId{group}, {kHere, ReplicaEpoch{1}}, {kThere, ReplicaEpoch{1}}, Term{term}, Heartbeat{}};
}

class PeerLanesTest : public ::testing::Test {
 protected:
  PeerLanesTest() { lanes.SetNodes({kThere}); }
  void Send(Message message) {
    lanes.Add({std::move(message)});
    lanes.Flush();
  }

  KeepingTransport transport;
  PeerLanes lanes{{kHere}, transport, RealClock()};
};

TEST_F(PeerLanesTest, WhatGathersWhileAPacketIsUnderWayGoesTogether) {
  lanes.OnReady(kThere, kControl);
  for (uint64_t i = 1; i <= 5; ++i) Send(Probe(i, 1));
  ASSERT_EQ(transport.packets.size(), 1u);
  EXPECT_EQ(transport.packets[0].second.messages.size(), 1u);
  lanes.OnReady(kThere, kControl);
  ASSERT_EQ(transport.packets.size(), 2u);
  EXPECT_EQ(transport.packets[1].second.messages.size(), 4u);
  lanes.OnReady(kThere, kControl);
  EXPECT_EQ(transport.packets.size(), 2u);  // nothing waits
  EXPECT_EQ(lanes.stats().messages_out, 5u);
}

TEST_F(PeerLanesTest, WhatIsAddedGoesWithTheFlush) {
  lanes.OnReady(kThere, kControl);
  for (uint64_t i = 1; i <= 3; ++i) lanes.Add({Probe(i, 1)});
  EXPECT_TRUE(transport.packets.empty());
  lanes.Flush();
  ASSERT_EQ(transport.packets.size(), 1u);
  EXPECT_EQ(transport.packets[0].second.messages.size(), 3u);
}

Message AppendOf(uint64_t group, size_t bytes) {
  RecordBatchBuilder builder;
  EXPECT_TRUE(builder.Add(WallTime{5}, {}, std::string(bytes, 'v')).ok());
  EntryHeader header;
  header.group = GroupId{group};
  header.first_index = header.last_index = Index{1};
  header.term = Term{1};
  AppendRequest append;
  append.entries.push_back(FrameBuffer::Copy(*builder.Build()).Seal(header));
  Message out = Probe(group, 1);
  out.body = std::move(append);
  return out;
}

TEST_F(PeerLanesTest, APacketHoldsAtMost256KiBOrOneMessage) {
  constexpr size_t kKiB = limits::kKiB;
  lanes.OnReady(kThere, Lane::kBulk);
  uint64_t group = 0;
  for (const size_t bytes : {kKiB, 100 * kKiB, 100 * kKiB, 100 * kKiB, 300 * kKiB, kKiB})
    Send(AppendOf(++group, bytes));
  for (int i = 0; i < 6; ++i) lanes.OnReady(kThere, Lane::kBulk);
  std::vector<size_t> packed;
  for (const auto& [lane, packet] : transport.packets) packed.push_back(packet.messages.size());
  EXPECT_EQ(packed, (std::vector<size_t>{1, 2, 1, 1, 1}));
}

TEST_F(PeerLanesTest, ALaneThatIsDownTakesNothing) {
  Send(Probe(1, 1));
  lanes.OnReady(kThere, kControl);
  Send(Probe(2, 1));
  Send(Probe(3, 1));  // waits
  EXPECT_FALSE(lanes.OnDown(kThere, kControl, false));
  Send(Probe(4, 1));
  lanes.OnReady(kThere, kControl);
  ASSERT_EQ(transport.packets.size(), 1u);
  EXPECT_EQ(transport.packets[0].second.messages[0].group, GroupId{2});
  EXPECT_EQ(lanes.stats().messages_dropped, 2u);
  EXPECT_EQ(lanes.stats().connections_lost, 1u);
}

TEST_F(PeerLanesTest, AProcessThatIsGoneIsToldOnceAndTakesNothingOnEitherLane) {
  lanes.OnReady(kThere, kControl);
  EXPECT_TRUE(lanes.OnDown(kThere, Lane::kBulk, true));
  EXPECT_FALSE(lanes.OnDown(kThere, Lane::kBulk, true));
  Send(Probe(1, 1));
  EXPECT_TRUE(transport.packets.empty());
  lanes.OnReady(kThere, kControl);
  Send(Probe(2, 1));
  EXPECT_EQ(transport.packets.size(), 1u);
  EXPECT_TRUE(lanes.OnDown(kThere, Lane::kBulk, true));
}

TEST_F(PeerLanesTest, TheNewestHeartbeatGoesAsSoonAsALaneIsUp) {
  for (uint64_t number = 1; number <= 3; ++number) {
    NodeHeartbeat heartbeat;
    heartbeat.recovery_number = number;
    lanes.SendHeartbeat(kThere, std::move(heartbeat));
  }
  EXPECT_TRUE(transport.packets.empty());
  lanes.OnReady(kThere, kControl);
  ASSERT_EQ(transport.packets.size(), 1u);
  ASSERT_TRUE(transport.packets[0].second.heartbeat.has_value());
  EXPECT_EQ(transport.packets[0].second.heartbeat->recovery_number, 3u);
  EXPECT_GT(transport.packets[0].second.heartbeat->clock, WallTime{});
}

TEST_F(PeerLanesTest, EachThreadsMessagesGoOnceAndInTheirOrder) {
  constexpr uint64_t kThreads = 3, kMessages = 2'000;
  lanes.OnReady(kThere, kControl);
  std::vector<std::thread> senders;
  for (uint64_t group = 1; group <= kThreads; ++group)
    senders.emplace_back([this, group] {
      for (uint64_t i = 1; i <= kMessages; ++i) Send(Probe(group, i));
    });
  std::map<GroupId, Term> last;
  uint64_t seen = 0;
  for (size_t at = 0; seen < kThreads * kMessages; ++at) {
    std::vector<Message> messages;
    {
      std::unique_lock lock(transport.mutex);
      transport.came.wait(lock, [&] { return transport.packets.size() > at; });
      messages = transport.packets[at].second.messages;
    }
    for (const Message& message : messages) {
      EXPECT_EQ(message.term, last[message.group] + 1);
      last[message.group] = message.term;
    }
    seen += messages.size();
    lanes.OnReady(kThere, kControl);
  }
  for (std::thread& sender : senders) sender.join();
  EXPECT_EQ(lanes.stats().messages_out, kThreads * kMessages);
  EXPECT_EQ(lanes.stats().messages_dropped, 0u);
}

}  // namespace
}  // namespace varve::raft
