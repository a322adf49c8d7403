#include "client/core/unreceived_failures.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace varve::client {
namespace {

class UnreceivedFailuresTest : public ::testing::Test {
 protected:
  void Fail(ThreadNumber sender, uint64_t flush, UnreceivedFailures::Span pending = {}) {
    failures_.Add({this, sender}, flush, Status({.reason = "UNKNOWN_TOPIC"}), {}, pending);
  }

  const ThreadNumber sender_ = NewThreadNumber();
  const ThreadNumber flusher_ = NewThreadNumber();
  UnreceivedFailures failures_;
};

TEST_F(UnreceivedFailuresTest, AFlushOfOneSenderLeavesTheFailuresOfAnother) {
  Fail(sender_, 0);
  Fail(flusher_, 0);
  failures_.OnFlushed(this, 0, flusher_, 0);
  EXPECT_FALSE(failures_.First(flusher_));
  EXPECT_TRUE(failures_.First(sender_));
  failures_.OnFlushed(this, 1, sender_, 0);
  EXPECT_FALSE(failures_.First());
}

TEST_F(UnreceivedFailuresTest, AnEarlierFlushDoesNotCoverALaterFailure) {
  Fail(sender_, 0);
  failures_.OnFlushed(this, 0, flusher_, 0);
  Fail(sender_, 1);
  failures_.Pass(flusher_);
  EXPECT_TRUE(failures_.First(flusher_));
}

TEST_F(UnreceivedFailuresTest, AThreadMustHaveLearnedOfEveryFailureOfASender) {
  const ThreadNumber latecomer = NewThreadNumber();
  Fail(sender_, 0);
  failures_.OnFlushed(this, 0, flusher_, 0);
  Fail(sender_, 1);
  failures_.OnFlushed(this, 1, flusher_, 1);
  failures_.OnFlushed(this, 1, latecomer, 1);
  EXPECT_FALSE(failures_.First(flusher_));
  EXPECT_TRUE(failures_.First(latecomer));
}

TEST_F(UnreceivedFailuresTest, AThreadStillKnowsTheFailuresOfADestroyedProducer) {
  Fail(sender_, 0);
  failures_.OnFlushed(this, 0, flusher_, 0);
  failures_.OnDestroyed(this);
  failures_.OnFlushed(this, 1, sender_, 0);  // A new producer has the same address.
  EXPECT_TRUE(failures_.First(sender_));
  failures_.Pass(flusher_);
  EXPECT_FALSE(failures_.First());
}

TEST_F(UnreceivedFailuresTest, OneFlushCoversAnyNumberOfSenders) {
  for (int n = 0; n < 10'000; ++n) Fail(NewThreadNumber(), 0);
  failures_.OnFlushed(this, 0, flusher_, 0);
  EXPECT_TRUE(failures_.First(sender_));
  EXPECT_FALSE(failures_.First(flusher_));
}

TEST_F(UnreceivedFailuresTest, OnlyACallThatOverlapsARecordCanMissItsFailure) {
  const UnreceivedFailures::Span pending{3, 5};
  for (Moment began = 1; began < 8; ++began) {
    for (Moment ended = began + 1; ended < 9; ++ended) {
      failures_ = {};
      const bool fails_first = ended > pending.ended;
      if (fails_first) Fail(sender_, 0, pending);
      failures_.OnCallSucceeded(flusher_, {began, ended});
      if (!fails_first) Fail(sender_, 0, pending);
      failures_.OnFlushed(this, 0, flusher_, 0);
      const bool overlaps = ended > pending.began && began <= pending.ended;
      EXPECT_EQ(failures_.First(flusher_).has_value(), overlaps) << began << " to " << ended;
    }
  }
}

TEST_F(UnreceivedFailuresTest, AReceivedFailureIsKeptForAsLongAsARunningCallCanMissIt) {
  Fail(sender_, 0, {3, 5});
  failures_.OnFlushed(this, 0, flusher_, 0);
  failures_.Pass(flusher_, 5);
  EXPECT_TRUE(failures_.First());
  failures_.Pass(flusher_, 6);
  EXPECT_FALSE(failures_.First());
}

TEST_F(UnreceivedFailuresTest, AMissedFailureStaysMissedWhenItsProducerIsDestroyed) {
  Fail(NewThreadNumber(), 0, {1, 1});
  Fail(sender_, 0, {2, 3});
  failures_.OnCallSucceeded(flusher_, {2, 5});
  failures_.OnFlushed(this, 0, flusher_, 0);
  failures_.OnDestroyed(this);
  EXPECT_TRUE(failures_.First(flusher_));
}

}  // namespace
}  // namespace varve::client
