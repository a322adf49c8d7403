#include "server/service/catch_up_check.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "server/cluster/catalogue.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

// A cluster that copies slowly, and whose brokers are probed as by a kubelet.
class ProbedCluster : public SimCluster {
 public:
  static constexpr size_t kRecords = 40;

  ProbedCluster(size_t brokers, uint32_t replicas)
      : SimCluster(1, brokers, {.recovery_rate = 256 << 10}) {
    EXPECT_TRUE(AwaitReady());
    scheduler.RunFor(5 * kSecond);
    EXPECT_TRUE(CreateTopic("t", 1, replicas).ok());
  }
  void Fill() {
    for (size_t i = 0; i < kRecords; ++i)
      ASSERT_TRUE(Append("t", 0, std::string(100'000, 'x')).ok());
  }
  std::string Problem(size_t i) {
    if (!node(i).ready()) return "starting";
    Broker& broker = node(i).broker();
    if (!checks_.contains(i)) {
      checks_[i] =
          std::make_shared<CatchUpCheck>(broker.partitions(), broker.catalogue(), scheduler.clock(),
                                         node(i).id(), broker.peer_client());
      node(i).AtExit([checks = std::weak_ptr(checks_[i])] {
        if (const auto check = checks.lock()) check->Close();
      });
    }
    std::optional<std::string> problem;
    checks_[i]->Run([&problem](std::string_view found) { problem = found; });
    EXPECT_TRUE(scheduler.RunUntil([&] { return problem.has_value(); }, 10 * kSecond));
    return problem.value_or("no answer");
  }
  // Returns the problem that remains after a minute.
  std::string AwaitCaughtUp(size_t i) {
    for (int probes = 0; probes < 300 && !Problem(i).empty(); ++probes)
      scheduler.RunFor(kSecond / 5);
    return Problem(i);
  }
  void Kill(size_t i) {
    node(i).Crash();
    checks_.erase(i);
  }
  void Replace(size_t i) {
    Kill(i);
    node(i).Wipe();
    node(i).Start();
  }
  PartitionPlacement Placement() { return node(0).broker().catalogue().Find("t")->partitions[0]; }
  size_t Holder(size_t replica) { return Placement().nodes()[replica].value() - 1; }

 private:
  std::map<size_t, std::shared_ptr<CatchUpCheck>> checks_;
};

TEST(CatchUpCheckTest, BrokersThatAreReplacedAsFastAsItAllowsKeepEveryRecord) {
  for (const size_t brokers : {3, 4, 6}) {
    SCOPED_TRACE(brokers);
    ProbedCluster cluster(brokers, 3);
    cluster.Fill();
    for (size_t i = brokers; i-- > 0;) {
      cluster.Replace(i);
      ASSERT_EQ(cluster.AwaitCaughtUp(i), "");
    }
    const auto records = cluster.ReadAll("t", 0);
    ASSERT_TRUE(records.ok()) << records.status();
    EXPECT_EQ(records->size(), ProbedCluster::kRecords);
  }
}

TEST(CatchUpCheckTest, AVoterMustHaveWhatItMissed) {
  ProbedCluster cluster(3, 3);
  const GroupId group = cluster.Placement().group;
  ASSERT_TRUE(cluster.Append("t", 0, "first").ok());
  cluster.scheduler.RunFor(kSecond);
  cluster.Kill(2);
  cluster.Fill();
  cluster.node(2).Start();
  ASSERT_EQ(cluster.AwaitCaughtUp(2), "");
  cluster.OnReplica(2, group, [](Partition* replica) {
    EXPECT_GE(replica->core().high_watermark(), Offset(ProbedCluster::kRecords + 1));
  });
  cluster.Kill(1);
  EXPECT_EQ(cluster.Problem(2), "");
}

TEST(CatchUpCheckTest, ALostSingleReplicaBlocksNoBroker) {
  ProbedCluster cluster(3, 1);
  cluster.Replace(cluster.Holder(0));
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(cluster.AwaitCaughtUp(i), "");
}

TEST(CatchUpCheckTest, TheLastCopyOfAPartitionWithoutALeaderIsProtected) {
  ProbedCluster cluster(3, 2);
  cluster.Fill();
  const size_t first = cluster.Holder(0), second = cluster.Holder(1);
  cluster.Replace(first);
  EXPECT_THAT(cluster.AwaitCaughtUp(first), testing::HasSubstr("has no leader"));
  EXPECT_EQ(cluster.AwaitCaughtUp(second), "");
  cluster.Replace(second);
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(cluster.AwaitCaughtUp(i), "");
}

TEST(CatchUpCheckTest, BrokersThatAllRestartDoNotWaitForEachOther) {
  for (const uint32_t brokers : {1, 2, 3}) {
    ProbedCluster cluster(brokers, brokers);
    for (size_t i = 0; i < brokers; ++i) cluster.Kill(i);
    for (size_t i = 0; i < brokers; ++i) cluster.node(i).Start();
    for (size_t i = 0; i < brokers; ++i) EXPECT_EQ(cluster.AwaitCaughtUp(i), "");
  }
}

}  // namespace
}  // namespace varve::server
