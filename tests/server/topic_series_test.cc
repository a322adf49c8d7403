// The metric series of a topic last as long as the topic, on every broker.
#include <gtest/gtest.h>

#include <string>

#include "server/api/broker_metrics.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

TEST(TopicSeriesTest, GoOnEveryBrokerAndReturnWithANewTopicOfThatName) {
  SimCluster cluster(37, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  const auto series = [&cluster] {
    size_t count = 0;
    for (size_t i = 0; i < cluster.size(); ++i)
      count += cluster.node(i).broker().metrics().topics.Rows().size();
    return count;
  };
  for (int life = 0; life < 2; ++life) {
    ASSERT_TRUE(cluster.CreateTopic("short", 3, 1).ok());
    for (uint32_t partition = 0; partition < 3; ++partition)
      ASSERT_TRUE(cluster.Append("short", partition, "x").ok());
    EXPECT_EQ(series(), 3u);
    auto request = kDeletionOf("short");
    ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kDeleteTopicCall, request).ok());
    cluster.scheduler.RunFor(kSecond);
    EXPECT_EQ(series(), 0u);
  }
}

TEST(TopicSeriesTest, DeletedTopicsGiveUpTheirPlacesWithoutAScrape) {
  NamedCells<TopicMetrics> topics(kMaxTopicSeries);
  std::string existing;
  topics.KeepOnly([&existing](const std::string& name) { return name == existing; });
  for (size_t i = 0; i < 2 * kMaxTopicSeries; ++i) topics.Of(existing = StrCat("short-", i));
  EXPECT_TRUE(topics.HasOwn(existing));
  EXPECT_EQ(topics.Rows().size(), 1u);
}

}  // namespace
}  // namespace varve::server
