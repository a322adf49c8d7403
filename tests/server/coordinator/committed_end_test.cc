// Where readers of committed records end just after a start: nobody has looked yet what is open.
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "raft/core/message.h"
#include "server/cluster/catalogue.h"
#include "server/partition/log/partition_reader.h"
#include "server/partition/producers/state_keeper.h"
#include "tests/support/server/transaction_cluster.h"

namespace varve::server {
namespace {

struct FirstPosition final : SubscribeEvents {
  void OnOpened(uint32_t, uint64_t, const Opened& opened) override { at = opened.next_offset; }
  void OnData(uint32_t, uint64_t, Data) override {}
  void OnProgress(uint32_t, uint64_t, const ReadPoint&, const LogBounds&) override {}
  void OnRefused(Request, uint32_t, uint64_t, absl::Status) override {}
  void OnEnd(uint32_t, uint64_t, const ReadPoint&, absl::Status) override {}

  std::optional<Offset> at;
};

// Each topic holds a record, and one of a transaction that was open when the broker died.
class CommittedEndTest : public TransactionClusterTest {
 protected:
  void SetUp() override {
    const std::vector<std::string> topics = {"a", "b"};
    Start(1, topics);
    const auto pair = Open("pay");
    ASSERT_TRUE(pair.ok()) << pair.status();
    for (const std::string& topic : topics) {
      ASSERT_TRUE(cluster_->Append(topic, 0, "plain").ok());
      ASSERT_TRUE(Send("pay", *pair, topic, "held").ok());
    }
    cluster_->node(0).Crash();
    cluster_->node(0).Start();
    ASSERT_TRUE(cluster_->AwaitReady());
    for (const std::string& topic : topics) {
      while (!cluster_->LeaderOf(topic, 0)) cluster_->scheduler.RunFor(kMillisecond);
      OnPartition(topic, [](Partition& partition) { EXPECT_TRUE(partition.state().asleep()); });
    }
  }
  void OnPartition(const std::string& topic, const std::function<void(Partition&)>& use) {
    const auto group = cluster_->node(0).broker().catalogue().FindGroup(topic, PartitionId(0));
    ASSERT_TRUE(group.ok()) << group.status();
    cluster_->OnReplica(0, *group, [&](Partition* partition) { use(*partition); });
  }
};

TEST_F(CommittedEndTest, ListOffsetsWaitsUntilItIsKnown) {
  ListOffsetsRequest request;
  request.items.push_back({"a", PartitionId(0), EndPosition{}});
  for (const auto& [isolation, end] : {std::pair(Isolation::kReadCommitted, Offset{1}),
                                       std::pair(Isolation::kReadUncommitted, Offset{2})}) {
    request.isolation = isolation;
    const auto reply = cluster_->Ask(0, &BrokerService::ListOffsets, request);
    ASSERT_TRUE(reply.ok()) << reply.status();
    EXPECT_TRUE(reply->results.at(0).status.ok()) << reply->results[0].status;
    EXPECT_EQ(reply->results[0].offset, end);
  }
}

TEST_F(CommittedEndTest, AFetchTellsItOfAPartitionThatItHadNoRoomFor) {
  FetchRequest request;
  request.max_bytes = 1;  // the first batch is sent all the same
  for (const char* topic : {"a", "b"})
    request.partitions.push_back({topic, PartitionId(0), Offset(0), 0});
  const auto reply = cluster_->Ask(0, &BrokerService::Fetch, request);
  ASSERT_TRUE(reply.ok()) << reply.status();
  const FetchResult& left_out = reply->results.at(1);
  EXPECT_TRUE(left_out.status.ok()) << left_out.status;
  EXPECT_TRUE(left_out.entries.empty());
  EXPECT_EQ(left_out.next_offset, Offset{0});
  EXPECT_EQ(left_out.bounds.last_stable, Offset{1});
  EXPECT_EQ(left_out.bounds.high_watermark, Offset{2});
}

// Else it would never get the records of a transaction that commits later.
TEST_F(CommittedEndTest, ASubscriptionFromTheEndBeginsThere) {
  FirstPosition first;
  const auto session =
      cluster_->node(0).broker().service().OpenSubscribe(cluster_->Context(), {}, first);
  ASSERT_TRUE(session.ok()) << session.status();
  (*session)->Add({1, "a", PartitionId(0), EndPosition{}});
  ASSERT_TRUE(cluster_->scheduler.RunUntil([&] { return first.at.has_value(); }, kSecond));
  EXPECT_EQ(*first.at, Offset{1});
}

TEST_F(CommittedEndTest, WhoeverWaitsForItHearsThatTheLeadershipIsOver) {
  std::optional<absl::StatusOr<LogBounds>> found;
  OnPartition("a", [&](Partition& partition) {
    partition.reader().FindBounds(Isolation::kReadCommitted,
                                  [&](absl::StatusOr<LogBounds> got) { found = std::move(got); });
    std::vector<raft::Message> messages;
    messages.push_back({partition.group(), ReplicaId{NodeId(2), {}}, partition.self(),
                        partition.leader_epoch() + 1, raft::HeartbeatReply{}});
    partition.Receive(std::move(messages));
  });
  ASSERT_TRUE(cluster_->scheduler.RunUntil([&] { return found.has_value(); }, kSecond));
  EXPECT_EQ(ReasonOf(found->status()), Reason::OFFSET_NOT_AVAILABLE) << found->status();
}

}  // namespace
}  // namespace varve::server
