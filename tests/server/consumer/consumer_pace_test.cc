#include "server/consumer/consumer_pace.h"

#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <utility>

#include "server/consumer/reply_window.h"

namespace varve::server {
namespace {

// A client of a partition with an endless backlog.
class ConsumerPaceTest : public testing::Test {
 protected:
  // Returns the number of records that the client holds. With `holds`, only full replies are sent.
  int64_t Fill(bool holds = false) {
    window_.Tick(now_);
    while (window_.HasCredit() && !(holds && window_.HoldUntil(now_))) {
      const int64_t records = window_.NextLimit().records;
      open_.emplace_back(window_.Open(now_, partition_, {records, 1}, {}, {}), records);
      held_ += records;
    }
    return held_;
  }
  void ReportOldest() {
    EXPECT_TRUE(window_.Report(now_, open_.front().first).ok());
    held_ -= open_.front().second;
    open_.pop_front();
  }
  int64_t HeldAfterWorkingAt(Nanos per_record) {
    for (int reply = 0; reply < 300; ++reply) {
      Fill();
      now_ = now_ + open_.front().second * per_record;
      Fill();
      ReportOldest();
    }
    return Fill();
  }

  const HeldRef partition_ = std::make_shared<HeldPartition>();
  ReplyWindow window_{{ConsumerPace::kMostRecords, 1 << 20},
                      /*random=*/7,
                      /*client_commits=*/false,
                      ConsumerPace(300 * kSecond)};
  std::deque<std::pair<uint64_t, int64_t>> open_;  // the id and the records of each reply
  int64_t held_ = 0;
  MonoTime now_;
};

TEST_F(ConsumerPaceTest, AClientHoldsAboutOneSecondOfItsWork) {
  EXPECT_NEAR(HeldAfterWorkingAt(100 * kMillisecond), 10, 3);
  EXPECT_NEAR(HeldAfterWorkingAt(kMillisecond), 1000, 300);
  EXPECT_NEAR(HeldAfterWorkingAt(20 * kMillisecond), 50, 25);
  EXPECT_EQ(HeldAfterWorkingAt(10 * kSecond), 2);
}

TEST_F(ConsumerPaceTest, AQuickClientGetsManyRepliesOfALimitedSize) {
  for (int reply = 0; reply < 1'000; ++reply) {
    Fill(/*holds=*/true);
    now_ = now_ + open_.front().second * kMicrosecond;
    ReportOldest();
  }
  EXPECT_GT(Fill(/*holds=*/true), ConsumerPace::kMostRecords - ConsumerPace::kMostReplyRecords);
  EXPECT_EQ(open_.back().second, ConsumerPace::kMostReplyRecords);
  EXPECT_EQ(Fill(), ConsumerPace::kMostRecords);
}

TEST_F(ConsumerPaceTest, ASlowClientThatReportsEverythingAtOnceGetsOnlyTheUnprovenCredit) {
  for (int round = 0; round < 20; ++round) {
    now_ = now_ + Fill() * 100 * kMillisecond;
    while (!open_.empty()) ReportOldest();
  }
  EXPECT_EQ(Fill(), 256);
}

TEST_F(ConsumerPaceTest, AClientThatReportsNothingGetsOnlyTheUnprovenCredit) {
  for (int round = 0; round < 20; ++round) {
    Fill();
    now_ = now_ + 2 * kSecond;
  }
  EXPECT_EQ(Fill(), 256);
}

TEST_F(ConsumerPaceTest, AClientThatWorksInParallelGetsTheUnprovenCredit) {
  EXPECT_EQ(Fill(), 8);
  EXPECT_TRUE(window_.Report(now_, open_.back().first).ok());
  EXPECT_EQ(Fill(), 256);
}

}  // namespace
}  // namespace varve::server
