// A worker acknowledges no job whose results were lost, and outlasts an outage.
#include <gtest/gtest.h>
#include <varve/testing.h>
#include <varve/varve.h>

#include <atomic>
#include <future>
#include <memory>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "tests/integration/support/wait_until.h"
#include "tests/testing/cluster_steps.h"

namespace varve::testing {
namespace {

class QueueOutputs : public ::testing::Test {
 protected:
  using Jobs = std::vector<QueueDelivery>;

  QueueOutputs() {
    CreateTopic(client_, "results", 1);
    ExpectOk(queues_.Create({.name = "q"}).status());
    ExpectOk(queues_.Send("q", {.body = "job"}));
  }

  void SendLostResult() { ExpectOk(producer_.Send({.topic = "missing", .value = "result"})); }
  void SendResult() { ExpectOk(producer_.Send({.topic = "results", .value = "result"})); }
  QueueConsumer Worker() { return *QueueConsumer::Create(client_, {.queue = "q"}); }
  Jobs Receive() {
    return *queues_.Receive("q", {.wait = kPatience, .lease = std::chrono::minutes(5)});
  }
  bool QueueBecomesEmpty() {
    return WaitUntil(
        [&] {
          const QueueStatistics counts = queues_.Describe("q").value().statistics;
          return counts.ready + counts.unacknowledged == 0;
        },
        kPatience);
  }
  static Status SettleAsync(QueueConsumer& worker, const Jobs& jobs) {
    const auto settled = std::make_shared<std::promise<Status>>();
    worker.SettleAsync(jobs, {}, [settled](const Status& status) { settled->set_value(status); });
    return settled->get_future().get();
  }

