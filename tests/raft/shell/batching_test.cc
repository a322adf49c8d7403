// Appends wait for each other only under load, and replies never wait behind a catch-up.
#include <gtest/gtest.h>

#include <algorithm>

#include "common/record/record_batch_builder.h"
#include "raft/shell/peer_lanes.h"
#include "tests/raft/shell/shell_cluster.h"
#include "tests/support/raft/core_harness.h"

namespace varve::raft {
namespace {

constexpr NodeId kLeaderNode{1}, kFastNode{2}, kSlowNode{3};
constexpr Nanos kRoundTrip = kMillisecond;

// The lanes of one node, whose peers acknowledge each append after a delay.
class BatchingTest : public ::testing::Test, private Transport {
 protected:
  struct Sent {
    Lane lane;
    Packet packet;
  };

  BatchingTest() {
    lanes.SetNodes({kFastNode, kSlowNode});
    for (const NodeId node : {kFastNode, kSlowNode})
      for (const Lane lane : {Lane::kControl, Lane::kBulk}) lanes.OnReady(node, lane);
    scheduler.RunFor(kSecond);
  }

  static Message To(NodeId node, GroupId group, MessageBody body) {
    return {group, {kLeaderNode, ReplicaEpoch{1}}, {node, ReplicaEpoch{1}}, Term{1}, body};
  }
  // Returns whether the append had to wait.
  bool Append(const std::vector<NodeId>& nodes, size_t bytes = 100) {
    RecordBatchBuilder batch;
    EXPECT_TRUE(batch.Add(WallTime{5}, {}, std::string(bytes, 'v')).ok());
    EntryHeader header;
    header.group = GroupId{7};
    header.first_index = header.last_index = ++last_index;
    header.term = Term{1};
    AppendRequest append;
    append.entries.push_back(FrameBuffer::Copy(*batch.Build()).Seal(header));
    std::vector<Message> messages;
    messages.reserve(nodes.size());
    for (const NodeId node : nodes) messages.push_back(To(node, header.group, append));
    lanes.Add(std::move(messages));
    const size_t before = sent.size();
    Flush();
    return sent.size() < before + nodes.size();
  }
  bool Append(NodeId node, size_t bytes = 100) { return Append(std::vector{node}, bytes); }
  void Flush() {
    if (const auto again = lanes.Flush()) timers->RunAt(*again, [this] { Flush(); });
  }
  void Load(NodeId node) {
    for (int i = 0; i < 1000; ++i) {
      Append(node);
      scheduler.RunFor(100 * kMicrosecond);
    }
  }
  Lane LaneOfReply(bool rejected = false) {
    lanes.Add({To(kFastNode, GroupId{8}, AppendReply{.rejected = rejected})});
    Flush();
    return sent.back().lane;
  }
  Nanos journal_interval() const { return interval->At(scheduler.Now()); }

  SimScheduler scheduler{1};
  std::unique_ptr<Executor> timers = scheduler.NewExecutor("timers");
  bool cores_are_full = true;
  std::shared_ptr<BatchInterval> interval =
      std::make_shared<BatchInterval>([this](MonoTime) { return cores_are_full; });
  PeerLanes lanes{{.self = kLeaderNode, .batch_interval = interval}, *this, scheduler.clock()};
  std::map<NodeId, Nanos> delay = {{kFastNode, kRoundTrip}, {kSlowNode, 40 * kRoundTrip}};
  std::vector<Sent> sent;
  Index last_index;

