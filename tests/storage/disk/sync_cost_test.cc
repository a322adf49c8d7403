#include "storage/disk/sync_cost.h"

#include <gtest/gtest.h>

namespace varve::storage {
namespace {

TEST(SyncCost, OneFastSyncLowersTheFactorAndOnlyManySlowOnesRaiseIt) {
  SyncCost cost;
  cost.Note(kSecond);
  EXPECT_EQ(cost.factor(), 16U);
  cost.Note(3 * kMillisecond);
  EXPECT_EQ(cost.factor(), 6U);
  cost.Note(0);
  for (size_t i = 0; i < SyncCost::kWindow; ++i) cost.Note(2 * kMillisecond);
  EXPECT_EQ(cost.factor(), 1U);
  for (size_t i = 0; i < SyncCost::kWindow; ++i) cost.Note(2 * kMillisecond);
  EXPECT_EQ(cost.factor(), 4U);
}

}  // namespace
}  // namespace varve::storage
