// What ordinary C++ does to the library: longest durations, stop requests, exceptions, and objects
// that end while their callbacks run.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/wait.h>

#include <atomic>
#include <csignal>
#include <future>
#include <optional>
#include <stdexcept>
#include <thread>

#include "tests/integration/consumer_fixture.h"

namespace varve::testing {
namespace {

using ::testing::HasSubstr;

constexpr milliseconds kForever = milliseconds::max();

class CallbacksTest : public ConsumerTest {
 protected:
  // It counts the exceptions that the library logs.
  Client ConnectWithLog() {
    return *Client::Create(
        {.bootstrap = {broker_.address()}, .log = [this](LogLevel, std::string_view text) {
           if (text.ends_with("threw an exception: boom")) ++exceptions_;
         }});
  }
  // The call must wait until it is stopped.
  static void ExpectInterrupted(const std::function<Status()>& call) {
    std::promise<Status> result;
    std::future<Status> future = result.get_future();
    std::jthread thread([&](const std::stop_token& stop) {
      const StopScope scope(stop);
      result.set_value(call());
    });
    EXPECT_EQ(future.wait_for(milliseconds(100)), std::future_status::timeout);
    thread.request_stop();
    ASSERT_EQ(future.wait_for(seconds(5)), std::future_status::ready);
    const Status status = future.get();
    EXPECT_EQ(status.reason(), "CANCELLED") << status.ToString();
    EXPECT_FALSE(status.retryable());
  }
  // Close must not return while the callback, which `begin` gets, is running.
  static void ExpectCloseToWait(const std::function<void(std::function<void()>)>& begin,
                                const std::function<void()>& close) {
    std::promise<void> entered, released;
    std::atomic<bool> first = true;
    begin([&, gate = released.get_future().share()] {
      if (!first.exchange(false)) return;
      entered.set_value();
      gate.wait();
    });
    entered.get_future().wait();
    std::future<void> closed = std::async(std::launch::async, close);
    EXPECT_EQ(closed.wait_for(milliseconds(700)), std::future_status::timeout);
    released.set_value();
  }