  TestCluster cluster_ = Started();
  Client client_ = ClientOf(cluster_);
  QueueClient queues_{client_};
  Producer producer_ = *Producer::Create(client_);
};

TEST_F(QueueOutputs, EveryAcknowledgementReleasesAJobWhoseResultIsLost) {
  QueueConsumer worker = Worker();
  for (uint32_t attempt = 1; attempt <= 3; ++attempt) {
    const Jobs jobs = *worker.Poll(kPatience);
    ASSERT_EQ(jobs.size(), 1u);
    EXPECT_EQ(jobs[0].attempt, attempt);
    SendLostResult();
    const Status settled = attempt == 1   ? worker.Acknowledge(jobs[0])
                           : attempt == 2 ? worker.Settle(jobs, {})
                                          : SettleAsync(worker, jobs);
    ASSERT_EQ(settled.reason(), "UNKNOWN_TOPIC");
  }
  // The failures of earlier attempts do not concern this one.
  const Jobs jobs = *worker.Poll(kPatience);
  SendResult();
  ExpectOk(worker.Settle(jobs, {}));
  EXPECT_EQ(ValuesOf(client_, "results").size(), 1u);
  EXPECT_TRUE(QueueBecomesEmpty());
}

TEST_F(QueueOutputs, ADeliveryOfReceiveFollowsTheSameRule) {
  Jobs jobs = Receive();
  SendLostResult();
  ASSERT_EQ(QueueClient(client_).Settle(jobs, {}).reason(), "UNKNOWN_TOPIC");
  jobs = Receive();
  ASSERT_EQ(jobs.size(), 1u);
  SendResult();
  ExpectOk(queues_.Settle(jobs, {}));
  EXPECT_EQ(ValuesOf(client_, "results").size(), 1u);
  EXPECT_TRUE(QueueBecomesEmpty());
}

TEST_F(QueueOutputs, RunKeepsAJobWhoseResultIsLostOutsideItsHandlersOwnSends) {
  QueueConsumer worker = Worker();
  std::vector<uint32_t> attempts;
  auto loop = std::async(std::launch::async, [&] {
    return worker.Run([&](const QueueDelivery& job) {
      attempts.push_back(job.attempt);
      if (attempts.size() == 1) queues_.SendAsync({"missing"}, {{.body = "result"}}, nullptr);
      if (attempts.size() == 2) std::jthread([&] { SendLostResult(); }).join();
    });
  });
  const auto is_over = [&] {
    const QueueStatistics counts = queues_.Describe("q").value().statistics;
    return counts.acknowledged == 1;
  };
  EXPECT_TRUE(WaitUntil(is_over, kPatience));
  worker.Stop();
  ExpectOk(loop.get());
  EXPECT_EQ(attempts, (std::vector<uint32_t>{1, 1, 1}));
}

TEST_F(QueueOutputs, OnlyARecordsOwnResultLetsAnAcknowledgementPassIt) {
  QueueConsumer worker = Worker();
  Jobs jobs = *worker.Poll(kPatience);
  SendLostResult();
  EXPECT_EQ(producer_.Flush(kPatience).reason(), "UNKNOWN_TOPIC");
  ASSERT_EQ(worker.Settle(jobs, {}).reason(), "UNKNOWN_TOPIC");
  jobs = *worker.Poll(kPatience);
  EXPECT_EQ(producer_.SendSync({.topic = "missing"}).status().reason(), "UNKNOWN_TOPIC");
  ExpectOk(worker.Settle(jobs, {}));
  EXPECT_TRUE(QueueBecomesEmpty());
}

TEST_F(QueueOutputs, ARecordOfAnOutputUsesUpAnAttemptOfItsOwnJob) {
  QueueConsumer worker = Worker();
  std::vector<uint32_t> attempts;
  const auto handler = [&](const QueueDelivery& job, Output& output) {
    attempts.push_back(job.attempt);
    const char* const topic = attempts.size() == 1 ? "missing" : "results";
    std::jthread([&] { ExpectOk(output.Send({.topic = topic, .value = "result"})); }).join();
    if (attempts.size() == 2) worker.Stop();
  };
  ExpectOk(worker.Run(producer_, handler));
  EXPECT_EQ(attempts, (std::vector<uint32_t>{1, 2}));
  EXPECT_EQ(ValuesOf(client_, "results").size(), 1u);
  EXPECT_TRUE(QueueBecomesEmpty());
}

TEST_F(QueueOutputs, ADeliveryCallbackMayAcknowledge) {
  QueueConsumer worker = Worker();
  const Jobs jobs = *worker.Poll(kPatience);
  ExpectOk(producer_.Send({.topic = "results", .value = "result"}, [&](const DeliveryReport&) {
    EXPECT_EQ(worker.Settle(jobs, {}).reason(), "INVALID_REQUEST");
    EXPECT_EQ(queues_.Settle(jobs, {}).reason(), "INVALID_REQUEST");
    worker.SettleAsync(jobs, {}, nullptr);
  }));
  ExpectOk(producer_.Flush(kPatience));
  EXPECT_TRUE(QueueBecomesEmpty());
}

TEST_F(QueueOutputs, CloseReturnsAJobWhoseResultIsStillPending) {
  QueueConsumer worker = Worker();
  const Jobs jobs = *worker.Poll(kPatience);
  ExpectOk(cluster_.FailAnswers("Produce", 100'000));
  SendResult();
  worker.SettleAsync(jobs, {}, [](const Status& settled) { EXPECT_FALSE(settled.ok()); });
  worker.Close();
  ExpectOk(cluster_.FailAnswers("Produce", 0));
  EXPECT_EQ(Receive().size(), 1u);
}

TEST_F(QueueOutputs, AWorkerThatStartsDuringAnOutageWaitsAndLogsItsEnd) {
  EXPECT_EQ(QueueConsumer::Create(client_, {.queue = "missing"}).status().reason(),
            "UNKNOWN_QUEUE");
  ExpectOk(cluster_.StopBroker(1));
  std::atomic<bool> logged_end = false;
  const Client late = *Client::Create({.bootstrap = cluster_.bootstrap(),
                                       .request_timeout = std::chrono::milliseconds(500),
                                       .log = [&](LogLevel level, std::string_view text) {
                                         if (level == LogLevel::kWarning &&
                                             text.find("\"q\" is connected") != text.npos)
                                           logged_end = true;
                                       }});
  Result<QueueConsumer> worker = QueueConsumer::Create(late, {.queue = "q"});
  Result<QueueConsumer> mistaken = QueueConsumer::Create(late, {.queue = "missing"});
  ASSERT_TRUE(worker.ok() && mistaken.ok()) << worker.status().ToString();
  ExpectOk(cluster_.StartBroker(1));
  EXPECT_TRUE(WaitUntil(
      [&] {
        const Result<Jobs> jobs = worker->Poll({});
        return jobs.ok() && !jobs->empty() && jobs->front().message.body == "job";
      },
      kPatience));
  EXPECT_TRUE(WaitUntil([&] { return mistaken->Poll({}).status().reason() == "UNKNOWN_QUEUE"; },
                        kPatience));
  EXPECT_TRUE(WaitUntil([&] { return logged_end.load(); }, kPatience));
}

}  // namespace
}  // namespace varve::testing
