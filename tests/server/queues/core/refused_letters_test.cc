#include "server/queues/core/refused_letters.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

namespace varve::server::queues {
namespace {

TEST(RefusedLettersTest, WaitsDoubleUpToTheLimit) {
  RefusedLetters letters;
  std::vector<int64_t> waits(8);
  int64_t now_ms = 5'000;
  for (int64_t& wait : waits) now_ms += wait = letters.OnRefused(1, "malformed", now_ms);
  EXPECT_THAT(waits,
              testing::ElementsAre(1'000, 1'000, 2'000, 4'000, 8'000, 16'000, 30'000, 30'000));
}

TEST(RefusedLettersTest, OnlyARefusedLetterThatGetsThroughShortensTheWaits) {
  RefusedLetters letters;
  for (const uint64_t id : {1U, 2U}) letters.OnRefused(id, "full", 0);
  letters.OnPublished(3, 60'000);
  EXPECT_EQ(letters.OnRefused(1, "full", 60'000), 30'000);
  letters.OnPublished(2, 90'000);
  EXPECT_EQ(letters.OnRefused(1, "still full", 90'000), 1'000);
  pb::QueueStatistics statistics;
  letters.Describe(91'000, &statistics);
  EXPECT_EQ(statistics.refused_dead_letters(), 1U);
  EXPECT_EQ(statistics.refused_dead_letters_ms(), 91'000);
  EXPECT_EQ(statistics.dead_letter_refusal(), "still full");
}

}  // namespace
}  // namespace varve::server::queues
