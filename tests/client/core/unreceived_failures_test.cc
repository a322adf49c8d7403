#include "client/core/unreceived_failures.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace varve::client {
namespace {

class UnreceivedFailuresTest : public ::testing::Test {
 protected:
  void Fail(ThreadNumber sender, uint64_t flush) {
    failures_.Add({this, sender}, flush, Status({.reason = "UNKNOWN_TOPIC"}), {});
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

}  // namespace
}  // namespace varve::client
