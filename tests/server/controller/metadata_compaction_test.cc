// The metadata log is compacted, and brokers that fold it anew never see an old state of it.
#include <gtest/gtest.h>

#include <map>
#include <set>
#include <string>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

using Topics = std::map<std::string, int64_t>;  // with their retention.ms

class MetadataCompactionTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster.AwaitReady());
    for (const char* name : {"kept", "altered", "gone"})
      ASSERT_TRUE(cluster.CreateTopic(name, 2, 3).ok()) << name;
  }
  // A record that stands for a topic comes behind those of its partitions from now on.
  void Alter(const std::string& name, int64_t retention_ms) {
    auto request = AlterationOf(name, {{"retention.ms", StrCat(retention_ms)}});
    const auto altered = cluster.Ask(*cluster.Controller(), kAlterTopicCall, std::move(request));
    ASSERT_TRUE(altered.ok()) << altered.status();
  }
  void Delete(const std::string& name) {
    const auto gone = cluster.Ask(*cluster.Controller(), kDeleteTopicCall, kDeletionOf(name));
    ASSERT_TRUE(gone.ok()) << gone.status();
  }
  Topics TopicsOn(size_t node) {
    Topics out;
    const auto list = cluster.Ask(node, kListTopicsCall, v1::ListTopicsRequest{});
    EXPECT_TRUE(list.ok()) << list.status();
    if (list.ok())
      for (const v1::Topic& topic : list->topics())
        if (const TopicRef known = cluster.node(node).broker().catalogue().Find(topic.name()))
          out[topic.name()] = known->config.retention_ms.value_or(0);
    return out;
  }
  Index CompactedOn(size_t node) {
    Index out;
    cluster.OnReplica(node, kMetadataGroup,
                      [&](Partition* metadata) { out = metadata->log().consistent_from(); });
    return out;
  }
  void Compact() {
    for (size_t i = 0; i < cluster.size(); ++i)
      if (cluster.node(i).running())
        cluster.OnReplica(i, kMetadataGroup, [](Partition* metadata) { metadata->CompactNow(); });
  }
  // Whatever the node folds, it lists what was there all the time, and in the end the same as the
  // others.
  void ComesBack(size_t node) {
    cluster.node(node).Start();
    const auto ready = [&] { return cluster.node(node).ready(); };
    ASSERT_TRUE(cluster.scheduler.RunUntil(ready, 60 * kSecond));
    for (int i = 0; i < 2000; ++i) {
      const Topics now = TopicsOn(node);
      ASSERT_TRUE(now.contains("kept")) << "after " << i << " looks";
      ASSERT_TRUE(now.contains("altered")) << "after " << i << " looks";
      cluster.scheduler.RunFor(kMillisecond);
    }
    EXPECT_EQ(TopicsOn(node), TopicsOn(*cluster.Controller()));
  }
  // It decides from what it has folded.
  void Leads(size_t node) {
    cluster.OnReplica(*cluster.Controller(), kMetadataGroup, [&](Partition* metadata) {
      EXPECT_TRUE(metadata->TransferTo(cluster.node(node).id()).ok());
    });
    cluster.scheduler.RunFor(5 * kSecond);
    ASSERT_EQ(cluster.Controller(), node);
    const auto created = cluster.CreateTopic("later", 3, 3);
    ASSERT_TRUE(created.ok()) << created.status();
    std::set<GroupId> groups;
    for (const char* name : {"kept", "altered", "later"}) {
      const auto info = cluster.Ask(node, kGetTopicCall, kLookUpOf(name));
      ASSERT_TRUE(info.ok()) << info.status();
      for (const v1::Partition& partition : info->topic().partitions())
        EXPECT_TRUE(groups.insert(GroupId(partition.group_id())).second)
            << name << ": a group has two partitions";
    }
    Delete("altered");
    EXPECT_FALSE(TopicsOn(node).contains("altered"));
  }

  SimCluster cluster{11, 3};
};

TEST_F(MetadataCompactionTest, AReplicaThatWasAwayIsNeverShownAnOldState) {
  const size_t away = (*cluster.Controller() + 1) % 3;
  cluster.scheduler.RunFor(10 * kSecond);
  cluster.node(away).Crash();
  for (int i = 1; i <= 50; ++i) ASSERT_NO_FATAL_FAILURE(Alter("altered", 100'000 + i));
  ASSERT_NO_FATAL_FAILURE(Delete("gone"));
  ASSERT_TRUE(cluster.CreateTopic("new", 1, 2).ok());
  Compact();
  cluster.scheduler.RunFor(300 * kSecond);
  const size_t controller = *cluster.Controller();
  EXPECT_EQ(CompactedOn(controller), Index{}) << "it may come back for these entries";
  cluster.scheduler.RunFor(1500 * kSecond);
  EXPECT_GT(CompactedOn(controller), Index{50});

  ASSERT_NO_FATAL_FAILURE(ComesBack(away));
  EXPECT_GE(CompactedOn(away), CompactedOn(controller));
  EXPECT_EQ(TopicsOn(away), (Topics{{"altered", 100'050}, {"kept", 0}, {"new", 0}}));
  ASSERT_NO_FATAL_FAILURE(Leads(away));
}

TEST_F(MetadataCompactionTest, ABrokerBeginsFromWhatIsLeft) {
  for (int i = 1; i <= 50; ++i) ASSERT_NO_FATAL_FAILURE(Alter("altered", 100'000 + i));
  ASSERT_NO_FATAL_FAILURE(Delete("gone"));
  Compact();
  cluster.scheduler.RunFor(60 * kSecond);
  for (size_t i = 0; i < 3; ++i) EXPECT_GT(CompactedOn(i), Index{50}) << i;

  // Without its fold, and killed while it folds again.
  const size_t emptied = (*cluster.Controller() + 1) % 3;
  cluster.node(emptied).Stop();
  cluster.node(emptied).LoseFolds();
  cluster.node(emptied).Start();
  cluster.scheduler.RunFor(200 * kMillisecond);
  cluster.node(emptied).Crash();
  ASSERT_NO_FATAL_FAILURE(ComesBack(emptied));

  // Without anything.
  const size_t added = cluster.AddNode();
  ASSERT_NO_FATAL_FAILURE(ComesBack(added));
  EXPECT_EQ(TopicsOn(added), (Topics{{"altered", 100'050}, {"kept", 0}}));
  ASSERT_NO_FATAL_FAILURE(Leads(emptied));
}

}  // namespace
}  // namespace varve::server
