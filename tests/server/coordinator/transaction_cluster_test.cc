// Transactions on simulated brokers: what committed readers see.
#include <map>
#include <string>
#include <vector>

#include "tests/support/server/transaction_cluster.h"

namespace varve::server {
namespace {

using Values = std::vector<std::string>;

TEST_F(TransactionClusterTest, ReadersSeeAllOfACommittedOneAndNothingOfAnother) {
  Start(1, {"a", "b"});
  ASSERT_EQ(cluster_->Append("a", 0, "plain").status().ToString(), "OK");
  auto pair = Open("pay");
  ASSERT_TRUE(pair.ok()) << pair.status();
  ASSERT_TRUE(Send("pay", *pair, "a", "wrong").ok());
  ASSERT_TRUE(Send("pay", *pair, "b", "wrong").ok());
  EXPECT_EQ(Committed("a"), Values{"plain"}) << "it is open";
  EXPECT_EQ(Read("a", Isolation::kReadUncommitted), (Values{"plain", "wrong"}));
  // What comes behind the open transaction has to wait for it.
  ASSERT_TRUE(cluster_->Append("a", 0, "later").ok());
  EXPECT_EQ(Committed("a"), Values{"plain"});
  pair = End("pay", *pair, false);
  ASSERT_TRUE(pair.ok()) << pair.status();
  ASSERT_TRUE(Send("pay", *pair, "a", "right").ok());
  ASSERT_TRUE(Send("pay", *pair, "b", "right").ok());
  EXPECT_EQ(Committed("a"), (Values{"plain", "later"}));
  ASSERT_TRUE(End("pay", *pair, true).ok());
  cluster_->scheduler.RunFor(kSecond);
  EXPECT_EQ(Committed("a"), (Values{"plain", "later", "right"}));
  EXPECT_EQ(Committed("b"), Values{"right"});
  EXPECT_EQ(Read("b", Isolation::kReadUncommitted), (Values{"wrong", "right"}));
}

TEST_F(TransactionClusterTest, AnEndMayBeAskedForAgainButNotOtherwise) {
  Start(1, {"a"});
  const auto pair = Open("pay");
  ASSERT_TRUE(pair.ok());
  ASSERT_TRUE(Send("pay", *pair, "a", "x").ok());
  const auto next = End("pay", *pair, true);
  ASSERT_TRUE(next.ok()) << next.status();
  EXPECT_EQ(*End("pay", *pair, true), *next);
  EXPECT_EQ(ReasonOf(End("pay", *pair, false).status()), Reason::TRANSACTION_COMMITTED);
  const absl::Status late = Send("pay", *pair, "a", "late", 1);
  EXPECT_FALSE(late.ok()) << "the pair is used up";
  cluster_->scheduler.RunFor(kSecond);
  EXPECT_EQ(ReasonOf(Send("pay", *pair, "a", "x")), Reason::INVALID_TRANSACTION_STATE)
      << "a late copy of a committed batch must not be called aborted";
  EXPECT_EQ(Committed("a"), Values{"x"});
}

TEST_F(TransactionClusterTest, TheNewerInstanceFencesTheFormer) {
  Start(1, {"a"});
  const auto former = Open("pay");
  ASSERT_TRUE(former.ok());
  ASSERT_TRUE(Send("pay", *former, "a", "old").ok());
  const auto newer = Open("pay");
  ASSERT_TRUE(newer.ok()) << newer.status();
  EXPECT_EQ(ReasonOf(End("pay", *former, true).status()), Reason::PRODUCER_FENCED);
  EXPECT_EQ(ReasonOf(CommitOffset(1, OffsetTransaction{"pay", *former})), Reason::PRODUCER_FENCED);
  ASSERT_TRUE(Send("pay", *newer, "a", "new").ok());
  EXPECT_EQ(ReasonOf(Send("pay", *former, "a", "zombie", 1)), Reason::PRODUCER_FENCED);
  ASSERT_TRUE(End("pay", *newer, true).ok());
  cluster_->scheduler.RunFor(kSecond);
  EXPECT_EQ(Committed("a"), Values{"new"});
}

TEST_F(TransactionClusterTest, WhatAProducerLeavesOpenIsAborted) {
  Start(3, {"a"});
  const auto pair = Open("pay", 2'000);
  ASSERT_TRUE(pair.ok());
  ASSERT_TRUE(Send("pay", *pair, "a", "left").ok());
  ASSERT_TRUE(cluster_->Append("a", 0, "behind").ok());
  EXPECT_EQ(Committed("a"), Values{});
  cluster_->scheduler.RunFor(5 * kSecond);
  EXPECT_EQ(Committed("a"), Values{"behind"});
  EXPECT_EQ(ReasonOf(End("pay", *pair, true).status()), Reason::TRANSACTION_ABORTED);
  EXPECT_TRUE(End("pay", *pair, false).ok()) << "and the producer goes on";
}

TEST_F(TransactionClusterTest, OffsetsOfAGroupCountWhenTheTransactionCommits) {
  Start(1, {"a"});
  ASSERT_EQ(CommitOffset(1, {}).ToString(), "OK");
  auto pair = Open("copy");
  ASSERT_TRUE(pair.ok()) << pair.status();
  ASSERT_EQ(CommitOffset(5, OffsetTransaction{"copy", *pair}).ToString(), "OK");
  const MonoTime asked = cluster_->scheduler.Now();
  EXPECT_EQ(ReasonOf(CommittedOffset().status()), Reason::UNSTABLE_OFFSET_COMMIT);
  EXPECT_GE(cluster_->scheduler.Now() - asked, kSecond) << "it is waited for";
  EXPECT_EQ(ReasonOf(CommitOffset(2, {})), Reason::UNSTABLE_OFFSET_COMMIT);
  const ProducerPair committed = *pair;
  pair = End("copy", *pair, true);
  ASSERT_TRUE(pair.ok()) << pair.status();
  EXPECT_EQ(CommittedOffset().value_or(-2), 5);

  ASSERT_EQ(CommitOffset(9, OffsetTransaction{"copy", *pair}).ToString(), "OK");
  ASSERT_TRUE(End("copy", *pair, false).ok());
  EXPECT_EQ(CommittedOffset().value_or(-2), 5);
  // What was sent before an end and comes after it does not stay pending for ever.
  EXPECT_EQ(ReasonOf(CommitOffset(7, OffsetTransaction{"copy", committed})),
            Reason::INVALID_TRANSACTION_STATE);
  EXPECT_EQ(CommittedOffset().value_or(-2), 5);
}

// Who processed the last record of a transaction commits the offset behind it: that of the marker.
TEST_F(TransactionClusterTest, AGroupDoesNotLagForMarkers) {
  using Lag = std::pair<int64_t, int64_t>;
  Start(1, {"a"});
  const auto pay = Open("pay"), till = Open("till");
  ASSERT_TRUE(pay.ok() && till.ok());
  ASSERT_TRUE(Send("pay", *pay, "a", "x").ok());
  ASSERT_TRUE(Send("till", *till, "a", "y").ok());
  ASSERT_TRUE(End("pay", *pay, true).ok());
  ASSERT_TRUE(End("till", *till, true).ok());
  cluster_->scheduler.RunFor(5 * kSecond);
  ASSERT_EQ(CommitOffset(2, {}).ToString(), "OK");
  EXPECT_EQ(LagOfGroup(), Lag(0, 0)) << "there is no record";
  ASSERT_TRUE(cluster_->Append("a", 0, "new").ok());
  cluster_->scheduler.RunFor(7 * kSecond);
  EXPECT_EQ(LagOfGroup(), Lag(3, 7)) << "two markers and a record, which waits";
}

// What is left of a compacted log may stand for the offset of a marker, and have no record there.
TEST_F(TransactionClusterTest, AGroupDoesNotLagForWhatCompactionLeft) {
  Start(1, {});
  auto request = CreationOf("a", 1, 1, {{"cleanup.policy", "compact"}});
  const auto created = cluster_->Ask(0, kCreateTopicCall, std::move(request));
  ASSERT_TRUE(created.ok()) << created.status();
  const auto pair = Open("pay");
  ASSERT_TRUE(pair.ok()) << pair.status();
  ASSERT_TRUE(Send("pay", *pair, "a", "x", 0, "key").ok());
  ASSERT_TRUE(End("pay", *pair, true).ok());
  ASSERT_EQ(CommitOffset(1, {}).ToString(), "OK");
  cluster_->scheduler.RunFor(5 * kSecond);
  const auto asked = cluster_->Ask(0, kCompactTopicCall, kCompactionOf("a"));
  ASSERT_TRUE(asked.ok()) << asked.status();
  cluster_->scheduler.RunFor(60 * kSecond);
  cluster_->OnReplica(
      0, GroupId(created->topic().partitions(0).group_id()),
      [](Partition* partition) { EXPECT_GT(partition->log().compacted_through(), Index{}); });
  EXPECT_EQ(LagOfGroup(), std::pair(int64_t{0}, int64_t{0}));
}

// As docs/internals/transactions.md says that it costs.
TEST_F(TransactionClusterTest, ACommitWaitsForThreeDurableRounds) {
  Start(1, {"a"});
  const auto rounds = [&] {
    uint64_t sum = 0;
    for (const uint64_t commits :
         cluster_->node(0).broker().directory().journal_stats().commit_frames.counts)
      sum += commits;
    return sum;
  };
  auto pair = Open("pay");
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(pair.ok()) << pair.status();
    cluster_->scheduler.RunFor(kSecond);
    const uint64_t before = rounds();
    ASSERT_TRUE(Send("pay", *pair, "a", "x").ok());
    EXPECT_EQ(rounds() - before, 2u) << "the enlistment and the record";
    pair = End("pay", *pair, true);
    EXPECT_EQ(rounds() - before, 3u) << "the decision";
    cluster_->scheduler.RunFor(kSecond);
    EXPECT_EQ(rounds() - before, 5u) << "the marker, and the end of the enlistment";
  }
}

TEST_F(TransactionClusterTest, ACompactedTopicKeepsTheNewestCommittedRecordOfEachKey) {
  Start(1, {});
  auto request =
      CreationOf("stock", 1, 1, {{"cleanup.policy", "compact"}, {"segment.bytes", "65536"}});
  const auto created = cluster_->Ask(0, kCreateTopicCall, std::move(request));
  ASSERT_TRUE(created.ok()) << created.status();
  std::map<std::string, std::string> expected;
  auto pair = Open("till");
  for (int i = 0; i < 120; ++i) {
    ASSERT_TRUE(pair.ok()) << pair.status();
    const std::string key = StrCat("key", i % 4);
    const bool commit = i % 3 != 0;
    const std::string value =
        StrCat(key, commit ? " right " : " wrong ", i, std::string(5000, ' '));
    ASSERT_TRUE(Send("till", *pair, "stock", value, 0, key).ok());
    if (commit) expected[key] = value;
    pair = End("till", *pair, commit);
  }
  cluster_->scheduler.RunFor(60 * kSecond);
  cluster_->OnReplica(
      0, GroupId(created->topic().partitions(0).group_id()), [](Partition* partition) {
        EXPECT_GT(partition->log().compacted_through(), Index{150}) << "of some 250 entries";
      });
  const Values all = Read("stock", Isolation::kReadUncommitted);
  EXPECT_LT(all.size(), 40u) << "of 120";
  std::map<std::string, std::string> seen;
  for (const std::string& value : Committed("stock")) {
    EXPECT_EQ(value.find("wrong"), std::string::npos) << value;
    seen[value.substr(0, 4)] = value;
  }
  EXPECT_EQ(seen, expected);
}

// What leads from a partition that stands still to the producer that holds it.
TEST_F(TransactionClusterTest, TheLeaderTellsWhoHoldsReadersBack) {
  Start(1, {"a"});
  const auto status = [&] {
    const auto reply = cluster_->Ask(0, kDescribePartitionsCall, ReplicaLookUpOf({.topic = "a"}));
    return reply.ok() && reply->partitions_size() == 1 ? reply->partitions(0)
                                                       : v1::PartitionStatus();
  };
  const auto pair = Open("pay");
  ASSERT_TRUE(pair.ok()) << pair.status();
  ASSERT_TRUE(cluster_->Append("a", 0, "plain").ok());
  cluster_->scheduler.RunFor(kSecond);  // it looks for what was there before
  EXPECT_EQ(status().last_stable_offset(), 1);
  EXPECT_FALSE(status().has_holding_producer_id());
  ASSERT_TRUE(Send("pay", *pair, "a", "held").ok());
  ASSERT_TRUE(cluster_->Append("a", 0, "behind").ok());
  EXPECT_EQ(status().last_stable_offset(), 1);
  EXPECT_EQ(status().high_watermark(), 3);
  EXPECT_EQ(status().holding_producer_id(), pair->producer);
  EXPECT_EQ(status().holding_producer_epoch(), static_cast<uint32_t>(pair->epoch));
  ASSERT_TRUE(End("pay", *pair, true).ok());
  cluster_->scheduler.RunFor(kSecond);
  EXPECT_EQ(status().last_stable_offset(), status().high_watermark());
  EXPECT_FALSE(status().has_holding_producer_id());
}

}  // namespace
}  // namespace varve::server
