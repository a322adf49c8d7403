#include "client/producer/partition_window.h"

#include <gtest/gtest.h>

#include <string>

#include "client/core/status_mapping.h"

namespace varve::client {
namespace {

constexpr Nanos kTimeout = 100 * kMillisecond;

class PartitionWindowTest : public ::testing::Test {
 protected:
  PartitionWindowTest() { window_.Adopt({7, 1}); }

  // Adds a batch with one record for each character, and sends it.
  PartitionWindow::Attempt SendNew(const std::string& values) {
    EXPECT_TRUE(window_.HasRoom()) << values;
    auto batch = std::make_unique<ProducerBatch>(BatchOptions{});
    for (const char value : values)
      EXPECT_TRUE(batch->builder.Add(WallTime{1}, std::nullopt, std::string(1, value)).ok());
    batch->records = static_cast<uint32_t>(values.size());
    batch->created = now_;
    batch->deadline = now_ + kTimeout;
    now_ = now_ + kMillisecond;
    window_.Number(*batch);
    EXPECT_TRUE(batch->Build().ok());
    window_.Add(std::move(batch));
    return window_.Send();
  }
  static RecordBatchView ViewOf(const PartitionWindow::Attempt& attempt) {
    return *RecordBatchView::Parse(*attempt.batch->bytes);
  }
  static int32_t SequenceOf(const PartitionWindow::Attempt& attempt) {
    return ViewOf(attempt).base_sequence();
  }
  static std::string ValuesOf(const ProducerBatch& batch) {
    std::string values;
    const RecordBatchView view = *RecordBatchView::Parse(*batch.bytes);
    RecordBatchReader reader(view);
    while (const RecordView* record = reader.Next()) values += *record->value;
    return values;
  }
  void ExpectNothingToSend() {
    EXPECT_FALSE(window_.HasRepeat());
    EXPECT_FALSE(window_.HasRoom());
  }

