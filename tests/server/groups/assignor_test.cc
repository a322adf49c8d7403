// Who reads what: evenness, stickiness, minimal movement.
#include "server/groups/assignor.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "common/env/random.h"

namespace varve::server {
namespace {

TopicId TopicOf(uint8_t n) {
  TopicId id;
  id.bytes[15] = n;
  return id;
}

struct Case {
  std::map<TopicId, uint32_t> partitions;
  std::map<std::string, std::set<TopicId>> subscriptions;

  Case& Topic(uint8_t n, uint32_t count) {
    partitions[TopicOf(n)] = count;
    return *this;
  }
  Case& Member(const std::string& name, std::initializer_list<uint8_t> topics) {
    for (const uint8_t n : topics) subscriptions[name].insert(TopicOf(n));
    return *this;
  }
  [[nodiscard]] Assignment With(Assignor assignor, const Assignment& former = {}) const {
    return Assign(assignor, partitions, subscriptions, former);
  }
};

std::vector<size_t> SizesOf(const Assignment& assignment) {
  std::vector<size_t> sizes;
  for (const auto& [member, has] : assignment) sizes.push_back(has.size());
  std::sort(sizes.begin(), sizes.end());
  return sizes;
}

size_t MovedBetween(const Assignment& before, const Assignment& after) {
  size_t moved = 0;
  for (const auto& [member, has] : after) {
    const auto had = before.find(member);
    for (const TopicPartition& p : has)
      if (had == before.end() || !had->second.contains(p)) ++moved;
  }
  return moved;
}

// Every partition that somebody subscribes to has one owner, who does.
void ExpectWhole(const Case& c, const Assignment& assignment) {
  std::map<TopicPartition, std::string> owners;
  for (const auto& [member, has] : assignment) {
    for (const TopicPartition& p : has) {
      EXPECT_TRUE(owners.emplace(p, member).second) << "two owners";
      EXPECT_TRUE(c.subscriptions.at(member).contains(p.topic)) << "did not subscribe";
    }
  }
  size_t wanted = 0;
  for (const auto& [topic, count] : c.partitions)
    if (std::any_of(c.subscriptions.begin(), c.subscriptions.end(),
                    [&id = topic](const auto& named) { return named.second.contains(id); }))
      wanted += count;
  EXPECT_EQ(owners.size(), wanted);
}

TEST(AssignorTest, RangesOfOneSizeMeetAtOneMember) {
  const Case c = Case().Topic(1, 7).Topic(2, 7).Member("a", {1, 2}).Member("b", {1, 2});
  const Assignment got = c.With(Assignor::kRange);
  ExpectWhole(c, got);
  for (uint32_t n = 0; n < 7; ++n)
    EXPECT_EQ(got.at("a").contains({TopicOf(1), PartitionId(n)}),
              got.at("a").contains({TopicOf(2), PartitionId(n)}));
  EXPECT_EQ(got.at("a").size(), 8u);  // partitions 0 to 3
}

TEST(AssignorTest, UniformDependsOnMembersAndTopicsAlone) {
  const Case c = Case().Topic(1, 10).Member("a", {1}).Member("b", {1}).Member("c", {1});
  const Assignment got = c.With(Assignor::kUniform);
  ExpectWhole(c, got);
  EXPECT_EQ(SizesOf(got), (std::vector<size_t>{3, 3, 4}));
  EXPECT_EQ(c.With(Assignor::kUniform, c.With(Assignor::kRange)), got);
}

TEST(AssignorTest, StickyMovesOnlyWhatANewMemberGets) {
  Case c = Case().Topic(1, 12).Member("a", {1}).Member("b", {1});
  const Assignment before = c.With(Assignor::kSticky);
  c.Member("c", {1});
  const Assignment after = c.With(Assignor::kSticky, before);
  ExpectWhole(c, after);
  EXPECT_EQ(SizesOf(after), (std::vector<size_t>{4, 4, 4}));
  EXPECT_EQ(MovedBetween(before, after), 4u);
}

TEST(AssignorTest, WhoSubscribesToAnotherTopicDoesNotGetThisOne) {
  const Case c = Case().Topic(1, 6).Topic(2, 1).Member("a", {1}).Member("b", {2}).Member("c", {1});
  for (const Assignor assignor : {Assignor::kSticky, Assignor::kUniform, Assignor::kRange}) {
    const Assignment got = c.With(assignor);
    ExpectWhole(c, got);
    EXPECT_EQ(SizesOf(got), (std::vector<size_t>{1, 3, 3}));
  }
}

TEST(AssignorTest, ATopicThatIsGoneIsNobodys) {
  const Case c = Case().Topic(1, 2).Member("a", {1, 9});
  const Assignment got = c.With(Assignor::kSticky, {{"a", {{TopicOf(9), PartitionId(0)}}}});
  ExpectWhole(c, got);
}

// With one subscription for all, as few partitions move as any even assignment allows: those that
// have no owner any more, and what members have above their share.
size_t LeastMoves(const Case& c, const Assignment& former) {
  size_t total = 0;
  for (const auto& [topic, count] : c.partitions) total += count;
  std::vector<size_t> kept;
  for (const auto& [member, topics] : c.subscriptions) {
    kept.push_back(0);
    const auto had = former.find(member);
    if (had == former.end()) continue;
    for (const TopicPartition& p : had->second) {
      const auto at = c.partitions.find(p.topic);
      if (at != c.partitions.end() && p.partition.value() < at->second) ++kept.back();
    }
  }
  std::sort(kept.rbegin(), kept.rend());
  size_t stay = 0;
  for (size_t i = 0; i < kept.size(); ++i)
    stay += std::min(kept[i], total / kept.size() + (i < total % kept.size() ? 1 : 0));
  return total - stay;
}

TEST(AssignorTest, StickyIsEvenStableAndMovesAsLittleAsPossible) {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    SCOPED_TRACE(seed);
    const auto random = SeededRandom(seed);
    const auto below = [&](uint64_t n) { return random->Next() % n; };
    Assignment former;
    for (int round = 0; round < 6; ++round) {
      Case c;
      for (uint8_t t = 1; t <= 3; ++t)
        if (below(4) != 0) c.Topic(t, static_cast<uint32_t>(1 + below(20)));
      const uint64_t members = 1 + below(8);
      for (uint64_t m = 0; m < members; ++m)
        c.Member(std::string(1, static_cast<char>('a' + below(10))), {1, 2, 3});
      const Assignment next = c.With(Assignor::kSticky, former);
      ExpectWhole(c, next);
      const auto sizes = SizesOf(next);
      EXPECT_LE(sizes.back(), sizes.front() + 1);
      EXPECT_EQ(MovedBetween(former, next), LeastMoves(c, former));
      EXPECT_EQ(c.With(Assignor::kSticky, next), next);
      former = next;
    }
  }
}

TEST(AssignorTest, WithDifferentSubscriptionsNoSingleMoveMakesItMoreEven) {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    SCOPED_TRACE(seed);
    const auto random = SeededRandom(seed);
    const auto below = [&](uint64_t n) { return random->Next() % n; };
    Case c;
    for (uint8_t t = 1; t <= 5; ++t) c.Topic(t, static_cast<uint32_t>(1 + below(12)));
    for (char m = 'a'; m <= 'f'; ++m)
      for (int k = 0; k < 3; ++k) c.Member(std::string(1, m), {static_cast<uint8_t>(1 + below(5))});
    for (const Assignor assignor : {Assignor::kSticky, Assignor::kUniform}) {
      const Assignment got = c.With(assignor, c.With(Assignor::kRange));
      ExpectWhole(c, got);
      for (const auto& [giver, has] : got)
        for (const TopicPartition& p : has)
          for (const auto& [taker, topics] : c.subscriptions)
            EXPECT_TRUE(!topics.contains(p.topic) || has.size() <= got.at(taker).size() + 1);
      EXPECT_EQ(c.With(assignor, got), got);
    }
  }
}

}  // namespace
}  // namespace varve::server
