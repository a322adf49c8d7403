#include "raft/shell/shard_map.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

namespace varve::raft {
namespace {

// How many of `count` groups, whose ids are `apart`, each shard runs.
std::vector<size_t> GroupsByShard(size_t shards, uint64_t first, uint64_t apart, size_t count) {
  std::vector<size_t> groups(shards);
  for (size_t i = 0; i < count; ++i)
    ++groups.at(ShardOfGroup(kFirstTopicGroup + first + i * apart, shards));
  return groups;
}

TEST(ShardMapTest, EachOfThreeBrokersLeadsOnAllTwelveShards) {
  for (uint64_t first = 0; first < 200; ++first)
    EXPECT_GE(std::ranges::min(GroupsByShard(12, first, 3, 13)), 1u) << first;
}

TEST(ShardMapTest, ReplicasAndLeadersAreEvenForAnyCountOfShardsAndBrokers) {
  for (size_t shards = 1; shards <= 256; ++shards) {
    for (uint64_t brokers = 1; brokers <= 10; ++brokers) {
      const auto [least, most] =
          std::ranges::minmax(GroupsByShard(shards, 5, brokers, 40 * shards));
      EXPECT_GE(least, 32u) << shards << " shards, " << brokers << " brokers";
      EXPECT_LE(most, 50u) << shards << " shards, " << brokers << " brokers";
    }
  }
}

TEST(ShardMapTest, ASmallTopicPutsAtMostOneMoreGroupOnAShardThanItMust) {
  for (const size_t shards : {2, 4, 8, 12, 16, 32}) {
    for (uint64_t first = 0; first < 200; ++first)
      EXPECT_LE(std::ranges::max(GroupsByShard(shards, first, 1, shards)), 2u) << shards;
  }
}

}  // namespace
}  // namespace varve::raft
