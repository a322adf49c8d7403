// The cluster's defaults for topic settings: the rules, and their effect on simulated brokers.
#include "server/cluster/topic_defaults.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/tier_settings.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/entity_values.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

TopicConfig ConfigWith(const std::vector<TopicSetting>& settings) {
  TopicConfig config;
  for (const TopicSetting& setting : settings)
    EXPECT_TRUE(SetTopicSetting(setting.name, setting.value, &config).ok()) << setting.name;
  return config;
}

TEST(TopicDefaultRulesTest, EverySettingIsInheritedAndNoneIsStoredWithTheTopic) {
  for (const TopicSettingRow& row : TopicSettingRows()) {
    SCOPED_TRACE(row.name);
    EXPECT_EQ(FindByBrokerName(BrokerNameOf(row)), &row);
    const std::string value =
        DefaultText(row).value_or(row.type == TopicSettingType::kBoolean ? "true" : "70000");
    TopicEntry topic;
    topic.config = WithDefaults({}, ConfigWith({{std::string(row.name), value}}));
    const TopicSetting shown = DescribeSetting(row, topic.config).value_or(TopicSetting{});
    EXPECT_EQ(shown.value, value);
    EXPECT_TRUE(shown.from_cluster);
    EXPECT_EQ(TopicChange(topic).value, TopicChange(TopicEntry{}).value);
    // Setting the inherited value makes it the topic's own.
    ASSERT_TRUE(SetTopicSetting(row.name, value, &topic.config).ok());
    EXPECT_TRUE(HasSetting(row, WithDefaults(topic.config, {})));
  }
}

TEST(TopicDefaultRulesTest, ADefaultNeverOverrulesOrContradictsATopic) {
  const TopicConfig defaults = ConfigWith({{"remote.storage.enable", "true"},
                                           {"local.retention.ms", "9000"},
                                           {"internal.segment.bytes", "70000"},
                                           {"message.timestamp.before.max.ms", "5"}});
  EXPECT_FALSE(
      TierSettingsOf(WithDefaults(ConfigWith({{"cleanup.policy", "compact"}}), defaults)).enabled);
  const TopicConfig config =
      WithDefaults(ConfigWith({{"retention.ms", "2000"},
                               {"segment.bytes", "80000"},
                               {"message.timestamp.difference.max.ms", "7"}}),
                   defaults);
  EXPECT_TRUE(TierSettingsOf(config).enabled);
  EXPECT_TRUE(CheckTierSettings({}, config).ok());
  EXPECT_EQ(SegmentBytesOfTopic(config), 80000u);
  EXPECT_EQ(EffectiveSetting("message.timestamp.before.max.ms", config), 7);
}

TEST(TopicDefaultRulesTest, ARestoredTopicKeepsTheValuesOfItsPoint) {
  const TopicConfig then =
      WithDefaults({}, ConfigWith({{"cleanup.policy", "compact"}, {"segment.ms", "5000"}}));
  const TopicConfig now =
      KeepingValues(then, ConfigWith({{"retention.ms", "1000"}, {"segment.ms", "5000"}}));
  EXPECT_EQ(OwnSettings(now), ConfigWith({{"cleanup.policy", "compact"}, {"retention.ms", "-1"}}));
  EXPECT_EQ(OwnSettings(KeepingValues({}, {})), TopicConfig{});
}

TEST(TopicDefaultRulesTest, OnlyChangesThatDeleteAreNamed) {
  const auto deletes = [](const std::vector<TopicSetting>& from,
                          const std::vector<TopicSetting>& to) {
    return !DescribeShortening(ConfigWith(from), ConfigWith(to)).empty();
  };
  const TopicSetting compact{"cleanup.policy", "compact"}, hour{"retention.ms", "3600000"};
  EXPECT_TRUE(deletes({}, {hour}));
  EXPECT_TRUE(deletes({hour}, {{"retention.ms", "1000"}}));
  EXPECT_TRUE(deletes({}, {{"retention.bytes", "1000"}}));
  EXPECT_TRUE(deletes({}, {compact}));
  EXPECT_TRUE(deletes({compact, hour}, {hour}));
  EXPECT_TRUE(deletes({compact}, {compact, {"delete.retention.ms", "1"}}));
  EXPECT_TRUE(deletes({{"remote.storage.enable", "true"}}, {}));
  EXPECT_FALSE(deletes({hour}, {}));
  EXPECT_FALSE(deletes({compact}, {compact, hour}));
  EXPECT_FALSE(deletes({}, {{"delete.retention.ms", "1"}}));
}

TEST(TopicDefaultRulesTest, TheStoredValueOfLevel9IsRead) {
  const std::string stored(
      "\022\020\000\000\000\000\000\000\000\000\000\000\000\000\000\000\000\000\040\001\110\210\047"
      "\202\001\015\012\010\146\154\165\163\150\056\155\163\022\001\067",
      39);
  EXPECT_EQ(ReadTopicDefaults(stored).value(),
            ConfigWith({{"retention.ms", "5000"}, {"flush.ms", "7"}}));
  EXPECT_EQ(EncodeEntityKey(TopicDefaultsKey()), std::string("\x08\x01\0\0\0\0topic.defaults", 20));
}

