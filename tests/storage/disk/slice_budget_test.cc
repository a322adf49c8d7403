#include "storage/disk/slice_budget.h"

#include <gtest/gtest.h>

namespace varve::storage {
namespace {

// Uses the whole budget so many times, on a disk with this cost of a sync and this bandwidth.
void Flood(SliceBudget& budget, Nanos sync, uint64_t bytes_per_second, size_t slices = 50) {
  for (size_t i = 0; i < slices; ++i) {
    const size_t bytes = budget.bytes();
    budget.Note(bytes, sync + static_cast<Nanos>(bytes * kSecond / bytes_per_second));
  }
}

TEST(SliceBudgetTest, AFastDiskGetsAMillisecondOfItsBandwidth) {
  SliceBudget budget;
  Flood(budget, 100 * kMicrosecond, 3'000'000'000);
  EXPECT_NEAR(budget.bytes(), 3'000'000 + SliceBudget::kLeastBytes, 100'000);
}

TEST(SliceBudgetTest, ASlowSyncIsSpreadOverAsLongATransfer) {
  SliceBudget budget;
  Flood(budget, 40 * kMillisecond, 300'000'000);
  EXPECT_NEAR(budget.bytes(), 12'000'000 + 2 * SliceBudget::kLeastBytes, 100'000);
}

TEST(SliceBudgetTest, ItShrinksWhenTheDiskBecomesSlower) {
  SliceBudget budget;
  Flood(budget, 100 * kMicrosecond, 3'000'000'000);
  Flood(budget, 100 * kMicrosecond, 100'000'000, 5);
  EXPECT_EQ(budget.bytes(), SliceBudget::kLeastBytes);
}

TEST(SliceBudgetTest, OneStallOnlyHalvesIt) {
  SliceBudget budget;
  Flood(budget, 100 * kMicrosecond, 3'000'000'000);
  const size_t before = budget.bytes();
  budget.Note(before, kSecond);
  EXPECT_EQ(budget.bytes(), before / 2);
}

TEST(SliceBudgetTest, SmallSlicesProveNothingAboutLargeOnes) {
  SliceBudget budget;
  for (int i = 0; i < 100; ++i) budget.Note(64 << 10, 100 * kMicrosecond);
  EXPECT_EQ(budget.bytes(), SliceBudget::kLeastBytes);
}

TEST(SliceBudgetTest, ALongFloodDoesNotMakeLargeSlicesTheNorm) {
  SliceBudget budget;
  Flood(budget, 500 * kMicrosecond, 300'000'000, 10 * SliceBudget::kWindow + 50);
  EXPECT_LT(budget.bytes(), 700'000u);
}

}  // namespace
}  // namespace varve::storage
