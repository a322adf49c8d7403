// How fast replicas are filled: one limit for all that a broker copies.
#include "server/partition/recovery_pace.h"

#include <gtest/gtest.h>

#include "server/cluster/catalogue.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

TEST(RecoveryPaceTest, AllThatCopyShareTheLimit) {
  SimScheduler scheduler(1);
  RecoveryPace pace(scheduler.clock());
  pace.SetLimit(1'000'000);
  const MonoTime begin = scheduler.Now();
  EXPECT_EQ(pace.Take(100'000), begin + 100 * kMillisecond);
  EXPECT_EQ(pace.Take(50'000), begin + 150 * kMillisecond) << "another one waits behind the first";
  scheduler.RunFor(kSecond);
  EXPECT_EQ(pace.Take(100'000), begin + 1'100 * kMillisecond) << "rest is not saved up";
  EXPECT_EQ(pace.bytes(), 250'000u);
}

TEST(RecoveryPaceTest, WithoutALimitNobodyWaits) {
  SimScheduler scheduler(1);
  RecoveryPace pace(scheduler.clock());
  EXPECT_EQ(pace.Take(UINT64_MAX / 2), scheduler.Now());
}

struct Filled {
  Nanos took = 0;
  uint64_t counted = 0;  // by all brokers
};

// A topic of one replica and 2 MB gets two more.
Filled FillTwoReplicas(uint64_t rate, bool trimmed) {
  SimNodeOptions options;
  options.recovery_rate = rate;
  SimCluster cluster(51, 3, options);
  EXPECT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);  // all are heard
  EXPECT_TRUE(cluster.CreateTopic("t", 1, 1).ok());
  for (int i = 0; i < 210; ++i)
    EXPECT_TRUE(cluster.Append("t", 0, StrCat(i, ":", std::string(10'000, 'x'))).ok());
  const size_t leader = *cluster.LeaderOf("t", 0);
  // Without its beginning a log is fetched as files, else it is sent entry by entry.
  if (trimmed) {
    const auto reply = cluster.Ask(leader, kDeleteRecordsCall, TrimRequestOf("t", Offset(10)));
    EXPECT_EQ(ItemStatusOf(reply), absl::OkStatus());
  }
  auto alter = AlterationOf("t", {}, 3);
  const auto altered = cluster.Ask(*cluster.Controller(), kAlterTopicCall, alter);
  EXPECT_TRUE(altered.ok()) << altered.status();
  const MonoTime begin = cluster.scheduler.Now();
  const GroupId group = *cluster.node(leader).broker().catalogue().FindGroup("t", PartitionId(0));
  size_t voters = 0;
  while (voters < 3 && cluster.scheduler.Now() < begin + 60 * kSecond) {
    cluster.scheduler.RunFor(50 * kMillisecond);
    cluster.OnReplica(leader, group, [&](Partition* partition) {
      voters = partition->core().log().configuration().voters.size();
    });
  }
  EXPECT_EQ(voters, 3u);
  Filled out{cluster.scheduler.Now() - begin, 0};
  for (size_t i = 0; i < 3; ++i)
    out.counted += cluster.node(i).broker().partitions().Totals().recovery_bytes;
  return out;
}

class FillingTest : public testing::TestWithParam<bool> {};

TEST_P(FillingTest, ReplicasAreFilledNoFasterThanTheLimit) {
  const Filled fast = FillTwoReplicas(0, GetParam());
  EXPECT_LT(fast.took, kSecond);
  EXPECT_GE(fast.counted, 2 * 2'000'000u);
  const Filled slow = FillTwoReplicas(1'000'000, GetParam());
  EXPECT_GT(slow.took, 1'500 * kMillisecond);
  EXPECT_LT(slow.took, 8 * kSecond);
}

INSTANTIATE_TEST_SUITE_P(Both, FillingTest, testing::Bool(),
                         [](const auto& i) { return i.param ? "AsFiles" : "EntryByEntry"; });

}  // namespace
}  // namespace varve::server
