// Where a Reader stops, with open transactions and compaction.
#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "tests/integration/support/wait_until.h"
#include "tests/testing/cluster_steps.h"

namespace varve::testing {
namespace {

class ReadEndTest : public ::testing::Test {
 protected:
  using Values = std::vector<std::string>;

  ReadEndTest() {
    const NewTopic topic{.name = "t", .named_settings = {{"cleanup.policy", "compact"}}};
    ExpectOk(Admin(client_).CreateTopic(topic).status());
  }

  void Put(std::string_view key, std::string_view value) {
    ExpectOk(producer_.SendSync({.topic = "t", .key = key, .value = value}).status());
  }
  TransactionalProducer Open(const std::string& id, std::string_view value) {
    auto producer = *TransactionalProducer::Create(client_, {.transactional_id = id});
    ExpectOk(producer.Begin(kPatience));
    ExpectOk(producer.SendSync({.topic = "t", .key = id, .value = value}).status());
    return producer;
  }
  void CompactTo(const Values& remaining) {
    ASSERT_TRUE(WaitUntil(
        [&] {
          ExpectOk(Admin(client_).CompactTopic("t").status());
          return ValuesOf(client_, "t") == remaining;
        },
        kPatience, std::chrono::milliseconds(100)));
  }
  // The reader gets its stop before it has received any record.
  void StopAtCurrentEnd() {
    ExpectOk(reader_.Assign({{partition_, StartPosition::End()}}));
    ExpectOk(reader_.StopAtEnd(kPatience));
  }
  Values ReadFromStart() {
    ExpectOk(reader_.Seek(partition_, StartPosition::Start()));
    Values values;
    while (!reader_.AtStop()) {
      const Records records = *reader_.Poll(kPatience);
      for (const ReadRecord& record : records) values.emplace_back(*record.value);
      if (records.empty()) break;
    }
    EXPECT_TRUE(reader_.AtStop());
    return values;
  }

  TestCluster cluster_ = Started();
  const Client client_ = *Client::Create({.bootstrap = cluster_.bootstrap()});
  const TopicPartition partition_{"t", 0};
  Producer producer_ = *Producer::Create(client_);
  Reader reader_ = *Reader::Create(client_);
};

TEST_F(ReadEndTest, StopAtEndWaitsOrFails) {
  TransactionalProducer open = Open("x", "aborted");
  ExpectOk(Open("y", "committed").Commit(kPatience));
  ExpectOk(reader_.Assign({{partition_, StartPosition::Start()}}));
  Status late;
  ASSERT_TRUE(WaitUntil(
      [&] {
        late = reader_.StopAfterTransactions(std::chrono::milliseconds(200));
        return late.ok() || late.Detail("last_stable_offset") == "0";
      },
      kPatience));
  EXPECT_EQ(late.reason(), "DEADLINE_EXCEEDED");
  EXPECT_FALSE(reader_.AtStop());
  auto stopped = std::async([&] { return reader_.StopAtEnd(); });
  ExpectOk(open.Abort(kPatience));
  ExpectOk(stopped.get());
  Put("a", "later");
  EXPECT_EQ(ReadFromStart(), Values{"committed"});
}

TEST_F(ReadEndTest, TheStopFollowsAKeyThatCompactionHasMoved) {
  Put("a", "a1");
  Put("b", "b1");
  StopAtCurrentEnd();
  Put("a", "a2");
  CompactTo({"b1", "a2"});
  EXPECT_EQ(ReadFromStart(), (Values{"b1", "a2"}));
}

TEST_F(ReadEndTest, TheStopAlsoFollowsItAfterCompactionWasTurnedOff) {
  Put("a", "a1");
  StopAtCurrentEnd();
  Put("a", "a2");
  CompactTo({"a2"});
  ExpectOk(Admin(client_).AlterTopic("t", {{"cleanup.policy", "delete"}}, {}).status());
  EXPECT_EQ(ReadFromStart(), Values{"a2"});
}

TEST_F(ReadEndTest, ACallbackLearnsOfTheStopOfACompactedPartition) {
  Put("a", "a1");
  Put("a", "a2");
  CompactTo({"a2"});
  ExpectOk(reader_.Assign({{partition_, StartPosition::Start()}}));
  ExpectOk(reader_.StopAtEnd(kPatience));
  std::atomic<bool> ended = false;
  reader_.SetCallback([&](const Result<Records>&) { ended = reader_.AtStop(); });
  EXPECT_TRUE(WaitUntil([&] { return ended.load(); }, kPatience));
  reader_.Close();
}

TEST_F(ReadEndTest, MarkersAndAbortedRecordsDoNotMoveTheStop) {
  ExpectOk(Open("x", "aborted").Abort(kPatience));
  ExpectOk(Open("y", "committed").Commit(kPatience));
  ExpectOk(reader_.Assign({{partition_, StartPosition::End()}}));
  ExpectOk(reader_.StopAtEnd());
  Put("a", "later");
  EXPECT_EQ(ReadFromStart(), Values{"committed"});
}

TEST_F(ReadEndTest, AFailedLookUpOfTheNewEndIsNoEnd) {
  Put("a", "a1");
  StopAtCurrentEnd();
  Put("a", "a2");
  CompactTo({"a2"});
  ExpectOk(cluster_.FailAnswers("ListOffsets", 1, "PERMISSION_DENIED"));
  ExpectOk(reader_.Seek(partition_, StartPosition::Start()));
  EXPECT_EQ(reader_.Poll(kPatience).status().reason(), "PERMISSION_DENIED");
  EXPECT_FALSE(reader_.AtStop());
  EXPECT_EQ(ReadFromStart(), Values{"a2"});
}

}  // namespace
}  // namespace varve::testing