  MonoTime now_{1'000'000};
  PartitionWindow window_{{}};
  const Status overloaded_ = Error(Reason::OVERLOADED, "test");
  const Status preceding_ = Error(Reason::PRECEDING_BATCH_FAILED, "test");
  const Status refused_ = Error(Reason::INVALID_TIMESTAMP, "test");
  const Status lost_ = Error(Reason::OUTCOME_UNKNOWN, "test");
};

TEST_F(PartitionWindowTest, FiveBatchesAreUnderWayAndTheSixthWaitsForTheOldest) {
  PartitionWindow::Attempt attempts[5];
  for (int i = 0; i < 5; ++i) {
    attempts[i] = SendNew("v");
    EXPECT_EQ(SequenceOf(attempts[i]), i);
    EXPECT_EQ(ViewOf(attempts[i]).producer_id(), 7);
  }
  ExpectNothingToSend();
  EXPECT_EQ(window_.OnAnswer(attempts[1].number, {}).size(), 1u);
  EXPECT_FALSE(window_.HasRoom()) << "the broker would forget the oldest, which may come again";
  EXPECT_EQ(window_.OnAnswer(attempts[0].number, {}).size(), 1u);
  EXPECT_EQ(SequenceOf(SendNew("v")), 5);
}

TEST_F(PartitionWindowTest, AFailedBatchBringsBackWhatFollowedItInOrderAndUnchanged) {
  const auto first = SendNew("a");
  const auto second = SendNew("b");
  const std::string bytes = *second.batch->bytes;
  EXPECT_TRUE(window_.OnAnswer(first.number, overloaded_).empty());
  ExpectNothingToSend();
  EXPECT_TRUE(window_.OnAnswer(second.number, preceding_).empty());
  ASSERT_TRUE(window_.HasRepeat());
  EXPECT_EQ(window_.Send().batch, first.batch);
  ASSERT_TRUE(window_.HasRepeat());
  EXPECT_EQ(window_.Send().batch, second.batch);
  EXPECT_EQ(*second.batch->bytes, bytes);
  EXPECT_TRUE(window_.OnAnswer(second.number, {}).empty()) << "an attempt is answered once";
}

TEST_F(PartitionWindowTest, OnlyTheRecordsThatAreToBlameFail) {
  std::string log, failed;
  for (auto attempt = SendNew("!abc!!defgh!");; attempt = window_.Send()) {
    const std::string values = ValuesOf(*attempt.batch);
    EXPECT_EQ(SequenceOf(attempt), std::ssize(log));
    const bool good = values.find('!') == std::string::npos;
    for (const auto& ending : window_.OnAnswer(attempt.number, good ? Status() : refused_))
      (ending.status.ok() ? log : failed) += ValuesOf(*ending.batch);
    if (window_.empty()) break;
  }
  EXPECT_EQ(log, "abcdefgh");
  EXPECT_EQ(failed, "!!!!");
}

TEST_F(PartitionWindowTest, ABatchThatMayBeStoredIsNotSplitAndBlamesNoRecord) {
  SendNew("a!");
  EXPECT_TRUE(window_.OnLost(lost_).empty());
  const auto ended = window_.OnAnswer(window_.Send().number, refused_);
  ASSERT_EQ(ended.size(), 1u);
  EXPECT_EQ(ended[0].status.outcome(), RequestOutcome::kUnknown);
  EXPECT_FALSE(BlamesRecord(ended[0].status));
}

TEST_F(PartitionWindowTest, ARefusalAfterALostAnswerDoesNotAdviseARetry) {
  SendNew("a");
  const auto ended = window_.GiveUp(overloaded_);
  ASSERT_EQ(ended.size(), 1u);
  EXPECT_EQ(ended[0].status.advice(), lost_.advice());
}

TEST_F(PartitionWindowTest, ARefusedBatchLeavesItsNumbersToTheNextOnes) {
  const auto first = SendNew("a");
  const auto second = SendNew("b");
  const auto third = SendNew("c");
  ASSERT_EQ(window_.OnAnswer(first.number, {}).size(), 1u);
  const auto ended = window_.OnAnswer(second.number, refused_);
  ASSERT_EQ(ended.size(), 1u);
  EXPECT_EQ(ended[0].status.outcome(), RequestOutcome::kNotApplied);
  ExpectNothingToSend();
  EXPECT_TRUE(window_.OnAnswer(third.number, preceding_).empty());
  EXPECT_FALSE(window_.NeedsPair());
  const auto again = window_.Send();
  EXPECT_EQ(SequenceOf(again), 1);
  EXPECT_TRUE(ViewOf(again).crc_ok());
  EXPECT_EQ(SequenceOf(SendNew("d")), 2);
}

TEST_F(PartitionWindowTest, NumbersThatMayStillReachABrokerAreNotUsedAgain) {
  const auto first = SendNew("a");
  SendNew("b");
  ASSERT_EQ(window_.OnAnswer(first.number, refused_).size(), 1u);
  EXPECT_TRUE(window_.OnLost(lost_).empty()) << "it cannot be in the log without the first one";
  ASSERT_TRUE(window_.NeedsPair());
  window_.Adopt({8, 0});
  const auto again = window_.Send();
  EXPECT_EQ(ViewOf(again).producer_id(), 8);
  EXPECT_EQ(SequenceOf(again), 0);
}

TEST_F(PartitionWindowTest, ABatchThatExpiresUnderWayIsOfUnknownFateAndTheRestGetsANewPair) {
  const auto first = SendNew("a");
  const auto second = SendNew("b");
  const auto third = SendNew("c");
  const auto expired = window_.Expire(*window_.deadline());
  ASSERT_EQ(expired.size(), 1u);
  EXPECT_EQ(expired[0].status.reason(), "OUTCOME_UNKNOWN");
  EXPECT_EQ(expired[0].status.outcome(), RequestOutcome::kUnknown);
  EXPECT_EQ(expired[0].status.Detail("producer_id"), "7");
  EXPECT_EQ(expired[0].status.Detail("last_sequence"), "0");
  EXPECT_TRUE(window_.OnAnswer(first.number, {}).empty()) << "too late";
  ExpectNothingToSend();
  EXPECT_TRUE(window_.OnAnswer(second.number, preceding_).empty());
  EXPECT_TRUE(window_.OnAnswer(third.number, preceding_).empty());
  ASSERT_TRUE(window_.NeedsPair());
  window_.Adopt({8, 0});
  EXPECT_EQ(window_.Send().batch, second.batch) << "surely not appended";
  EXPECT_EQ(window_.Send().batch, third.batch);
}

TEST_F(PartitionWindowTest, ABatchThatExpiresSaysWhyItWasRefused) {
  const auto first = SendNew("a");
  const auto second = SendNew("b");
  const Status full = Error(Reason::NO_SPACE, "the disks are full");
  EXPECT_TRUE(window_.OnAnswer(first.number, full).empty());
  EXPECT_TRUE(window_.OnAnswer(second.number, preceding_).empty());
  const auto expired = window_.Expire(now_ + kTimeout);
  ASSERT_EQ(expired.size(), 2u);
  for (const auto& ending : expired) {
    EXPECT_EQ(ending.status.reason(), "DEADLINE_EXCEEDED");
    EXPECT_NE(ending.status.message().find("NO_SPACE: the disks are full"), std::string::npos)
        << ending.status.message();
  }
  window_.Adopt({8, 0});
  SendNew("c");
  const auto silent = window_.Expire(now_ + kTimeout);
  ASSERT_EQ(silent.size(), 1u);
  EXPECT_EQ(silent[0].status.message().find("NO_SPACE"), std::string::npos) << "old news";
}

TEST_F(PartitionWindowTest, WhatMayBeInTheLogIsNeverSentUnderANewPair) {
  SendNew("a");
  SendNew("b");
  EXPECT_TRUE(window_.OnLost(lost_).empty());
  const auto ended = window_.Expire(*window_.deadline());
  ASSERT_EQ(ended.size(), 2u);
  EXPECT_EQ(ended[1].status.outcome(), RequestOutcome::kUnknown);
  EXPECT_EQ(ended[1].status.Detail("first_sequence"), "1");
  EXPECT_TRUE(window_.empty());
  EXPECT_TRUE(window_.NeedsPair());
}

TEST_F(PartitionWindowTest, APartitionThatForgotThePairGetsTheBatchUnderANewOne) {
  for (const Reason reason :
       {Reason::PRODUCER_STATE_LOST, Reason::PRODUCER_FENCED, Reason::OUT_OF_ORDER_SEQUENCE}) {
    PartitionWindow& window = window_;
    const auto attempt = SendNew("a");
    EXPECT_TRUE(window.OnAnswer(attempt.number, Error(reason, "test")).empty());
    ASSERT_TRUE(window.NeedsPair());
    window.Adopt({window.pair().id + 1, 0});
    ASSERT_EQ(window.OnAnswer(window.Send().number, {}).size(), 1u);
  }
}

TEST_F(PartitionWindowTest, AMissingBatchIsNoNewsWhileAnEarlierOneHasNoAnswer) {
  const auto first = SendNew("a");
  const auto second = SendNew("b");
  EXPECT_TRUE(window_.OnAnswer(first.number, overloaded_).empty());
  const Status missing = Error(Reason::PRODUCER_STATE_LOST, "test");
  EXPECT_TRUE(window_.OnAnswer(second.number, missing).empty());
  EXPECT_FALSE(window_.NeedsPair());
  EXPECT_EQ(SequenceOf(window_.Send()), 0);
  EXPECT_EQ(SequenceOf(window_.Send()), 1);
}

TEST_F(PartitionWindowTest, AForgottenPairMakesAnUnknownFateFinal) {
  SendNew("a");
  EXPECT_TRUE(window_.OnLost(lost_).empty());
  const auto ended =
      window_.OnAnswer(window_.Send().number, Error(Reason::PRODUCER_STATE_LOST, "test"));
  ASSERT_EQ(ended.size(), 1u);
  EXPECT_EQ(ended[0].status.outcome(), RequestOutcome::kUnknown);
  EXPECT_TRUE(window_.NeedsPair());
}

TEST_F(PartitionWindowTest, GivingUpTellsWhatMayBeInTheLog) {
  const auto first = SendNew("a");
  SendNew("b");
  EXPECT_TRUE(window_.OnAnswer(first.number, overloaded_).empty());
  const auto ended = window_.GiveUp(Error(Reason::SHUTTING_DOWN, "test"));
  ASSERT_EQ(ended.size(), 2u);
  EXPECT_EQ(ended[0].status.outcome(), RequestOutcome::kNotApplied);
  EXPECT_EQ(ended[1].status.outcome(), RequestOutcome::kUnknown);
  EXPECT_EQ(ended[1].status.reason(), "OUTCOME_UNKNOWN");
  EXPECT_EQ(window_.under_way(), 0u);
  EXPECT_EQ(window_.bytes_under_way(), 0u);
}

TEST_F(PartitionWindowTest, SequencesGoOnAtZeroAfterTheLargest) {
  const auto add = [&](uint32_t records) {
    auto batch = std::make_unique<ProducerBatch>(BatchOptions{});
    EXPECT_TRUE(batch->builder.Add(WallTime{1}, std::nullopt, "v").ok());
    batch->records = records;
    window_.Number(*batch);
    EXPECT_TRUE(batch->Build().ok());
    window_.Add(std::move(batch));
    return SequenceOf(window_.Send());
  };
  constexpr uint32_t kHalf = uint32_t{1} << 30;
  EXPECT_EQ(add(kHalf), 0);
  EXPECT_EQ(add(kHalf - 2), 1 << 30);
  EXPECT_EQ(add(5), 0x7ffffffe);
  EXPECT_EQ(add(1), 3);
}

TEST_F(PartitionWindowTest, WithoutNumbersOneBatchIsUnderWayAndFailuresLeaveNoGap) {
  PartitionWindow plain({.numbered = false, .most = 1});
  EXPECT_FALSE(plain.NeedsPair());
  const auto add = [&] {
    auto batch = std::make_unique<ProducerBatch>(BatchOptions{});
    EXPECT_TRUE(batch->builder.Add(WallTime{1}, std::nullopt, "v").ok());
    batch->records = 1;
    plain.Number(*batch);
    EXPECT_TRUE(batch->Build().ok());
    plain.Add(std::move(batch));
    return plain.Send();
  };
  const auto first = add();
  EXPECT_EQ(ViewOf(first).producer_id(), kNoProducerId);
  EXPECT_FALSE(plain.HasRoom());
  EXPECT_EQ(plain.OnAnswer(first.number, refused_).size(), 1u);
  ASSERT_TRUE(plain.HasRoom());
  add();
  EXPECT_TRUE(plain.OnLost(lost_).empty());
  EXPECT_TRUE(plain.HasRepeat());
  EXPECT_FALSE(plain.NeedsPair());
}

}  // namespace
}  // namespace varve::client
