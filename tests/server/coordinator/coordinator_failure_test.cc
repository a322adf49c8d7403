// Coordinators of groups that cannot read their log: others take over, and they are of use again
// when the log is.
#include <gtest/gtest.h>

#include <algorithm>

#include "storage/format/segment_names.h"
#include "tests/support/server/group_cluster.h"

namespace varve::server {
namespace {

class CoordinatorFailureTest : public GroupCluster {
 protected:
  static CommitOffsetsRequest CommitOf(int64_t offset, size_t metadata_bytes = 0) {
    CommitOffsetsRequest commit;
    commit.group = "g";
    commit.offsets.push_back(
        {"orders", {}, PartitionId(0), Offset(offset), std::string(metadata_bytes, 'm'), 0});
    return commit;
  }
  // What the broker says of folds, as `varve doctor` asks it.
  std::vector<Condition> Failures(size_t node) {
    const auto reply = cluster.Ask(node, kDescribeBrokerCall, v1::DescribeBrokerRequest());
    EXPECT_TRUE(reply.ok()) << reply.status();
    if (!reply.ok()) return {};
    std::vector<Condition> conditions = ReadConditions(reply->conditions());
    std::erase_if(conditions, [](const Condition& condition) {
      return condition.code != ConditionCode::kFoldFailed;
    });
    return conditions;
  }
  // Paths on the node's disk, oldest first.
  std::vector<std::string> Segments(size_t node) {
    std::vector<std::string> out;
    const std::string directory = JoinPath("data/groups", storage::GroupDirectoryName(group));
    const auto listed = cluster.node(node).disk().List(directory);
    EXPECT_TRUE(listed.ok()) << listed.status();
    for (const DirectoryEntry& entry : *listed)
      if (entry.name.ends_with(".log")) out.push_back(JoinPath(directory, entry.name));
    std::sort(out.begin(), out.end());
    return out;
  }
};

TEST_F(CoordinatorFailureTest, WhoCannotFoldItsLogLetsAnotherOneLead) {
  ASSERT_TRUE(Commit(CommitOf(5)).ok());
  const size_t hurt = Coordinator();
  cluster.OnReplica(hurt, group, [](Partition* replica) {
    replica->NoteFoldFailure(MakeError(Reason::DATA_LOSS, "a segment does not verify"));
  });
  cluster.scheduler.RunFor(3 * kSecond);
  EXPECT_NE(Coordinator(), hurt);
  EXPECT_EQ(Committed(0), Offset(5));
  const std::vector<Condition> said = Failures(hurt);
  ASSERT_EQ(said.size(), 1u);
  EXPECT_EQ(said[0].group, group);
  EXPECT_EQ(said[0].node, cluster.node(hurt).id());
  EXPECT_GE(said[0].age, 3 * kSecond);
  EXPECT_NE(said[0].cause.find("a segment does not verify"), std::string::npos) << said[0].cause;

  cluster.OnReplica(hurt, group,
                    [](Partition* replica) { replica->NoteFoldFailure(absl::OkStatus()); });
  EXPECT_TRUE(Failures(hurt).empty());
  MoveCoordinator(hurt);
  EXPECT_EQ(Committed(0), Offset(5));
}

// A replica comes back without its fold, and without one of the segments that it has to fold.
TEST_F(CoordinatorFailureTest, ItCoordinatesAgainWhenItsLogIsRepaired) {
  ASSERT_TRUE(Commit(CommitOf(0)).ok());
  LogPolicy small;
  small.segment_bytes = 64 << 10;
  small.retains_all = small.is_folded = true;
  for (size_t i = 0; i < 3; ++i)
    cluster.OnReplica(i, group, [&](Partition* replica) { replica->SetPolicy(small); });
  for (int64_t n = 1; n <= 100; ++n) ASSERT_TRUE(Commit(CommitOf(n, 3000)).ok());
  cluster.scheduler.RunFor(12 * kSecond);
  const size_t hurt = (Coordinator() + 1) % 3;
  cluster.node(hurt).Stop();
  cluster.node(hurt).LoseFolds();
  const std::vector<std::string> segments = Segments(hurt);
  ASSERT_GT(segments.size(), 3u);
  ASSERT_TRUE(cluster.node(hurt).disk().RemoveFile(segments[1]).ok());
  cluster.node(hurt).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  EXPECT_EQ(cluster.node(hurt).broker().directory().recovery().damaged, 1u);
  cluster.scheduler.RunFor(10 * kSecond);
  MoveCoordinator(hurt);
  const auto committed = AskNode(hurt, &GroupService::FetchOffsets, FetchOf(0));
  ASSERT_TRUE(committed.ok()) << committed.status();
  ASSERT_TRUE(committed->offsets.at(0).committed.has_value());
  EXPECT_EQ(committed->offsets.at(0).committed->offset, Offset(100));
}

}  // namespace
}  // namespace varve::server
