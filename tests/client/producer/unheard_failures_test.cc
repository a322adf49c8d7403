// Who learns of a failed record that has no callback. No broker answers, so every record fails.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>
#include <memory>

#include "client/producer/producer_core.h"
#include "client/producer/send_scope.h"
#include "tests/client/core/offline_client.h"

namespace varve::client {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr std::chrono::seconds kFlushPatience{20};

std::shared_ptr<ProducerCore> FailingProducer(OfflineClient& client,
                                              std::chrono::milliseconds after = {}) {
  const ProducerOptions options{.linger = {},
                                .delivery_timeout = after + std::chrono::milliseconds(1)};
  return std::make_shared<ProducerCore>(client.core(), options, ProducerHooks{});
}

void SendWithoutCallback(ProducerCore& producer) {
  ASSERT_TRUE(producer.Send({.topic = "t", .value = "v"}, {}).ok());
}

std::future<Status> FinishPending(SendScope& scope) {
  const auto result = std::make_shared<std::promise<Status>>();
  if (!scope.Finish([result](const Status& status) { result->set_value(status); }))
    result->set_value(Status({.reason = "NOT_CALLED"}));
  return result->get_future();
}

TEST(SendScope, AFlushInsideReportsTheFailuresOfTheScopeAlone) {
  OfflineClient client;
  const auto producer = FailingProducer(client);
  SendWithoutCallback(*producer);
  ASSERT_TRUE(producer->AwaitReports(kFlushPatience).ok());
  SendScope scope;
  EXPECT_EQ(producer->Flush(kFlushPatience).ToString(), "OK");
  for (int i = 0; i < 2; ++i) SendWithoutCallback(*producer);
  const Status other =
      std::async(std::launch::async, [&] { return producer->Flush(kFlushPatience); }).get();
  EXPECT_EQ(other.Detail("failed_records"), "1");
  EXPECT_EQ(producer->Flush(kFlushPatience).Detail("failed_records"), "2");
  client.RunTimers(0);
  EXPECT_EQ(FinishPending(scope).get().reason(), "NOT_CALLED");
  EXPECT_EQ(producer->Close(kFlushPatience).Detail("failed_records"), "1");
}

TEST(SendScope, AFlushInsideReportsWhatAThreadOfTheHandlerHasSent) {
  OfflineClient client;
  const auto producer = FailingProducer(client);
  const SendScope scope;
  std::async(std::launch::async, [&] { SendWithoutCallback(*producer); }).get();
  EXPECT_EQ(producer->Flush(kFlushPatience).Detail("failed_records"), "1");
}

TEST(SendScope, FinishWaitsForTheRecordsOfEveryProducer) {
  OfflineClient client;
  const auto quick = FailingProducer(client);
  const auto slow = FailingProducer(client, std::chrono::hours(1));
  std::future<Status> result;
  {
    SendScope scope;
    SendWithoutCallback(*quick);
    SendWithoutCallback(*slow);
    result = FinishPending(scope);
  }
  EXPECT_EQ(quick->Close(kFlushPatience).ToString(), "OK");
  EXPECT_EQ(result.wait_for(std::chrono::seconds(0)), std::future_status::timeout);
  (void)slow->Close({});
  EXPECT_THAT(result.get().ToString(), HasSubstr("no metadata for topic"));
}

TEST(SendScope, FinishReportsAFailureThatHasAlreadyHappened) {
  OfflineClient client;
  const auto producer = FailingProducer(client);
  SendScope scope;
  SendWithoutCallback(*producer);
  ASSERT_TRUE(producer->AwaitReports(kFlushPatience).ok());
  EXPECT_EQ(FinishPending(scope).get().reason(), "DEADLINE_EXCEEDED");
  EXPECT_EQ(producer->Close(kFlushPatience).ToString(), "OK");
}

TEST(SendScope, ARefusedRecordIsNotFollowed) {
  OfflineClient client;
  const auto producer = FailingProducer(client, std::chrono::hours(1));
  SendScope scope;
  EXPECT_FALSE(producer->Send({.topic = ""}, {}).ok());
  EXPECT_EQ(FinishPending(scope).get().reason(), "NOT_CALLED");
  (void)producer->Close({});
}

TEST(SendScope, AScopeWithoutFinishLeavesItsFailuresToTheProducer) {
  OfflineClient client;
  const auto producer = FailingProducer(client);
  {
    const SendScope scope;
    SendWithoutCallback(*producer);
    ASSERT_TRUE(producer->AwaitReports(kFlushPatience).ok());
    SendWithoutCallback(*producer);
  }
  EXPECT_EQ(producer->Close(kFlushPatience).Detail("failed_records"), "2");
}

TEST(UnheardFailures, AProgramThatNeverFlushesIsToldAtALimitedRate) {
  OfflineClient client({.unflushed_failure = 0, .between_failures = 3'600 * kSecond});
  const auto producer = FailingProducer(client);
  SendWithoutCallback(*producer);
  EXPECT_THAT(client.AwaitProblems(1), ElementsAre(HasSubstr("1 record failed")));
  for (int i = 0; i < 2; ++i) SendWithoutCallback(*producer);
  ASSERT_TRUE(producer->AwaitReports(kFlushPatience).ok());
  client.RunTimers(kMillisecond);
  EXPECT_EQ(client.AwaitProblems(1).size(), 1u);
  producer->CloseAndReport();
  EXPECT_THAT(client.AwaitProblems(2).back(), HasSubstr("3 records failed"));
}

TEST(UnheardFailures, AFailureThatAFlushHasReturnedIsNoProblem) {
  OfflineClient client({.unflushed_failure = 3'600 * kSecond});
  const auto producer = FailingProducer(client);
  SendWithoutCallback(*producer);
  EXPECT_FALSE(
      std::async(std::launch::async, [&] { return producer->Flush(kFlushPatience); }).get().ok());
  producer->CloseAndReport();
  EXPECT_THAT(client.AwaitProblems(0), IsEmpty());
}

TEST(UnheardFailures, ADestructorWaitsUntilItsRecordsExpireAndReportsThem) {
  OfflineClient client;
  const auto producer = FailingProducer(client, std::chrono::milliseconds(50));
  for (int i = 0; i < 2; ++i) SendWithoutCallback(*producer);
  producer->CloseAndReport();
  EXPECT_THAT(client.AwaitProblems(1),
              ElementsAre(HasSubstr("2 records failed, the first because no metadata")));
}

}  // namespace
}  // namespace varve::client
