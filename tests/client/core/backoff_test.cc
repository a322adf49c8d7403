#include "client/core/backoff.h"

#include <gtest/gtest.h>

namespace varve::client {
namespace {

TEST(BackoffTest, DoublesUpToTheMostAndJittersByAtMostHalf) {
  const BackoffLimits limits{50 * kMillisecond, kSecond};
  const auto random = SeededRandom(7);
  const Nanos full[] = {50, 100, 200, 400, 800, 1'000, 1'000};
  for (uint32_t failures = 1; failures <= 4 * std::size(full); ++failures) {
    const Nanos most = full[(failures - 1) / 4] * kMillisecond;
    for (int i = 0; i < 100; ++i) {
      const Nanos pause = BackoffAfter(failures, limits, *random);
      EXPECT_LE(pause, most) << failures;
      EXPECT_GE(pause, most / 2) << failures;
    }
  }
  EXPECT_LE(BackoffAfter(0, limits, *random), limits.first);
  EXPECT_LE(BackoffAfter(4'000'000'000u, limits, *random), kSecond);
}

TEST(BackoffTest, ClientsThatFailTogetherDoNotComeBackTogether) {
  const auto random = SeededRandom(7);
  const Nanos first = BackoffAfter(5, {}, *random);
  bool differs = false;
  for (int i = 0; i < 10; ++i) differs |= BackoffAfter(5, {}, *random) != first;
  EXPECT_TRUE(differs);
}

TEST(BackoffTest, WhoSeeksALeaderLooksAtOnceAndSoonAgain) {
  const auto random = SeededRandom(3);
  const BackoffLimits limits;
  Nanos sum = 0;
  for (uint32_t failures = 0; failures < 4; ++failures)
    sum += SeekPauseAfter(failures, limits, *random);
  EXPECT_EQ(SeekPauseAfter(0, limits, *random), 0);
  EXPECT_LE(sum, 30 * kMillisecond);
  for (uint32_t failures = 4; failures < 100; ++failures) {
    EXPECT_GE(SeekPauseAfter(failures, limits, *random), limits.first / 2);
    EXPECT_LE(SeekPauseAfter(failures, limits, *random), limits.most);
  }
}

}  // namespace
}  // namespace varve::client