 private:
  void SetListener(TransportListener* /*listener*/) override {}
  void SetPeers(const std::map<NodeId, std::string>& /*peers*/) override {}
  void Send(NodeId to, Lane lane, OutgoingPacket out) override {
    std::string bytes = std::move(out.head);
    for (const SharedBytes& part : out.parts) bytes.append(part.view());
    sent.push_back({lane, DecodePacket(SharedBytes::Copy(bytes)).value()});
    std::vector<Message> replies;
    for (const Message& message : sent.back().packet.messages) {
      if (const auto* append = std::get_if<AppendRequest>(&message.body)) {
        const Index last = append->entries.back().header.last_index;
        replies.push_back(To(to, message.group, AppendReply{.report = {last, last}}));
      }
    }
    timers->RunAt(scheduler.Now() + delay[to], [this, to, replies] {
      if (lanes.OnReceived(to, replies)) Flush();
    });
    lanes.OnReady(to, lane);
  }
};

TEST_F(BatchingTest, UnderLoadAppendsSharePacketsAndTheJournalIsTold) {
  Load(kFastNode);
  sent.clear();
  Load(kFastNode);
  EXPECT_NEAR(sent.size(), 100, 10) << "one for each round trip of 100 ms";
  EXPECT_NEAR(journal_interval(), kRoundTrip, kRoundTrip / 10.0);
  scheduler.RunFor(3 * kRoundTrip);
  const auto& last = std::get<AppendRequest>(sent.back().packet.messages.back().body);
  EXPECT_EQ(last.entries.back().header.last_index, last_index) << "the timer sends the rest";
  scheduler.RunFor(2 * BatchInterval::kLifetime);
  EXPECT_EQ(journal_interval(), 0);
  EXPECT_FALSE(Append(kFastNode));
  EXPECT_FALSE(Append(kFastNode));
}

TEST_F(BatchingTest, AProducerThatWaitsIsNeverHeldHoweverManyPartitionsItWrites) {
  for (int request = 0; request < 100; ++request) {
    for (int partition = 0; partition < 8; ++partition) {
      ASSERT_FALSE(Append(kFastNode)) << request;
      scheduler.RunFor(20 * kMicrosecond);
    }
    scheduler.RunFor(kRoundTrip + 10 * kMicrosecond);
    ASSERT_EQ(journal_interval(), 0);
  }
}

TEST_F(BatchingTest, ASlowFollowerDoesNotMakeALoneProducerWait) {
  for (int record = 0; record < 200; ++record) {
    ASSERT_FALSE(Append({kSlowNode, kFastNode})) << record;
    scheduler.RunFor(kRoundTrip + 10 * kMicrosecond);
    ASSERT_EQ(journal_interval(), 0);
  }
}

TEST_F(BatchingTest, NothingWaitsWhileCoresAreIdle) {
  cores_are_full = false;
  Load(kFastNode);
  EXPECT_EQ(sent.size(), 1000u);
  EXPECT_EQ(journal_interval(), 0);
}

TEST_F(BatchingTest, NothingWaitsWhereARoundTripIsShort) {
  delay[kFastNode] = 150 * kMicrosecond;
  Load(kFastNode);
  EXPECT_EQ(sent.size(), 1000u);
  EXPECT_EQ(journal_interval(), 0);
}

TEST_F(BatchingTest, ALongRoundTripDoesNotMakeALongWait) {
  for (int i = 0; i < 10; ++i) Load(kSlowNode);
  EXPECT_EQ(journal_interval(), AppendLoad::kLongestInterval);
}

TEST_F(BatchingTest, AFullBatchOrAReplyEndsTheWait) {
  Load(kFastNode);
  EXPECT_EQ(LaneOfReply(), Lane::kBulk);
  ASSERT_TRUE(Append(kFastNode));
  EXPECT_EQ(LaneOfReply(), Lane::kBulk);
  EXPECT_EQ(sent.back().packet.messages.size(), 2u);
  EXPECT_FALSE(Append(kFastNode, PeerLanes::kFullBatchBytes));
}

TEST_F(BatchingTest, RepliesLeaveTheBulkLaneUntilACatchUpHasArrived) {
  EXPECT_EQ(LaneOfReply(), Lane::kBulk);
  EXPECT_EQ(LaneOfReply(/*rejected=*/true), Lane::kControl);
  // The socket takes these bytes at once, so only the reply shows that they are gone.
  Append(kFastNode, 2 * UnconfirmedBytes::kMostAllowed);
  EXPECT_EQ(LaneOfReply(), Lane::kControl);
  scheduler.RunFor(2 * kRoundTrip);
  EXPECT_EQ(LaneOfReply(), Lane::kBulk);
}

TEST_F(BatchingTest, ASlowLinkAllowsFewerBytesAheadOfAReply) {
  for (const Nanos round_trip : {kMillisecond, 200 * kMillisecond}) {
    delay[kFastNode] = round_trip;
    Append(kFastNode, 200'000);
    scheduler.RunFor(kSecond);
    Append(kFastNode, 200'000);
    EXPECT_EQ(LaneOfReply(), round_trip == kMillisecond ? Lane::kBulk : Lane::kControl);
    scheduler.RunFor(kSecond);
  }
}

TEST_F(BatchingTest, RepliesLeaveABulkLaneWhoseAppendsAreLate) {
  delay[kFastNode] = kSecond;
  Append(kFastNode);
  EXPECT_EQ(LaneOfReply(), Lane::kBulk);
  scheduler.RunFor(2 * UnconfirmedBytes::kLongestDelay);
  EXPECT_EQ(LaneOfReply(), Lane::kControl);
}

TEST_F(BatchingTest, ALargeAppendDoesNotShareThePacketOfAnEarlierReply) {
  lanes.Add({To(kFastNode, GroupId{8}, AppendReply{})});
  Append(kFastNode, 1 << 20);
  ASSERT_EQ(sent.size(), 2u);
  EXPECT_EQ(TypeOf(sent[0].packet.messages.back()), MessageType::kAppendReply);
}

TEST_F(BatchingTest, RepliesLeaveTheBulkLaneBehindASnapshot) {
  for (int i = 0; i < 3; ++i) {
    lanes.SendPiece(StatePiece{.group = GroupId{7},
                               .from_replica = {kLeaderNode, ReplicaEpoch{1}},
                               .to_replica = {kFastNode, ReplicaEpoch{1}},
                               .from = Index{1},
                               .total = 3 * kMaxStatePieceBytes,
                               .bytes = std::string(kMaxStatePieceBytes, 's')});
  }
  EXPECT_EQ(LaneOfReply(), Lane::kControl);
}

TEST_F(BatchingTest, RepliesTakeTheControlLaneWhileTheBulkLaneIsDown) {
  lanes.OnDown(kFastNode, Lane::kBulk, /*refused=*/false);
  EXPECT_EQ(LaneOfReply(), Lane::kControl);
}

TEST(BatchingClusterTest, RepliesThatTheBulkLaneSwallowsCauseNoElection) {
  ShellCluster cluster(3, 3, 1);
  ASSERT_TRUE(cluster.AwaitLeaders().has_value());
  const size_t leader = *cluster.LeaderOf(0);
  const Term term = cluster.node(leader).group(0).core().term();
  for (const NodeId follower : cluster.ids())
    cluster.network.CutLane(follower, cluster.ids()[leader], Lane::kBulk);
  for (int i = 0; i < 30; ++i) {
    const MonoTime begun = cluster.scheduler.Now();
    ASSERT_TRUE(cluster.Commit(0));
    EXPECT_LT(cluster.scheduler.Now() - begun, 400 * kMillisecond);
  }
  EXPECT_EQ(cluster.LeaderOf(0), leader);
  EXPECT_EQ(cluster.node(leader).group(0).core().term(), term);
}

}  // namespace
}  // namespace varve::raft
