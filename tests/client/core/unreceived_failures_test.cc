#include "client/core/unreceived_failures.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace varve::client {
namespace {

ThreadNumber NthThread(uint32_t n) {
  return ThreadNumber{static_cast<uint32_t>(ThreadNumber::kFirstThread) + n};
}

class UnreceivedFailuresTest : public ::testing::Test {
 protected:
  void Fail(ThreadNumber sender, uint64_t flush) {
    failures_.Add({this, sender}, flush, Status({.reason = "UNKNOWN_TOPIC"}), {});
  }

  const ThreadNumber sender_ = NthThread(0);
  const ThreadNumber flusher_ = NthThread(1);
  UnreceivedFailures failures_;
};

TEST_F(UnreceivedFailuresTest, AFlushOfOneSenderLeavesTheFailuresOfAnother) {
  Fail(sender_, 0);
  Fail(flusher_, 0);
  failures_.OnFlushed(this, 0, flusher_, true);
  EXPECT_FALSE(failures_.First(flusher_));
  EXPECT_TRUE(failures_.First(sender_));
  failures_.OnFlushed(this, 1, sender_, true);
  EXPECT_FALSE(failures_.First());
}

TEST_F(UnreceivedFailuresTest, AnEarlierFlushDoesNotCoverALaterFailure) {
  Fail(sender_, 0);
  failures_.OnFlushed(this, 0, flusher_, true);
  Fail(sender_, 1);
  failures_.Pass(flusher_);
  EXPECT_TRUE(failures_.First(flusher_));
}

TEST_F(UnreceivedFailuresTest, AThreadStillKnowsTheFailuresOfADestroyedProducer) {
  Fail(sender_, 0);
  failures_.OnFlushed(this, 0, flusher_, true);
  failures_.OnDestroyed(this);
  failures_.OnFlushed(this, 1, sender_, true);  // A new producer has the same address.
  EXPECT_TRUE(failures_.First(sender_));
  failures_.Pass(flusher_);
  EXPECT_FALSE(failures_.First());
}

TEST_F(UnreceivedFailuresTest, OneFlushCoversAnyNumberOfSenders) {
  for (uint32_t n = 2; n < 10'000; ++n) Fail(NthThread(n), 0);
  failures_.OnFlushed(this, 0, flusher_, true);
  EXPECT_TRUE(failures_.First(sender_));
  EXPECT_FALSE(failures_.First(flusher_));
}

}  // namespace
}  // namespace varve::client
