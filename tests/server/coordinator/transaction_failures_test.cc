// Transactions end, whole, whoever dies or stops, and whatever is full, deleted or used up.
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/support/server/transaction_cluster.h"

namespace varve::server {
namespace {

using Values = std::vector<std::string>;

// Each broker dies once, between the steps of one transaction after the other.
TEST_F(TransactionClusterTest, GoesOnWhoeverDies) {
  Start(3, {"a", "b"});
  auto pair = Open("pay");
  ASSERT_TRUE(pair.ok()) << pair.status();
  Values expected;
  int64_t offset = -1;
  for (int i = 0; i < 9; ++i) {
    const auto die = [&](int step) {
      if (i % 3 != step) return;
      SimNode& victim = cluster_->node(static_cast<size_t>(i / 3));
      victim.Crash(/*power_loss=*/i % 2 == 0);
      victim.Start();
    };
    const std::string value = std::to_string(i);
    const bool commit = i % 4 != 3;
    ASSERT_TRUE(Send("pay", *pair, "a", value).ok());
    const absl::Status kept = CommitOffset(i, OffsetTransaction{"pay", *pair});
    ASSERT_TRUE(kept.ok()) << kept;
    die(0);
    const absl::Status sent = Send("pay", *pair, "b", value);
    ASSERT_TRUE(sent.ok()) << sent;
    die(1);
    const auto next = End("pay", *pair, commit);
    ASSERT_TRUE(next.ok()) << next.status() << " of " << i;
    die(2);
    pair = next;
    if (commit) expected.push_back(value);
    if (commit) offset = i;
    EXPECT_EQ(CommittedOffset().value_or(-2), offset);
  }
  ASSERT_TRUE(cluster_->AwaitReady());
  cluster_->scheduler.RunFor(5 * kSecond);
  EXPECT_EQ(Committed("a"), expected);
  EXPECT_EQ(Committed("b"), expected);
}

// The first requests wait for @transactions, until their callers give up and ask again.
TEST_F(TransactionClusterTest, AnAbandonedInitProducerDoesNotFenceItsRetry) {
  Start(3, {});
  const size_t controller = *cluster_->Controller();
  Broker& broker = cluster_->node(controller).broker();
  // Some partitions of the new topic get no leader until this broker is known to be silent.
  cluster_->node((controller + 1) % 3).Freeze();
  std::map<std::string, ProducerPair> pairs;
  const auto init_all = [&] {
    for (int i = 0; i < 16; ++i) {
      const std::string id = StrCat("id", i);
      broker.service().InitProducer(cluster_->Context(100 * kMillisecond), {id, 0, {}},
                                    [&pairs, id](const absl::StatusOr<InitProducerReply>& reply) {
                                      if (reply.ok())
                                        pairs[id] = {reply->producer_id, reply->producer_epoch};
                                    });
    }
    cluster_->scheduler.RunFor(200 * kMillisecond);
  };
  init_all();
  ASSERT_TRUE(pairs.empty());
  init_all();
  ASSERT_FALSE(pairs.empty());
  cluster_->node((controller + 1) % 3).Thaw();
  cluster_->scheduler.RunFor(6 * kSecond);
  for (const auto& [id, pair] : pairs) EXPECT_EQ(End(id, pair, true).status(), absl::OkStatus());
}

// Both stop for good, or for long, after each step of a transaction and at moments of its end.
// Each end of a transaction may need a producer id, and nobody opens the transactional id again.
TEST_F(TransactionClusterTest, ProducersGoOnBeyondTheirLastEpoch) {
  Start(1, {"a"}, /*last_epoch=*/1);
  std::map<std::string, ProducerPair> pairs;
  for (const char* id : {"x", "y", "z"}) pairs[id] = *Open(id, /*timeout_ms=*/2'000);
  std::set<ProducerPair> seen;
  for (int i = 0; i < 8; ++i) {
    for (auto& [id, pair] : pairs) {
      EXPECT_TRUE(seen.insert(pair).second) << "a pair has two transactions";
      ASSERT_TRUE(Send(id, pair, "a", StrCat(id, i)).ok());
      const auto next = End(id, pair, /*commit=*/true);
      ASSERT_TRUE(next.ok()) << next.status();
      pair = *next;
    }
  }
  EXPECT_EQ(Committed("a").size(), 24u);
  for (auto& [id, pair] : pairs) ASSERT_TRUE(Send(id, pair, "a", "left open").ok());
  EXPECT_GT(HeldBack("a"), 0);
  cluster_->scheduler.RunFor(7 * kSecond);
  EXPECT_EQ(HeldBack("a"), 0);
}

// Without room nothing new is written, and what was written becomes visible.
TEST_F(TransactionClusterTest, AFullDiskTakesTheOutcome) {
  for (const size_t nodes : {1, 3}) {
    Start(nodes, {"a", "filler"});
    const auto pair = Open("pay");
    ASSERT_TRUE(pair.ok()) << pair.status();
    ASSERT_TRUE(Send("pay", *pair, "a", "1").ok());
    ASSERT_NO_FATAL_FAILURE(FillDisks());
    EXPECT_EQ(ReasonOf(cluster_->Append("a", 0, "2", 200 * kMillisecond).status()),
              Reason::NO_SPACE);
    EXPECT_EQ(Committed("a"), Values{});
    const auto next = End("pay", *pair, /*commit=*/true);
    ASSERT_TRUE(next.ok()) << next.status();
    cluster_->scheduler.RunFor(5 * kSecond);
    EXPECT_EQ(HeldBack("a"), 0);
    EXPECT_EQ(Committed("a"), Values{"1"});
  }
}

TEST_F(TransactionClusterTest, ADeletedTopicHoldsNothingBack) {
  Start(3, {"a", "gone"});
  const auto pair = Open("pay");
  ASSERT_TRUE(pair.ok()) << pair.status();
  ASSERT_TRUE(Send("pay", *pair, "a", "1").ok());
  ASSERT_TRUE(Send("pay", *pair, "gone", "1").ok());
  ASSERT_TRUE(cluster_->Ask(*cluster_->Controller(), kDeleteTopicCall, kDeletionOf("gone")).ok());
  const auto next = End("pay", *pair, /*commit=*/true);
  ASSERT_TRUE(next.ok()) << next.status();
  ASSERT_TRUE(Send("pay", *next, "a", "2").ok()) << "the one before is complete";
  ASSERT_TRUE(End("pay", *next, /*commit=*/true).ok());
  cluster_->scheduler.RunFor(kSecond);
  EXPECT_EQ(Committed("a"), (Values{"1", "2"}));
}

TEST_F(TransactionClusterTest, NothingHangsWhereverClientAndCoordinatorStop) {
  Start(3, {"a", "b"}, /*last_epoch=*/0);
  constexpr uint32_t kTimeoutMs = 2'000;
  for (int step = 0; step < 16; ++step) {
    const std::string id = StrCat("pay", step);
    SCOPED_TRACE(id);
    const auto pair = Open(id, kTimeoutMs);
    ASSERT_TRUE(pair.ok()) << pair.status();
    if (step >= 1) {
      ASSERT_TRUE(Send(id, *pair, "a", id).ok());
    }
    if (step >= 2) {
      ASSERT_TRUE(Send(id, *pair, "b", id).ok());
    }
    if (step >= 3) {
      ASSERT_TRUE(CommitOffset(step, OffsetTransaction{id, *pair}).ok());
    }
    SimNode& coordinator = cluster_->node(CoordinatorOf(id));
    if (step >= 4) {
      coordinator.broker().transactions().EndTransaction(
          cluster_->Context(), {id, *pair, step % 4 != 0, {}},
          [](const absl::StatusOr<EndTransactionReply>&) {});
      cluster_->scheduler.RunFor((step - 4) * kMillisecond);
    }
    coordinator.Crash(/*power_loss=*/step % 2 == 0);
    (void)CoordinatorOf(id);
    cluster_->scheduler.RunFor(kTimeoutMs * kMillisecond + 5 * kSecond);
    EXPECT_EQ(HeldBack("a"), 0);
    EXPECT_EQ(HeldBack("b"), 0);
    EXPECT_TRUE(CommittedOffset().ok());
    coordinator.Start();
    ASSERT_TRUE(cluster_->AwaitReady());
  }
  const Values seen = Committed("a");
  EXPECT_EQ(seen, Committed("b")) << "each of them whole or not at all";
  EXPECT_GE(seen.size(), 3u) << "some had been decided";
  EXPECT_LE(seen.size(), 9u) << "those that were to be committed";
}

}  // namespace
}  // namespace varve::server
