// Queues that work off a topic, and publishes to a topic, on simulated brokers.
#include <gmock/gmock.h>

#include <array>
#include <set>

#include "common/record/record_batch_builder.h"
#include "tests/server/queues/service/queue_client.h"
#include "tests/support/server/transaction_cluster.h"

namespace varve::server::topic_feed_test {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class TopicFeedTest : public TransactionClusterTest {
 protected:
  void Begin(uint32_t partitions, uint64_t seed = 1) {
    SimNodeOptions options;
    cluster_ = std::make_unique<SimCluster>(seed, 3, options);
    ASSERT_TRUE(cluster_->AwaitReady());
    ASSERT_TRUE(cluster_->CreateTopic("t", partitions, 3).ok());
    Pass(3 * kSecond);
  }
  void Pass(Nanos time) { cluster_->scheduler.RunFor(time); }
  void Declare(const std::string& queue,
               std::vector<std::pair<std::string, std::string>> arguments = {}) {
    arguments.emplace_back("x-varve-topic", "t");
    SimQueueClient(*cluster_, 0).Declare(queue, arguments);
  }
  state::v1::QueueInfo Describe(const std::string& queue) {
    return SimQueueClient(*cluster_, 0).Call(&QueueChannel::DescribeQueue, queue).value().info;
  }
  std::string Problems(const std::string& queue) {
    const state::v1::QueueInfo info = Describe(queue);
    std::string text;
    for (const auto& problem : info.statistics().problems())
      text += StrCat(problem.code(), ": ", problem.cause(), "\n");
    return text;
  }
  // Appends the values as one compressed batch, through whichever broker leads.
  void Write(uint32_t partition, const std::vector<std::string>& values, BatchOptions options = {},
             const std::string& transactional_id = "") {
    options.codec = Codec::kZstd;
    RecordBatchBuilder builder(options);
    for (const std::string& value : values)
      ASSERT_TRUE(builder.Add(WallTime(1), std::nullopt, value).ok());
    const std::string batch = builder.Build().value();
    absl::Status status = absl::UnavailableError("no leader");
    for (int attempt = 0; attempt < 300 && !status.ok(); ++attempt, Pass(50 * kMillisecond)) {
      const auto leader = cluster_->LeaderOf("t", partition);
      if (!leader) continue;
      ProduceRequest request;
      request.topic = "t";
      request.transactional_id = transactional_id;
      request.items.push_back({PartitionId(partition), FrameBuffer::Copy(batch)});
      const auto reply = cluster_->Ask(*leader, &BrokerService::Produce, std::move(request));
      status = reply.ok() ? reply->results.front().status : reply.status();
    }
    ASSERT_EQ(status, absl::OkStatus());
  }
};

// The invariant: a queue takes each record exactly once if it was committed after the queue's
// start, whenever it was written, and takes no other record. Only an acknowledgement removes it.
class FeedInvariantTest : public TopicFeedTest, public ::testing::WithParamInterface<uint64_t> {
 protected:
  static constexpr uint32_t kPartitions = 3;
  struct Writer {
    std::string id;  // empty: idempotent, without transactions
    ProducerPair pair;
    std::array<int32_t, kPartitions> sequences = {};
    std::vector<std::string> uncommitted = {};
  };
  struct Ledger {
    std::set<std::string> owed;
    std::multiset<std::string> acknowledged;
  };

