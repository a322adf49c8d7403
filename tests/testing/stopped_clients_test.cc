// What a client that stops, or cannot read, leaves to the others.
#include <gtest/gtest.h>
#include <varve/testing.h>
#include <varve/varve.h>

#include <string>
#include <string_view>

#include "tests/integration/support/wait_until.h"
#include "tests/testing/cluster_steps.h"

namespace varve::testing {
namespace {

class StoppedClients : public ::testing::Test {
 protected:
  StoppedClients() {
    ExpectOk(Admin(client_).CreateTopic({.name = "t", .partitions = 1}).status());
    Send(client_, "t", {"a"});
  }

  // The new client has no metadata. The session outlasts the test, so only a leave ends it.
  Consumer Join(const std::string& member) {
    return *Consumer::Create(ClientOf(cluster_), {.group = "g",
                                                  .topics = {"t"},
                                                  .member = member,
                                                  .start = StartPosition::Start(),
                                                  .session_timeout = std::chrono::minutes(2),
                                                  .progress_timeout = std::chrono::minutes(2)});
  }
  static bool Reports(Consumer& consumer, std::string_view reason) {
    return WaitUntil([&] { return consumer.Poll({}).status().reason() == reason; }, kPatience);
  }
  static bool Reads(Consumer& consumer) {
    return WaitUntil(
        [&] {
          const Result<Records> records = consumer.Poll({});
          return records.ok() && !records->empty();
        },
        kPatience);
  }
  void ExpectAMemberOfAnotherClusterLeaves() {
    ExpectOk(cluster_.FailAnswers("GetTopic", 100'000, "FOREIGN_CLUSTER"));
    Consumer stranger = Join("stranger");
    ASSERT_TRUE(Reports(stranger, "FOREIGN_CLUSTER"));
    ExpectOk(cluster_.FailAnswers("GetTopic", 0));
    Consumer successor = Join("");
    EXPECT_TRUE(Reads(successor));
    EXPECT_EQ(stranger.Poll({}).status().reason(), "FOREIGN_CLUSTER");
    EXPECT_TRUE(stranger.assignment().empty());
    ExpectOk(stranger.Close(kPatience));
  }

  TestCluster cluster_ = Started();
  Client client_ = ClientOf(cluster_);
};

TEST_F(StoppedClients, AMemberOfAnotherClusterLeavesAGroupWithoutOffsets) {
  ExpectAMemberOfAnotherClusterLeaves();
}

TEST_F(StoppedClients, AMemberOfAnotherClusterLeavesAGroupWithOffsets) {
  {
    Consumer first = Join("");
    ASSERT_TRUE(Reads(first));  // It has committed the offset 0.
  }
  ExpectAMemberOfAnotherClusterLeaves();
}

TEST_F(StoppedClients, AMemberReportsWhyItCannotFindItsStartAndThenRecovers) {
  ExpectOk(cluster_.FailAnswers("FetchOffsets", 100'000, "PERMISSION_DENIED"));
  ExpectOk(cluster_.FailAnswers("ListOffsets", 100'000, "UNAVAILABLE"));
  Consumer consumer = Join("");
  EXPECT_TRUE(Reports(consumer, "PERMISSION_DENIED"));
  ExpectOk(cluster_.FailAnswers("FetchOffsets", 0));
  EXPECT_TRUE(Reports(consumer, "UNAVAILABLE"));
  ExpectOk(cluster_.FailAnswers("ListOffsets", 0));
  EXPECT_TRUE(Reads(consumer));
  ExpectOk(consumer.Poll({}).status());
}

TEST_F(StoppedClients, OnlyAJobThatPollReturnedUsesUpAnAttempt) {
  QueueClient queues(client_);
  ExpectOk(queues.Create({.name = "q"}).status());
  for (const char* body : {"a", "b", "c"}) ExpectOk(queues.Send("q", {.body = body}));
  QueueConsumer worker = *QueueConsumer::Create(client_, {.queue = "q"});
  ASSERT_EQ(worker.Poll(kPatience)->size(), 1u);
  ASSERT_TRUE(
      WaitUntil([&] { return queues.Describe("q").value().statistics.ready == 0; }, kPatience));
  worker.Close();
  ASSERT_TRUE(
      WaitUntil([&] { return queues.Describe("q").value().statistics.ready == 3; }, kPatience));
  const std::vector<QueueDelivery> jobs = *queues.Peek("q", 3);
  ASSERT_EQ(jobs.size(), 3u);
  for (const QueueDelivery& job : jobs)
    EXPECT_EQ(job.earlier_deliveries, job.message.body == "a" ? 1u : 0u) << job.message.body;
}

}  // namespace
}  // namespace varve::testing
