#include "client/core/standstill_watch.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/consumer/reader_core.h"
#include "client/core/status_mapping.h"
#include "client/producer/producer_core.h"
#include "tests/client/core/offline_client.h"

namespace varve::client {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr Nanos kTestStandstill = 50 * kMillisecond;

TEST(StandstillWatch, ReportsEachStandstillOnceAndNoFailureThatProgressFollows) {
  OfflineClient client({.standstill = 0});
  int checks = 0;
  StandstillWatch watch(*client.core(), [&](Nanos) { ++checks; });
  const Status down = Error(Reason::UNAVAILABLE, "the broker is down");
  watch.OnFailure(down);
  watch.OnProgress();
  watch.Check("a reader");
  watch.OnFailure(down);
  watch.Check("");
  EXPECT_THAT(client.AwaitProblems(0), IsEmpty());
  for (size_t standstills = 1; standstills <= 2; ++standstills) {
    watch.OnFailure(down);
    watch.Check("a reader");
    watch.OnFailure(down);
    watch.Check("a reader");
    EXPECT_THAT(client.AwaitProblems(standstills), SizeIs(standstills));
    watch.OnProgress();
  }
  EXPECT_EQ(checks, 4);
}

TEST(StandstillWatch, StandardErrorGetsTheEndOfAReportedStandstill) {
  const RefusingPort port;
  ClientCore core(port.Options(), nullptr, {.standstill = 0});
  StandstillWatch watch(core, [](Nanos) {});
  ::testing::internal::CaptureStderr();
  core.ReportRecovery("no problem has preceded this", core.Now());
  watch.OnFailure(Error(Reason::UNAVAILABLE, "the broker is down"));
  watch.Check("a reader");
  watch.OnProgress();
  watch.OnProgress();
  EXPECT_THAT(::testing::internal::GetCapturedStderr(),
              ::testing::MatchesRegex("varve: a reader has made no progress[^\n]*\n"
                                      "varve: a reader makes progress again after [0-9]+ s\n"));
}

TEST(StandstillWatch, AShortOutageIsNotReported) {
  OfflineClient client({.standstill = 3'600 * kSecond});
  Nanos delay = 0;
  StandstillWatch watch(*client.core(), [&](Nanos next) { delay = next; });
  watch.OnFailure(Error(Reason::UNAVAILABLE, "the broker is down"));
  delay = 0;
  watch.Check("a reader");
  EXPECT_GT(delay, 0);
  EXPECT_THAT(client.AwaitProblems(0), IsEmpty());
}

TEST(StandstillWatch, AProducerReportsOnceThatNoBrokerAnswers) {
  OfflineClient client({.standstill = kTestStandstill});
  const auto producer =
      std::make_shared<ProducerCore>(client.core(), ProducerOptions{}, ProducerHooks{});
  ASSERT_TRUE(producer->Send({.topic = "t", .value = "v"}, {}).ok());
  client.AwaitProblems(1);
  client.RunTimers(4 * kTestStandstill);
  EXPECT_THAT(client.AwaitProblems(1),
              ElementsAre(AllOf(HasSubstr("a producer with 1 pending record has made no progress"),
                                HasSubstr(client.core()->options().bootstrap.front()))));
  (void)producer->Close({});
}

TEST(StandstillWatch, AReaderReportsOnceThatNoBrokerAnswers) {
  OfflineClient client({.standstill = kTestStandstill});
  const auto reader = std::make_shared<ReaderCore>(client.core(), ReaderOptions{}, ReaderHooks{});
  reader->Start();
  reader->Assign({{{"t", 0}, StartPosition::Start()}});
  client.AwaitProblems(1);
  client.RunTimers(4 * kTestStandstill);
  EXPECT_THAT(client.AwaitProblems(1),
              ElementsAre(HasSubstr("a reader of topic \"t\" has made no progress")));
  reader->Close();
}

}  // namespace
}  // namespace varve::client
