// What Flush waits for, and whom it tells of failures, when a producer is shared.
#include <gtest/gtest.h>

#include <atomic>
#include <functional>
#include <future>
#include <string>
#include <thread>
#include <vector>

#include "tests/client/support/fake_broker.h"
#include "varve/varve.h"

namespace varve::testing {
namespace {

class ProducerFlushTest : public ::testing::Test {
 protected:
  ProducerFlushTest() { broker_.AddTopic("t", 2); }
  Producer Make(ProducerHooks hooks = {}) {
    return *Producer::Create(*Client::Create({.bootstrap = {broker_.address()}}), {},
                             std::move(hooks));
  }
  static void SendFailing(Producer& producer) {
    EXPECT_TRUE(producer.Send({.topic = "missing", .value = "v"}).ok());
  }
  static Status FlushOnAnotherThread(Producer& producer) {
    return std::async(std::launch::async, [&] { return producer.Flush(kPatience); }).get();
  }
  static std::future<Status> BeginFlush(Producer& producer) {
    const auto result = std::make_shared<std::promise<Status>>();
    producer.FlushAsync([result](const Status& status) { result->set_value(status); });
    return result->get_future();
  }

  FakeBroker broker_;
};

TEST_F(ProducerFlushTest, AFlushEndsWhileOtherRecordsArePendingAllTheTime) {
  std::function<void()> next;
  Producer producer = Make();
  next = [&] {
    (void)producer.Send({.topic = "t", .partition = 1, .value = "other"},
                        [&](const DeliveryReport&) { next(); });
  };
  next();
  for (size_t sent = 1; sent <= 6; ++sent) {
    ASSERT_TRUE(producer.Send({.topic = "t", .partition = 0, .value = "mine"}).ok());
    const Status flushed = sent % 2 == 0 ? producer.Flush(kPatience) : BeginFlush(producer).get();
    ASSERT_EQ(flushed.ToString(), "OK");
    EXPECT_EQ(broker_.Values("t", 0).size(), sent);
  }
  EXPECT_EQ(producer.Close(kPatience).ToString(), "OK");
}

TEST_F(ProducerFlushTest, AFlushNeitherWaitsForLaterRecordsNorTakesTheirFailures) {
  Producer producer = Make();
  broker_.HoldAcks(true);
  ASSERT_TRUE(producer.Send({.topic = "t", .value = "earlier"}).ok());
  std::future<Status> first = BeginFlush(producer);
  SendFailing(producer);
  std::promise<void> failed;
  ASSERT_TRUE(producer.Send({.topic = "missing"}, [&](const auto&) { failed.set_value(); }).ok());
  std::future<Status> second = BeginFlush(producer);
  failed.get_future().wait();
  ASSERT_TRUE(broker_.Await([](const auto& counters) { return counters.batches_received == 1; }));
  broker_.FailTopicCalls(Reason::OVERLOADED);
  ASSERT_TRUE(producer.Send({.topic = "stuck", .value = "later"}, [](const auto&) {}).ok());
  broker_.HoldAcks(false);
  EXPECT_EQ(first.get().ToString(), "OK");
  EXPECT_EQ(second.get().reason(), "UNKNOWN_TOPIC");
  EXPECT_EQ(producer.Close(std::chrono::milliseconds(1)).reason(), "DEADLINE_EXCEEDED");
}

TEST_F(ProducerFlushTest, AFlushWaitsForRetriesAndForTheFollowUpOfASuccess) {
  int attempts = 0;
  std::atomic<bool> followed = false;
  DeliveryCallback report;
  Producer producer = Make();
  report = [&](const DeliveryReport& delivery) {
    if (delivery.status.ok()) {
      (void)producer.Send({.topic = "t", .value = "follow-up"},
                          [&](const DeliveryReport&) { followed = true; });
    } else {
      (void)producer.Send({.topic = ++attempts < 4 ? "missing" : "t", .value = "retry"}, report);
    }
  };
  ASSERT_TRUE(producer.Send({.topic = "missing", .value = "first"}, report).ok());
  ASSERT_EQ(producer.Flush(kPatience).ToString(), "OK");
  EXPECT_TRUE(followed);
  EXPECT_EQ(producer.stats().records_delivered, 2u);
}

TEST_F(ProducerFlushTest, TheSenderLearnsOfAFailureThatAnotherFlushHasReturned) {
  const auto hook = [](const ProducerRecord&) {
    return SendAdditions{.on_delivery = [](const DeliveryReport&) {}};
  };
  for (const bool hooked : {false, true}) {
    Producer producer = hooked ? Make({.on_send = hook}) : Make();
    SendFailing(producer);
    EXPECT_EQ(FlushOnAnotherThread(producer).Detail("failed_records"), "1");
    EXPECT_EQ(FlushOnAnotherThread(producer).ToString(), "OK");
    SendFailing(producer);
    EXPECT_EQ(producer.Flush(kPatience).Detail("failed_records"), "2");
    EXPECT_EQ(producer.Flush(kPatience).ToString(), "OK");
    SendFailing(producer);
    EXPECT_EQ(FlushOnAnotherThread(producer).reason(), "UNKNOWN_TOPIC");
    EXPECT_EQ(producer.Close(kPatience).reason(), "UNKNOWN_TOPIC");
  }
}

TEST_F(ProducerFlushTest, AThreadThatOnlyFlushesLearnsOfTheFailuresOfOthers) {
  Producer producer = Make();
  for (int i = 0; i < 3; ++i) std::thread([&] { SendFailing(producer); }).join();
  EXPECT_EQ(producer.Flush(kPatience).Detail("failed_records"), "3");
  EXPECT_EQ(producer.Close(kPatience).ToString(), "OK");
}

TEST_F(ProducerFlushTest, EachOfManyThreadsFindsItsOwnRecordsStoredOrReported) {
  constexpr uint32_t kThreads = 4;
  broker_.AddTopic("wide", kThreads);
  Producer producer = Make();
  std::vector<std::jthread> threads;
  threads.reserve(kThreads);
  for (uint32_t own = 0; own < kThreads; ++own) {
    threads.emplace_back([&, own] {
      for (size_t round = 1; round <= 50; ++round) {
        ASSERT_TRUE(producer.Send({.topic = "wide", .partition = own, .value = "v"}).ok());
        const bool fails = (round + own) % 5 == 0;
        if (fails) SendFailing(producer);
        const Status flushed = producer.Flush(kPatience);
        ASSERT_TRUE(flushed.reason() == "UNKNOWN_TOPIC" || (flushed.ok() && !fails));
        ASSERT_EQ(broker_.Values("wide", own).size(), round);
      }
    });
  }
}

TEST_F(ProducerFlushTest, AnAbortedTransactionLeavesNoFailureToItsSender) {
  auto producer = *TransactionalProducer::Create(
      *Client::Create({.bootstrap = {broker_.address()}}), {.transactional_id = "w"});
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  ASSERT_TRUE(producer.Send({.topic = "missing", .value = "v"}).ok());
  EXPECT_EQ(producer.Commit(kPatience).reason(), "UNKNOWN_TOPIC");
  ASSERT_TRUE(producer.Abort(kPatience).ok());
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  EXPECT_EQ(producer.Flush(kPatience).ToString(), "OK");
}

}  // namespace
}  // namespace varve::testing
