// Transactions as Kafka clients run them, on simulated brokers.
#include <string>
#include <vector>

#include "tests/support/server/transaction_cluster.h"
#include "varve/v1/transaction.pb.h"

namespace varve::server {
namespace {

class ClassicTransactionTest : public TransactionClusterTest {
 protected:
  using Texts = std::vector<std::string>;

  absl::StatusOr<ProducerPair> Init(const ProducerPair& current = {}) {
    VARVE_ASSIGN_OR_RETURN(
        const InitProducerReply reply,
        (AskAny<InitProducerReply>(&Broker::transactions, &TransactionService::InitTransactions,
                                   InitTransactionsRequest{"k", 20 * kSecond, current})));
    return ProducerPair{reply.producer_id, reply.producer_epoch};
  }
  absl::StatusOr<AddToTransactionReply> Add(const ProducerPair& pair, const Texts& topics,
                                            std::optional<std::string> group = {}) {
    AddToTransactionRequest request{"k", pair, {}, std::move(group)};
    for (const std::string& topic : topics) request.topics.push_back({topic, {}, {PartitionId(0)}});
    return AskAny<AddToTransactionReply>(&Broker::transactions,
                                         &TransactionService::AddToTransaction, request);
  }
  absl::Status EndClassic(const ProducerPair& pair, bool commit) {
    return AskAny<EndTransactionReply>(&Broker::transactions, &TransactionService::EndTransaction,
                                       EndTransactionRequest{"k", pair, commit, {}, true})
        .status();
  }
  std::vector<ActiveProducer> Producers(const std::string& topic) {
    return AskAny<PartitionProducersReply>(&Broker::transactions,
                                           &TransactionService::DescribePartitionProducers,
                                           PartitionProducersRequest{topic, PartitionId(0)})
        .value_or(PartitionProducersReply{})
        .producers;
  }
  absl::Status AbortIn(const std::string& topic, const ProducerPair& pair) {
    return AskAny<v1::AbortTransactionReply>(&Broker::transactions,
                                             &TransactionService::AbortInPartition,
                                             AbortInPartitionRequest{topic, PartitionId(0), pair})
        .status();
  }
};

// Every marker and every question of a leader arrives once more, seconds later.
TEST_F(ClassicTransactionTest, OneEpochServesManyTransactionsWhoeverDies) {
  Start(3, {"a", "b"}, kLastTransactionEpoch);
  ASSERT_TRUE(CommitOffset(0, {}).ok());
  cluster_->calls().DeliverAgain(1);
  const ProducerPair pair = *Init();
  Texts expected;
  int64_t offset = 0;
  for (int i = 0; i < 24; ++i) {
    const std::string value = std::to_string(i);
    const bool commit = i % 2 == 0;
    ASSERT_TRUE(Add(pair, {"a", "b"}, "g").ok());
    for (const char* topic : {"a", "b"}) ASSERT_TRUE(Send("k", pair, topic, value, i).ok()) << i;
    ASSERT_TRUE(CommitOffset(i + 1, OffsetTransaction{"k", pair}).ok());
    if (i % 8 == 3) {
      cluster_->node(static_cast<size_t>(i / 8)).Crash();
      cluster_->node(static_cast<size_t>(i / 8)).Start();
    }
    cluster_->scheduler.RunFor(kSecond);
    ASSERT_TRUE(EndClassic(pair, commit).ok());
    if (commit) expected.push_back(value);
    if (commit) offset = i + 1;
    EXPECT_EQ(CommittedOffset().value_or(-2), offset);
  }
  cluster_->scheduler.RunFor(10 * kSecond);
  EXPECT_EQ(Committed("a"), expected);
  EXPECT_EQ(Committed("b"), expected);
}

TEST_F(ClassicTransactionTest, ALateWriteOpensNoTransaction) {
  Start(1, {"a"});
  const ProducerPair pair = *Init();
  ASSERT_TRUE(Add(pair, {"a"}).ok());
  ASSERT_TRUE(Send("k", pair, "a", "x").ok());
  ASSERT_TRUE(EndClassic(pair, true).ok());
  cluster_->scheduler.RunFor(kSecond);
  EXPECT_EQ(ReasonOf(Send("k", pair, "a", "late", 1)), Reason::INVALID_TRANSACTION_STATE);
  EXPECT_EQ(ReasonOf(CommitOffset(1, OffsetTransaction{"k", pair})),
            Reason::INVALID_TRANSACTION_STATE);
  EXPECT_EQ(HeldBack("a"), 0);
}

TEST_F(ClassicTransactionTest, AnUnknownPartitionAddsNoneOfTheOthers) {
  Start(1, {"a"});
  const ProducerPair pair = *Init();
  const auto added = Add(pair, {"a", "missing"});
  ASSERT_TRUE(added.ok()) << added.status();
  EXPECT_EQ(added->unknown.size(), 1u);
  EXPECT_EQ(ReasonOf(EndClassic(pair, true)), Reason::INVALID_TRANSACTION_STATE);
}

TEST_F(ClassicTransactionTest, InitAnswersWhenTheFormerTransactionIsAborted) {
  Start(3, {"a"});
  const ProducerPair former = *Init();
  ASSERT_TRUE(Add(former, {"a"}).ok());
  ASSERT_TRUE(Send("k", former, "a", "old").ok());
  const ProducerPair newer = *Init();
  EXPECT_EQ(HeldBack("a"), 0);
  EXPECT_EQ(ReasonOf(EndClassic(former, true)), Reason::PRODUCER_FENCED);
  EXPECT_EQ(ReasonOf(Init(former).status()), Reason::PRODUCER_FENCED);
  // A producer may move to the native protocol at any transaction.
  ASSERT_TRUE(Send("k", newer, "a", "new").ok());
  ASSERT_TRUE(End("k", newer, true).ok());
  cluster_->scheduler.RunFor(kSecond);
  EXPECT_EQ(Committed("a"), Texts{"new"});
}

TEST_F(ClassicTransactionTest, AnOperatorAbortsInOnePartition) {
  Start(3, {"a"});
  const ProducerPair pair = *Init();
  EXPECT_EQ(ReasonOf(AbortIn("a", pair)), Reason::INVALID_TRANSACTION_STATE);
  ASSERT_TRUE(Add(pair, {"a"}).ok());
  ASSERT_TRUE(Send("k", pair, "a", "hangs").ok());
  const std::vector<ActiveProducer> producers = Producers("a");
  ASSERT_EQ(producers.size(), 1u);
  ASSERT_TRUE(producers[0].open);
  EXPECT_EQ(producers[0].open->pair, pair);
  EXPECT_EQ(ReasonOf(AbortIn("a", {pair.producer, 7})), Reason::PRODUCER_FENCED);
  ASSERT_TRUE(AbortIn("a", pair).ok());
  EXPECT_EQ(HeldBack("a"), 0);
  EXPECT_EQ(ReasonOf(Send("k", pair, "a", "more", 1)), Reason::PRODUCER_FENCED);
  EXPECT_EQ(Committed("a"), Texts{});
}

}  // namespace
}  // namespace varve::server