struct DefaultsChange {
  std::vector<TopicSetting> set = {};
  std::vector<std::string> unset = {};
  bool validate_only = false;
};

v1::AlterTopicDefaultsRequest DefaultsRequestOf(const DefaultsChange& change) {
  v1::AlterTopicDefaultsRequest request;
  *request.mutable_set() = MessagesOf(change.set);
  request.mutable_unset()->Assign(change.unset.begin(), change.unset.end());
  request.set_validate_only(change.validate_only);
  return request;
}

absl::StatusOr<v1::AlterTopicDefaultsReply> AlterDefaults(SimCluster& cluster,
                                                          const DefaultsChange& change) {
  return cluster.Ask(1, kAlterTopicDefaultsCall, DefaultsRequestOf(change));
}

TEST(TopicDefaultsTest, ADefaultActsOnExistingTopicsAndSurvivesRestarts) {
  SimCluster cluster(1, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  for (const char* name : {"inherits", "own"}) {
    ASSERT_TRUE(cluster.CreateTopic(name, 1, 3).ok());
    ASSERT_TRUE(cluster.Append(name, 0, "old").ok());
  }
  ASSERT_TRUE(cluster.Ask(0, &BrokerService::CallController, EnsureTopicCall("@groups")).ok());
  auto forever = AlterationOf("own", {{"retention.ms", "-1"}});
  ASSERT_TRUE(cluster.Ask(0, kAlterTopicCall, forever).ok());
  const auto start_of = [&cluster](const std::string& name) {
    return cluster.Ask(cluster.LeaderOf(name, 0).value(), kGetTopicCall, kLookUpOf(name))
        .value()
        .topic()
        .partitions(0)
        .log_start();
  };

  const auto preview =
      AlterDefaults(cluster, {.set = {{"retention.ms", "2000"}}, .validate_only = true});
  ASSERT_EQ(preview.value().shortened_total(), 1u);
  EXPECT_EQ(preview->shortened(0).topic(), "inherits");
  cluster.scheduler.RunFor(10 * kSecond);
  EXPECT_EQ(start_of("inherits"), 0);

  ASSERT_TRUE(AlterDefaults(cluster, {.set = {{"retention.ms", "2000"}}}).ok());
  cluster.scheduler.RunFor(10 * kSecond);
  EXPECT_EQ(start_of("inherits"), 1);
  EXPECT_EQ(start_of("own"), 0);

  cluster.node(1).Crash();
  cluster.node(2).Crash();
  cluster.node(2).LoseFolds();
  for (size_t i : {1u, 2u}) cluster.node(i).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  ASSERT_TRUE(cluster.CreateTopic("new", 1, 3).ok());
  const auto expect_everywhere = [&cluster](std::optional<int64_t> retention) {
    cluster.scheduler.RunFor(kSecond);
    for (size_t i = 0; i < 3; ++i) {
      const Catalogue& catalogue = cluster.node(i).broker().catalogue();
      EXPECT_EQ(catalogue.Find("inherits")->config.retention_ms, retention);
      EXPECT_EQ(catalogue.Find("new")->config.retention_ms, retention);
      EXPECT_EQ(catalogue.Find("@groups")->config, InternalConfig());
    }
  };
  expect_everywhere(2000);
  ASSERT_TRUE(AlterDefaults(cluster, {.unset = {"retention.ms"}}).ok());
  expect_everywhere(std::nullopt);
}

TEST(TopicDefaultsTest, ConcurrentChangesAllTakeEffect) {
  SimCluster cluster(2, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  const std::vector<TopicSetting> settings = {
      {"flush.ms", "1"}, {"segment.ms", "5000"}, {"preallocate", "true"}};
  size_t done = 0;
  for (size_t i = 0; i < 3; ++i)
    (cluster.node(i).broker().service().*kAlterTopicDefaultsCall)(
        cluster.Context(), DefaultsRequestOf({.set = {settings[i]}}),
        [&done](const absl::StatusOr<v1::AlterTopicDefaultsReply>& reply) {
          done += reply.ok() ? 1 : 0;
        });
  ASSERT_TRUE(cluster.scheduler.RunUntil([&] { return done == 3; }, 10 * kSecond));
  EXPECT_EQ(cluster.node(0).broker().catalogue().topic_defaults(), ConfigWith(settings));
}

TEST(TopicDefaultsTest, BadDefaultsAndOldClustersAreRefused) {
  SimCluster cluster(3, 2);
  ASSERT_TRUE(cluster.AwaitReady());
  for (const TopicSetting& bad : std::vector<TopicSetting>{
           {"retention.days", "1"}, {"retention.ms", "soon"}, {"remote.storage.enable", "true"}})
    EXPECT_EQ(ReasonOf(AlterDefaults(cluster, {.set = {bad}}).status()), Reason::INVALID_CONFIG)
        << bad.name;
}

}  // namespace
}  // namespace varve::server
