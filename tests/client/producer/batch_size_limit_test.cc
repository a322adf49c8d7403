#include "client/producer/batch_size_limit.h"

#include <gtest/gtest.h>

namespace varve::client {
namespace {

TEST(BatchSizeLimit, GrowsOnAFastLinkAndShrinksOnASlowOne) {
  BatchSizeLimit limit(128 * limits::kKiB);
  limit.OnAcknowledged(100, kMillisecond);
  EXPECT_TRUE(limit.MustSplit(limits::kMiB)) << "a small batch says nothing about the bandwidth";
  limit.OnAcknowledged(limit.part_bytes(), kMillisecond);
  EXPECT_FALSE(limit.MustSplit(limits::kMiB));
  for (int i = 0; i < 10; ++i) limit.OnAcknowledged(limit.part_bytes(), 10 * kSecond);
  EXPECT_EQ(limit.part_bytes(), 128 * limits::kKiB);
}

TEST(BatchSizeLimit, KeepsTheSizeThatTheProgramHasChosen) {
  BatchSizeLimit limit(4 * limits::kMiB);
  limit.OnAcknowledged(4 * limits::kMiB, 60 * kSecond);
  EXPECT_FALSE(limit.MustSplit(4 * limits::kMiB));
}

}  // namespace
}  // namespace varve::client
