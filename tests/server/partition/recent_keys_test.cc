#include "server/partition/log/recent_keys.h"

#include <gtest/gtest.h>

#include <numeric>
#include <vector>

namespace varve::server {
namespace {

using KeyHashes = std::vector<uint64_t>;

std::shared_ptr<ClientLimits> KeyLimits(size_t on_broker, size_t per_partition) {
  ClientLimitOptions options;
  options.max_recent_keys = on_broker;
  options.max_recent_keys_per_partition = per_partition;
  return std::make_shared<ClientLimits>(options);
}

TEST(RecentKeysTest, OnlyTheEvictionOfAKeysLatestRecordLosesKnowledge) {
  RecentKeys keys(Offset(10), KeyLimits(100, 3));
  keys.Add(KeyHashes{1, 2, 1, 3});
  EXPECT_EQ(keys.end(), Offset(14));
  EXPECT_EQ(keys.unknown_below(), Offset(10));
  EXPECT_EQ(keys.EndOf(1), Offset(13));
  EXPECT_EQ(keys.EndOf(2), Offset(12));
  keys.Add(KeyHashes{4});
  EXPECT_EQ(keys.unknown_below(), Offset(12));
  EXPECT_EQ(keys.EndOf(2), Offset(0));
  EXPECT_EQ(keys.EndOf(1), Offset(13));
}

TEST(RecentKeysTest, WithoutMemoryItKnowsOnlyTheEnd) {
  RecentKeys keys(Offset(0), KeyLimits(0, 3));
  keys.Add(KeyHashes{1, 1, 2});
  EXPECT_EQ(keys.unknown_below(), Offset(3));
  EXPECT_EQ(keys.end(), Offset(3));
}

TEST(RecentKeysTest, ABusyPartitionLeavesMemoryForOthersAndReturnsItsOwn) {
  const auto limits = KeyLimits(1200, 5000);
  KeyHashes many(2000);
  std::iota(many.begin(), many.end(), 0);
  {
    RecentKeys busy(Offset(0), limits), second(Offset(0), limits), third(Offset(0), limits),
        last(Offset(0), limits);
    for (RecentKeys* each : {&busy, &second, &third, &last}) each->Add(many);
    EXPECT_EQ(busy.end() - busy.unknown_below(), 600);
    EXPECT_EQ(third.end() - third.unknown_below(), 256);
    EXPECT_EQ(limits->recent_keys.load(), 1200u);
  }
  EXPECT_EQ(limits->recent_keys.load(), 0u);
}

}  // namespace
}  // namespace varve::server
