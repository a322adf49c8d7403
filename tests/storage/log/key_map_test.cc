#include "storage/log/key_map.h"

#include <gtest/gtest.h>

#include "common/base/strings.h"

namespace varve::storage {
namespace {

TEST(KeyMapTest, KeepsTheNewestOffsetOfEachKey) {
  KeyMap map;
  for (int i = 0; i < 2000; ++i) map.Put(StrCat("key", i % 1000), Offset{i});
  EXPECT_EQ(map.size(), 1000u);
  for (int i = 0; i < 1000; ++i) EXPECT_EQ(map.Find(StrCat("key", i)), Offset{1000 + i});
  EXPECT_EQ(map.Find("other"), std::nullopt);
}

TEST(KeyMapTest, ItsCapacityFollowsItsMemory) {
  EXPECT_EQ(KeyMap::KeysWithin(0), 1u);
  EXPECT_EQ(KeyMap::KeysWithin(32 << 20) / 100'000, 9u);
  EXPECT_EQ(KeyMap::KeysWithin(256 << 20) / 100'000, 72u);
}

}  // namespace
}  // namespace varve::storage