  void WriteSome(Writer& writer) {
    const auto partition = static_cast<uint32_t>(random_->Below(kPartitions));
    std::vector<std::string> values(1 + random_->Below(3));
    for (std::string& value : values) {
      writer.uncommitted.push_back(StrCat(++written_));
      value = StrCat(written_, " ", std::string(random_->Below(10) == 0 ? 5'000 : 10, 'x'));
    }
    Write(partition, values,
          {.producer_id = writer.pair.producer,
           .producer_epoch = writer.pair.epoch,
           .base_sequence = writer.sequences[partition],
           .transactional = !writer.id.empty()},
          writer.id);
    writer.sequences[partition] += static_cast<int32_t>(values.size());
    if (writer.id.empty()) Finish(writer, true);
  }
  void Finish(Writer& writer, bool commit) {
    if (writer.uncommitted.empty()) return;
    if (!writer.id.empty()) {
      writer.pair = End(writer.id, writer.pair, commit).value();
      writer.sequences = {};
    }
    for (const std::string& value : std::exchange(writer.uncommitted, {})) {
      if (!commit) continue;
      committed_.insert(value);
      for (auto& [name, ledger] : queues_) ledger.owed.insert(value);
    }
  }
  void AddQueue(bool latest) {
    Pass(2 * kSecond);  // The markers of decided transactions reach their partitions.
    const std::pair<std::string, std::string> limits[] = {
        {"x-max-length", "3"}, {"x-max-length-bytes", "200"}, {"x-max-length", "0"}};
    const std::string name = StrCat("q", queues_.size());
    Declare(name, {{"x-varve-topic-start", latest ? "latest" : "earliest"},
                   limits[(GetParam() + queues_.size()) % std::size(limits)]});
    queues_[name].owed = latest ? std::set<std::string>() : committed_;
  }
  // Takes a message from each queue and leaves time to fill its place, so a requeue exceeds a
  // limit.
  void TakeOneEach() {
    SimQueueClient client(*cluster_, random_->Below(3));
    std::vector<Settlement> settlements;
    for (auto& [name, ledger] : queues_) {
      const auto got = client.Call(&QueueChannel::Get, {name, false}).value();
      if (got.deliveries.empty() || random_->Below(2) == 0) continue;
      settlements.push_back({.tag = got.deliveries[0].tag});
      ledger.acknowledged.insert(NumberIn(got.deliveries[0].message.body()));
    }
    Pass(1'200 * kMillisecond);
    ASSERT_EQ(client.Call(&QueueChannel::Settle, settlements), absl::OkStatus());
  }
  // The fault begins while the feeds copy a new batch, and the writer goes on during a crash.
  void Disturb(Writer& writer) {
    const size_t victim = random_->Below(3);
    WriteSome(writer);
    if (random_->Below(2) == 0) {
      cluster_->Isolate(victim);
      Pass(3 * kSecond);
      cluster_->network.Heal();
    } else {
      cluster_->node(victim).Crash(/*power_loss=*/true);
      WriteSome(writer);
      cluster_->node(victim).Start();
    }
    ASSERT_TRUE(cluster_->AwaitReady());
  }
  void DrainAndCheck(const std::string& name, Ledger& ledger) {
    SimQueueClient client(*cluster_, 0);
    client.Consume(name);
    for (const std::string& body : client.Received(ledger.owed.size() - ledger.acknowledged.size()))
      ledger.acknowledged.insert(NumberIn(body));
    EXPECT_THAT(ledger.acknowledged, ::testing::ElementsAreArray(ledger.owed)) << name;
  }
  static std::string NumberIn(const std::string& body) { return body.substr(0, body.find(' ')); }

  const std::unique_ptr<Random> random_ = SeededRandom(GetParam());
  std::set<std::string> committed_;
  std::map<std::string, Ledger> queues_;
  int written_ = 0;
};

TEST_P(FeedInvariantTest, EveryCommittedRecordOnceAndTransactionsWhole) {
  Begin(kPartitions, GetParam());
  std::vector<Writer> writers = {
      {"", Open("").value()}, {"a", Open("a", 600'000).value()}, {"b", Open("b", 600'000).value()}};
  for (int step = 0; step < 70 && !HasFatalFailure(); ++step) {
    if (step % 15 == 10) AddQueue(/*latest=*/step != 25);
    Writer& writer = writers[random_->Below(writers.size())];
    const uint64_t action = random_->Below(20);
    if (action < 12) {
      WriteSome(writer);
    } else if (action < 17) {
      Finish(writer, random_->Below(4) > 0);
    } else if (action == 17) {
      Disturb(writer);
    } else if (!queues_.empty()) {
      TakeOneEach();
    }
  }
  for (Writer& writer : writers) Finish(writer, true);
  for (auto& [name, ledger] : queues_) DrainAndCheck(name, ledger);
  Pass(5 * kSecond);
  for (const auto& [name, ledger] : queues_) {
    const state::v1::QueueStatistics statistics = Describe(name).statistics();
    EXPECT_EQ(statistics.counters().published(), ledger.owed.size()) << name;
    EXPECT_EQ(statistics.counters().dropped(), 0U) << name;
    EXPECT_EQ(Problems(name), "");
  }
}
INSTANTIATE_TEST_SUITE_P(Seeds, FeedInvariantTest, ::testing::Range<uint64_t>(1, 7));

TEST_F(TopicFeedTest, LatestLeavesOutAFinishedTransactionThatSpansTheLastStableOffset) {
  Begin(1);
  const ProducerPair old = Open("old").value(), open = Open("open").value();
  ASSERT_TRUE(Send("old", old, "t", "old 1").ok());
  ASSERT_TRUE(Send("open", open, "t", "debit").ok());
  ASSERT_TRUE(Send("old", old, "t", "old 2", 1).ok());
  ASSERT_TRUE(End("old", old, true).ok());
  Write(0, {"plain"});
  Declare("q", {{"x-varve-topic-start", "latest"}});
  ASSERT_TRUE(Send("open", open, "t", "credit", 1).ok());
  ASSERT_TRUE(End("open", open, true).ok());
  Declare("q", {{"x-varve-topic-start", "latest"}});
  SimQueueClient client(*cluster_, 0);
  client.Consume("q");
  EXPECT_THAT(client.Received(2), ElementsAre("debit", "credit"));
}

TEST_F(TopicFeedTest, AFullQueueShowsItsLagAndHasNoProblem) {
  Begin(1);
  Declare("q", {{"x-max-length", "1"}});
  Write(0, {"a"});
  Pass(2 * kSecond);
  Write(0, {"b", "c"});
  Pass(5 * kSecond);
  EXPECT_EQ(Describe("q").statistics().topic_lag(), 2U);
  EXPECT_GE(Describe("q").statistics().topic_lag_ms(), 3'000);
  EXPECT_EQ(Problems("q"), "");
}

TEST_F(TopicFeedTest, NamesAMissingTopicAndThenALongTransaction) {
  Start(1, {});
  Declare("q", {{"x-varve-topic-start", "latest"}});
  Pass(13 * kSecond);
  EXPECT_THAT(Problems("q"), HasSubstr("its topic \"t\" does not exist"));
  ASSERT_TRUE(cluster_->CreateTopic("t", 1, 1).ok());
  const ProducerPair pair = Open("slow", 600'000).value();
  ASSERT_TRUE(Send("slow", pair, "t", "a").ok());
  Pass(3 * kSecond);
  EXPECT_EQ(Problems("q"), "");
  Pass(92 * kSecond);
  EXPECT_THAT(Problems("q"), HasSubstr("waits for an open transaction in partition 0"));
  ASSERT_TRUE(End("slow", pair, true).ok());
  Pass(3 * kSecond);
  EXPECT_EQ(Problems("q"), "");
  EXPECT_EQ(Describe("q").statistics().ready(), 1U);
}

TEST_F(TopicFeedTest, AFullDiskBlocksAPublishToATopic) {
  Start(1, {"t", "filler"});
  Declare("q");
  SimQueueClient client(*cluster_, 0), leaving(*cluster_, 0);
  ASSERT_EQ(client.Publish("varve.topic.t", "", "0"), PublishOutcome::Kind::kStored);
  FillDisks();
  for (const char* body : {"1", "2"}) client.Send("varve.topic.t", "", body);
  ASSERT_TRUE(client.Await([&] { return client.seen->blocked; }));
  leaving.Send("varve.topic.t", "", "given up");
  client.Send("varve.topic.t", "", "3");
  Pass(35 * kSecond);  // longer than a publish waits for a leader
  bool closed = false;
  leaving.channel().Close([&closed](const absl::Status&) { closed = true; });
  EXPECT_TRUE(leaving.Await([&] { return closed; }));
  EXPECT_EQ(client.seen->outcomes.size(), 1U);
  EXPECT_THAT(Problems("q"), HasSubstr("queue_publishers_blocked: the disk of broker 1"));

  cluster_->node(0).disk().SetCapacity(uint64_t{1} << 40);
  ASSERT_TRUE(client.AwaitOutcomes());
  EXPECT_FALSE(client.seen->blocked);
  client.Consume("q");
  EXPECT_THAT(client.Received(4), ElementsAre("0", "1", "2", "3"));
  EXPECT_EQ(Problems("q"), "");
}

TEST_F(TopicFeedTest, AFullDiskBlocksACommitToATopic) {
  Start(1, {"t", "filler"});
  Declare("q");
  SimQueueClient client(*cluster_, 0);
  client.channel().SelectTransactions();
  FillDisks();
  client.Send("varve.topic.t", "", "a");
  std::optional<absl::Status> outcome;
  client.channel().Commit([&outcome](const absl::Status& status) { outcome = status; });
  Pass(5 * kSecond);
  EXPECT_TRUE(client.seen->blocked);
  EXPECT_FALSE(outcome.has_value());

  cluster_->node(0).disk().SetCapacity(uint64_t{1} << 40);
  ASSERT_TRUE(client.Await([&] { return outcome.has_value(); }));
  EXPECT_EQ(*outcome, absl::OkStatus());
  client.Consume("q");
  EXPECT_THAT(client.Received(1), ElementsAre("a"));
}

}  // namespace varve::server::topic_feed_test