  std::atomic<int> exceptions_ = 0;
};

TEST_F(CallbacksTest, TheLongestDurationsMeanNoLimit) {
  const Client client = *Client::Create({.bootstrap = {broker_.address()},
                                         .request_timeout = kForever,
                                         .retry_backoff_max = kForever});
  Producer producer = *Producer::Create(
      client, {.linger = std::chrono::microseconds::max(), .delivery_timeout = kForever});
  ASSERT_TRUE(producer.SendSync({.topic = "t", .value = "a"}).ok());
  ASSERT_TRUE(producer.Send({.topic = "t", .value = "b"}).ok());
  EXPECT_EQ(producer.Close(kForever).ToString(), "OK");
  Consumer consumer = *Consumer::Create(client, {.group = "g",
                                                 .topics = {"t"},
                                                 .auto_commit = false,
                                                 .session_timeout = kForever,
                                                 .disconnect_timeout = kForever,
                                                 .progress_timeout = kForever});
  auto worker = *TransactionalProducer::Create(
      client, {.transactional_id = "w", .transaction_timeout = kForever});
  ASSERT_EQ(worker.Begin(consumer, kForever).ToString(), "OK");
  const Records records = *consumer.Poll(kForever);
  EXPECT_FALSE(records.empty());
  ASSERT_TRUE(worker.Send({.topic = "t", .value = "c"}).ok());
  EXPECT_EQ(worker.Commit(records, kForever).ToString(), "OK");
  EXPECT_TRUE(consumer.Lag(kForever).ok());
  EXPECT_EQ(consumer.Close(kForever).ToString(), "OK");
  QueueClient queues(client);
  ASSERT_TRUE(queues.Create({.name = "q"}).ok());
  ASSERT_TRUE(queues.Send("q", {.body = "job"}).ok());
  EXPECT_EQ(queues.Receive("q", {.wait = kForever, .lease = kForever})->size(), 1u);
  EXPECT_TRUE(QueueConsumer::Create(client, {.queue = "q", .lease = kForever}).ok());
}

// What a caller's conversion of Unit::max() yields. The overflow itself would stop the sanitizers.
template <class Unit>
constexpr Unit kOverflowed{-1};

TEST_F(CallbacksTest, TheLongestDurationsOfCoarserUnitsMeanNoLimitToo) {
  const milliseconds no_limit[] = {kOverflowed<seconds>, kOverflowed<std::chrono::minutes>,
                                   kOverflowed<std::chrono::hours>};
  for (const milliseconds max : no_limit) {
    const std::string name = "n" + std::to_string(-max.count());
    const Result<Client> client = Client::Create(
        {.bootstrap = {broker_.address()}, .request_timeout = max, .retry_backoff_max = max});
    ASSERT_TRUE(client.ok()) << client.status().ToString();
    ASSERT_TRUE(Admin(*client).CreateTopic({.name = name}).ok());
    Reader reader = *Reader::Create(*client);
    ASSERT_TRUE(reader.AssignTopic(name, StartPosition::Start(), max).ok());
    EXPECT_TRUE(reader.Poll(max)->empty()) << "a remaining time of -1 s must not wait for ever";
    EXPECT_TRUE(reader.StopAtEnd(max).ok());
    Consumer consumer = *Consumer::Create(*client, {.group = name,
                                                    .topics = {name},
                                                    .auto_commit = true,
                                                    .auto_commit_interval = max,
                                                    .session_timeout = max,
                                                    .disconnect_timeout = max,
                                                    .progress_timeout = max});
    EXPECT_TRUE(consumer.Poll(max)->empty());
    auto worker = *TransactionalProducer::Create(
        *client, {.transactional_id = name,
                  .transaction_timeout = max,
                  .producer = {.linger = max, .delivery_timeout = max}});
    ASSERT_EQ(worker.Begin(max).ToString(), "OK");
    ASSERT_TRUE(worker.Send({.topic = name, .value = "a"}).ok());
    ASSERT_EQ(worker.Commit(max).ToString(), "OK");
    EXPECT_EQ(consumer.Poll(kForever)->size(), 1u);

    QueueClient queues(*client);
    ASSERT_TRUE(
        queues.Create({.name = name, .settings = {.message_ttl = kForever, .expires = kForever}})
            .ok());
    ASSERT_TRUE(queues.Send(name, {.body = "never", .delay = kForever}).ok());
    ASSERT_TRUE(queues.Send(name, {.body = "job", .ttl = kForever}).ok());
    QueueConsumer jobs = *QueueConsumer::Create(*client, {.queue = name, .lease = max});
    const auto taken = jobs.Poll(kForever);
    ASSERT_EQ(taken->size(), 1u);
    EXPECT_TRUE(jobs.Release(taken->front(), max).ok());
    EXPECT_EQ(jobs.Poll(seconds(30))->size(), 1u) << "a delay of -1 s is no delay";
    EXPECT_TRUE(jobs.Poll(max)->empty());
    EXPECT_TRUE(queues.Receive(name, {.wait = max, .lease = max})->empty());
  }
  EXPECT_TRUE((ProducerOptions{.linger = kOverflowed<milliseconds>, .delivery_timeout = kForever})
                  .Validate()
                  .ok());
}

TEST_F(CallbacksTest, AStopRequestEndsEveryWait) {
  const Client client = Connect();
  QueueClient queues(client);
  ASSERT_TRUE(queues.Create({.name = "q"}).ok());
  QueueConsumer worker = *QueueConsumer::Create(client, {.queue = "q"});
  Reader reader = *Reader::Create(client);
  Consumer consumer = Join();
  Producer producer = *Producer::Create(client);
  auto transactions = *TransactionalProducer::Create(client, {.transactional_id = "w"});
  ExpectInterrupted([&] { return reader.Poll(kForever).status(); });
  ExpectInterrupted([&] { return consumer.Poll(kForever).status(); });
  ExpectInterrupted([&] { return worker.Poll(kForever).status(); });
  worker.Close();
  ExpectInterrupted([&] { return queues.Receive("q", {.wait = kForever}).status(); });
  broker_.process().Signal(SIGSTOP);
  siginfo_t frozen;  // The broker may answer until all its threads have stopped.
  ASSERT_EQ(waitid(P_PID, static_cast<id_t>(broker_.process().pid()), &frozen, WSTOPPED), 0);
  ExpectInterrupted([&] { return Admin(client).GetTopic("t").status(); });
  ExpectInterrupted([&] { return transactions.Begin(kForever); });
  ExpectInterrupted([&] { return producer.SendSync({.topic = "t", .value = "a"}).status(); });
  ExpectInterrupted([&] { return producer.Flush(kForever); });
  broker_.process().Signal(SIGCONT);

  std::stop_source stopped;
  stopped.request_stop();
  {
    const StopScope scope(stopped.get_token());
    EXPECT_EQ(producer.Close(kPatience).ToString(), "OK") << "Close is never interrupted";
  }
  EXPECT_EQ(consumer.Poll(kPatience)->size(), 1u);
}

TEST_F(CallbacksTest, ALoopThatRetriesEndsWhenItsConsumerIsClosed) {
  Consumer consumer = Join();
  auto polled = std::async(std::launch::async, [&] { return consumer.Poll(kForever).status(); });
  EXPECT_EQ(polled.wait_for(milliseconds(100)), std::future_status::timeout);
  ASSERT_TRUE(consumer.Close(kPatience).ok());
  const Status status = polled.get();
  EXPECT_EQ(status.reason(), "SHUTTING_DOWN");
  EXPECT_FALSE(status.retryable());
}

TEST_F(CallbacksTest, AListenerThatHasThrownIsCalledAgainBeforeAnyRecord) {
  Produce(5);
  bool threw = false;
  size_t assigned = 0;
  ConsumerOptions options;
  options.listener.assigned = [&](const auto& partitions) {
    if (!std::exchange(threw, true)) throw std::runtime_error("boom");
    assigned += partitions.size();
  };
  Consumer consumer = Join(options);
  EXPECT_THROW((void)consumer.Poll(kPatience), std::runtime_error);
  ReadAll(consumer);
  EXPECT_EQ(assigned, kPartitions);
  ExpectNothingTwice();
}

TEST_F(CallbacksTest, RecordsWhoseCallbackHasThrownComeAgain) {
  Produce(5);
  std::atomic<size_t> of_reader = 0, of_consumer = 0;
  const auto count = [](std::atomic<size_t>& total) {
    return [&total, threw = std::make_shared<bool>()](Result<Records> records) {
      if (!std::exchange(*threw, true)) throw std::runtime_error("boom");
      total += records->size();
    };
  };
  const Client client = ConnectWithLog();
  Reader reader = *Reader::Create(client);
  ASSERT_TRUE(reader.AssignTopic("t", StartPosition::Start(), kPatience).ok());
  reader.SetCallback(count(of_reader));
  Consumer consumer =
      *Consumer::Create(client, {.group = "g", .topics = {"t"}, .auto_commit = true});
  consumer.SetCallback(count(of_consumer));
  EXPECT_TRUE(WaitUntil([&] { return of_reader == 20 && of_consumer == 20; }, kPatience));
  EXPECT_EQ(exceptions_, 2);
}

TEST_F(CallbacksTest, ExceptionsOfCompletionCallbacksAreLogged) {
  const auto boom = [](const auto&) { throw std::runtime_error("boom"); };
  const Client client = ConnectWithLog();
  Producer producer = *Producer::Create(client);
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(producer.Send({.topic = "t", .value = "v"}, boom).ok());
  producer.FlushAsync(boom);
  Admin(client).GetFeaturesAsync(boom);
  Consumer consumer = *Consumer::Create(client, {.group = "g", .topics = {"t"}});
  consumer.CommitAsync({}, boom);
  EXPECT_TRUE(WaitUntil([&] { return exceptions_ == 6; }, kPatience)) << exceptions_;
  EXPECT_EQ(producer.Close(kPatience).ToString(), "OK");
}

TEST_F(CallbacksTest, CloseWaitsForARunningCallback) {
  Produce(1);
  Producer producer = *Producer::Create(Connect());
  ExpectCloseToWait(
      [&](auto block) { (void)producer.Send({.topic = "t"}, [block](const auto&) { block(); }); },
      [&] { (void)producer.Close(milliseconds(1)); });
  Reader reader = *Reader::Create(Connect());
  ASSERT_TRUE(reader.AssignTopic("t", StartPosition::Start(), kPatience).ok());
  ExpectCloseToWait([&](auto block) { reader.SetCallback([block](auto) { block(); }); },
                    [&] { reader.Close(); });
  Consumer consumer = Join();
  ExpectCloseToWait([&](auto block) { consumer.SetCallback([block](auto) { block(); }); },
                    [&] { (void)consumer.Close(milliseconds(1)); });
}

TEST_F(CallbacksTest, AProducerThatACallbackDestroysReportsEverythingFirst) {
  const Client client = Connect();
  std::optional<Producer> producer = *Producer::Create(client);
  int reports = 0;
  std::promise<int> at_destruction;
  const auto report = [&](const DeliveryReport&) {
    if (++reports > 1) return;
    producer.reset();
    at_destruction.set_value(reports);
  };
  Admin(client).GetFeaturesAsync([&](const auto&) {
    for (int i = 0; i < 100; ++i) (void)producer->Send({.topic = "t", .value = "v"}, report);
  });
  EXPECT_EQ(at_destruction.get_future().get(), 100);
}

TEST_F(CallbacksTest, FlushAndCloseReportFailuresThatNoCallbackHeardOf) {
  Producer producer = *Producer::Create(Connect());
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(producer.Send({.topic = "nowhere", .value = "v"}).ok());
  ASSERT_TRUE(producer.Send({.topic = "nowhere", .value = "v"}, [](const auto&) {}).ok());
  const Status flushed = producer.Flush(kPatience);
  EXPECT_EQ(flushed.reason(), "UNKNOWN_TOPIC");
  EXPECT_EQ(flushed.Detail("failed_records"), "2");
  EXPECT_TRUE(producer.Flush(kPatience).ok());
  ASSERT_TRUE(producer.Send({.topic = "nowhere", .value = "v"}).ok());
  EXPECT_THAT(producer.Close(kPatience).ToString(), HasSubstr("1 record failed"));
}

}  // namespace
}  // namespace varve::testing
