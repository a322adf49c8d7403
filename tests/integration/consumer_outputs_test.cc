// A failure of a sent record holds back commits until the program has examined it.
#include <latch>
#include <mutex>
#include <thread>

#include "tests/integration/consumer_fixture.h"

namespace varve::testing {
namespace {

TEST_F(ConsumerTest, AnIgnoredErrorOfFlushOrCloseFailsTheCommit) {
  Produce(1);
  for (const bool closes : {false, true}) {
    for (const bool examines : {false, true}) {
      const Client client = Connect();
      const std::string group = std::to_string(closes) + std::to_string(examines);
      Consumer consumer = *Consumer::Create(client, {.group = group, .topics = {"t"}});
      Producer producer = *Producer::Create(client);
      ASSERT_GT(PollOnce(consumer, kPatience), 0u);
      ASSERT_TRUE(producer.Send({.topic = "missing", .value = "v"}).ok());
      const Status result = closes ? producer.Close(kPatience) : producer.Flush(kPatience);
      if (examines) {
        EXPECT_FALSE(result.ok());
      }
      EXPECT_EQ(consumer.Commit(kPatience).reason(), examines ? "" : "UNKNOWN_TOPIC") << group;
    }
  }
}

TEST_F(ConsumerTest, OnlyTheSendingOrTheCommittingThreadReceivesAFailure) {
  enum Flusher { kSender, kCommitter, kBystander, kBystanderAndCommitter };
  Produce(1);
  for (const bool has_callback : {false, true}) {
    for (const Flusher flusher : {kSender, kCommitter, kBystander, kBystanderAndCommitter}) {
      const Client client = Connect();
      const std::string group = std::to_string(has_callback) + std::to_string(flusher);
      Consumer consumer = *Consumer::Create(client, {.group = group, .topics = {"t"}});
      Producer producer = *Producer::Create(client);
      ASSERT_GT(PollOnce(consumer, kPatience), 0u);
      const auto flush = [&] { static_cast<void>(producer.Flush(kPatience).ok()); };
      std::jthread([&] {
        DeliveryCallback callback;
        if (has_callback) callback = [](const DeliveryReport&) {};
        EXPECT_TRUE(producer.Send({.topic = "missing", .value = "v"}, callback).ok());
        if (flusher == kSender) flush();
      }).join();
      if (flusher >= kBystander) std::jthread(flush).join();
      if (flusher == kCommitter || flusher == kBystanderAndCommitter) flush();
      // Without a callback, the bystander has taken the error, and the second Flush returns none.
      const bool received =
          flusher < kBystander || (flusher == kBystanderAndCommitter && has_callback);
      EXPECT_EQ(consumer.Commit(kPatience).reason(), received ? "" : "UNKNOWN_TOPIC") << group;
    }
  }
}

TEST_F(ConsumerTest, AFlushThatReturnsItsOwnErrorDoesNotReceiveWhatAnotherFlushHasTaken) {
  Produce(1);
  const Client client = Connect();
  Consumer consumer = *Consumer::Create(client, {.group = "g", .topics = {"t"}});
  Producer producer = *Producer::Create(client);
  ASSERT_GT(PollOnce(consumer, kPatience), 0u);
  const auto send = [&] { EXPECT_TRUE(producer.Send({.topic = "missing", .value = "v"}).ok()); };
  const auto flush = [&] { EXPECT_EQ(producer.Flush(kPatience).Detail("failed_records"), "1"); };
  std::jthread(send).join();
  std::jthread(flush).join();
  send();
  flush();
  EXPECT_EQ(consumer.Commit(kPatience).reason(), "UNKNOWN_TOPIC");
}

TEST_F(ConsumerTest, AHandlersFlushCountsOnlyForItsOwnLoop) {
  Produce(1);
  const Client client = Connect();
  Consumer sending = *Consumer::Create(client, {.group = "sending", .topics = {"t"}});
  Consumer flushing = *Consumer::Create(client, {.group = "flushing", .topics = {"t"}});
  Producer producer = *Producer::Create(client);
  std::latch began(2), sent(1), flushed(1);
  std::once_flag sends, flushes;
  const std::jthread other_loop([&] {
    const Status status = flushing.Run([&](const ReadRecord&) {
      std::call_once(flushes, [&] {
        began.arrive_and_wait();
        sent.wait();
        EXPECT_EQ(producer.Flush(kPatience).reason(), "UNKNOWN_TOPIC");
        flushed.count_down();
      });
      flushing.Stop();
    });
    EXPECT_EQ(status.reason(), "");
  });
  const Status status = sending.Run([&](const ReadRecord&) {
    std::call_once(sends, [&] {
      began.arrive_and_wait();
      std::jthread([&] { EXPECT_TRUE(producer.Send({.topic = "missing"}).ok()); }).join();
      sent.count_down();
      flushed.wait();
    });
    sending.Stop();
  });
  EXPECT_EQ(status.reason(), "UNKNOWN_TOPIC");
}

}  // namespace
}  // namespace varve::testing
