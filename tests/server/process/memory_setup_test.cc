#include "server/process/memory_setup.h"

#include <gtest/gtest.h>

namespace varve::server {
namespace {

size_t CacheMiBWith(const std::string& yaml) {
  const Config config = Config::Resolve({ReadConfigFile("varved.yaml", yaml).value()}).value();
  return PlanProcessMemory(config).cache >> 20;
}

TEST(MemorySetupTest, TheEntryCacheGrowsOnlyUnlessItIsSet) {
  EXPECT_EQ(CacheMiBWith("memory.limit: 16GiB\n"), 256u);
  EXPECT_EQ(CacheMiBWith("memory.limit: 16GiB\nstorage.cache_bytes: 32MiB\n"), 32u);
  EXPECT_EQ(CacheMiBWith("memory.limit: 512MiB\nstorage.cache_bytes: 32MiB\n"), 16u);
  EXPECT_EQ(CacheMiBWith("memory.limit: 512MiB\nstorage.cache_bytes: 64MiB\n"), 64u);
}

}  // namespace
}  // namespace varve::server
