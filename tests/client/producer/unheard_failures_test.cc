// Who learns of a failed record. No broker answers, so every record fails.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>
#include <memory>

#include "client/producer/producer_core.h"
#include "client/producer/record_sender.h"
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
  auto producer = std::make_shared<ProducerCore>(client.core(), options, ProducerHooks{});
  producer->HoldBackCommits();
  return producer;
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

TEST(SendScope, OnlyAFlushInsideReportsItsFailuresAndEvenThatExcusesNone) {
  OfflineClient client;
  const auto producer = FailingProducer(client);
  const ClientOutputs::Watch commits = client.core()->outputs().NewWatch();
  SendScope scope;
  for (int i = 0; i < 2; ++i) SendWithoutCallback(*producer);
  EXPECT_TRUE(
      std::async(std::launch::async, [&] { return producer->Flush(kFlushPatience); }).get().ok());
  EXPECT_EQ(producer->Flush(kFlushPatience).Detail("failed_records"), "2");
  EXPECT_EQ(FinishPending(scope).get().reason(), "DEADLINE_EXCEEDED");
  EXPECT_EQ(producer->Close(kFlushPatience).ToString(), "OK");
  EXPECT_FALSE(commits->First());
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

TEST(SendScope, AnotherThreadSendsForTheScopeOnlyUntilItEnds) {
  OfflineClient client;
  const auto producer = FailingProducer(client);
  SendScope scope;
  const auto call = SendScope::CurrentSender()->shared_from_this();
  ASSERT_TRUE(call->Join());
  std::future<Status> result = FinishPending(scope);
  EXPECT_FALSE(call->Join());
  std::async(std::launch::async, [&] {
    const SendScope joined(call);
    SendWithoutCallback(*producer);
    call->RemovePending(1);
  }).get();
  EXPECT_EQ(result.get().reason(), "DEADLINE_EXCEEDED");
  EXPECT_EQ(producer->Close(kFlushPatience).ToString(), "OK");
}

TEST(UnheardFailures, NeitherAFlushNorACallbackLetsACommitPass) {
  OfflineClient client;
  const auto producer = FailingProducer(client);
  const DeliveryCallback callback = [](const DeliveryReport& report) {
    EXPECT_FALSE(report.status.ok());
  };
  for (const bool has_callback : {false, true}) {
    const ClientOutputs::Watch commits = client.core()->outputs().NewWatch();
    ASSERT_TRUE(producer->Send({.topic = "t"}, has_callback ? callback : nullptr).ok());
    EXPECT_EQ(producer->Flush(kFlushPatience).ok(), has_callback);
    EXPECT_TRUE(commits->First());
  }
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
