// The library in a program that has an event loop and handles signals.
#include <gtest/gtest.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>
#include <varve/testing.h>
#include <varve/varve.h>

#include <filesystem>
#include <fstream>
#include <future>
#include <map>
#include <string>

#include "tests/integration/support/wait_until.h"
#include "tests/testing/cluster_steps.h"

namespace varve::testing {
namespace {

class EventLoop : public ::testing::Test {
 protected:
  EventLoop() { ExpectOk(Admin(client_).CreateTopic({.name = "t", .partitions = 1}).status()); }

  static bool IsReadable(int descriptor, std::chrono::milliseconds wait = {}) {
    pollfd event{descriptor, POLLIN, 0};
    return ::poll(&event, 1, static_cast<int>(wait.count())) == 1;
  }
  // Polls only when the descriptor says so.
  template <class Source>
  static void ExpectRecords(Source& source, size_t count) {
    size_t taken = 0;
    while (taken < count && IsReadable(*source.ReadyDescriptor(), kPatience))
      taken += source.Poll({})->size();
    EXPECT_EQ(taken, count);
  }
  template <class Source>
  static void ExpectQuiet(Source& source) {
    const auto quiet = [&] {
      return source.Poll({})->empty() && !IsReadable(*source.ReadyDescriptor());
    };
    EXPECT_TRUE(WaitUntil(quiet, kPatience));
  }
  template <class Source>
  void ExpectTheDescriptorFollowsRecords(Source& source) {
    ExpectOk(source.SetMaxPollRecords(1));
    ExpectQuiet(source);
    Send(client_, "t", {"a", "b", "c"});
    ExpectRecords(source, 1);
    ExpectOk(source.Pause({{"t", 0}}));
    ExpectQuiet(source);
    ExpectOk(source.Resume({{"t", 0}}));
    EXPECT_TRUE(IsReadable(*source.ReadyDescriptor()));
    ExpectRecords(source, 2);
    ExpectQuiet(source);
  }
  // For each thread id, whether the thread takes SIGTERM.
  static std::map<int, bool> ThreadsTakingSigterm() {
    std::map<int, bool> threads;
    for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
      std::ifstream status(task.path() / "status");
      // A thread that is ending has no signal state, and shows zeros.
      for (std::string line; std::getline(status, line) && line != "Threads:\t0";) {
        if (!line.starts_with("SigBlk:")) continue;
        const uint64_t blocked = std::stoull(line.substr(7), nullptr, 16);
        threads[std::stoi(task.path().filename())] = (blocked >> (SIGTERM - 1) & 1) == 0;
      }
    }
    return threads;
  }

  TestCluster cluster_ = Started();
  Client client_ = ClientOf(cluster_);
};

TEST_F(EventLoop, OnlyTheProgramsThreadTakesSignals) {
  ExpectOk(cluster_.StopBroker(1));
  ExpectOk(cluster_.StartBroker(1));
  Send(client_, "t", {"a"});
  const std::map<int, bool> threads = ThreadsTakingSigterm();
  EXPECT_GT(threads.size(), 3u);
  for (const auto& [thread, takes] : threads) EXPECT_EQ(takes, thread == ::getpid()) << thread;
}

TEST_F(EventLoop, AReadersDescriptorFollowsItsRecords) {
  Reader reader = *Reader::Create(client_);
  ExpectOk(reader.AssignTopic("t", StartPosition::Start(), kPatience));
  ExpectTheDescriptorFollowsRecords(reader);
  reader.Close();
  EXPECT_TRUE(IsReadable(*reader.ReadyDescriptor()));
}

TEST_F(EventLoop, AConsumersDescriptorFollowsItsRecordsAndHeartbeats) {
  Consumer consumer = *Consumer::Create(client_, {.group = "g",
                                                  .topics = {"t"},
                                                  .auto_commit = false,
                                                  .session_timeout = std::chrono::seconds(6)});
  ExpectTheDescriptorFollowsRecords(consumer);
  EXPECT_TRUE(IsReadable(*consumer.ReadyDescriptor(), std::chrono::seconds(6)));
}

TEST_F(EventLoop, AQueueIsWorkedOffWithoutBlocking) {
  QueueClient queues(client_);
  ExpectOk(queues.Create({.name = "q"}).status());
  std::promise<Status> settled;
  int reports = 0;
  QueueConsumer consumer = *QueueConsumer::Create(client_, {.queue = "q", .prefetch = 1});
  const int descriptor = *consumer.ReadyDescriptor();
  EXPECT_FALSE(IsReadable(descriptor));
  ExpectOk(queues.Send("q", {.body = "first"}));
  ExpectOk(queues.Send("q", {.body = "second"}));
  ASSERT_TRUE(IsReadable(descriptor, kPatience));
  const std::vector<QueueDelivery> first = *consumer.Poll({});
  EXPECT_FALSE(IsReadable(descriptor));
  const QueueSettlement acknowledge{QueueSettlement::Action::kAcknowledge};
  consumer.SettleAsync(first, acknowledge,
                       [&](const Status& status) { settled.set_value(status); });
  ExpectOk(settled.get_future().get());
  ASSERT_TRUE(IsReadable(descriptor, kPatience));
  consumer.SettleAsync(*consumer.Poll({}), acknowledge, [&](const Status&) { ++reports; });
  consumer.Close();
  EXPECT_EQ(reports, 1);
  EXPECT_TRUE(IsReadable(descriptor));
}

TEST_F(EventLoop, AFullProducerReportsSpaceForTheRefusedRecord) {
  const std::string value(600'000, 'x');
  const ProducerRecord record{.topic = "t", .value = value};
  std::promise<Status> sent_again;
  Producer producer =
      *Producer::Create(client_, {.buffer_bytes = 1024 * 1024, .when_full = WhenFull::kFail});
  producer.SetSpaceCallback([&] { sent_again.set_value(producer.Send(record)); });
  // On the client's thread, so that no delivery comes between the two.
  producer.FlushAsync([&](const Status&) {
    ExpectOk(producer.Send(record));
    EXPECT_EQ(producer.Send(record).reason(), "OVERLOADED");
  });
  std::future<Status> result = sent_again.get_future();
  ASSERT_EQ(result.wait_for(kPatience), std::future_status::ready);
  ExpectOk(result.get());
  ExpectOk(producer.Close(kPatience));
  EXPECT_EQ(producer.stats().records_delivered, 2u);
}

}  // namespace
}  // namespace varve::testing
