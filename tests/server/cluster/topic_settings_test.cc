// Topic settings under Kafka's names.
#include "server/cluster/topic_settings.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/controller/entity_values.h"

namespace varve::server {
namespace {

std::string DescribedText(const TopicConfig& config, const std::string& name) {
  for (const TopicSetting& setting : DescribeTopicConfig(config))
    if (setting.name == name) return setting.value;
  return "(not listed)";
}

TEST(KafkaTopicSettingsTest, BothNamesOfTheBatchLimitAreOneSetting) {
  TopicConfig config;
  ASSERT_TRUE(SetTopicSetting("max.message.bytes", "500", &config).ok());
  EXPECT_EQ(config.max_batch_bytes, 500u);
  EXPECT_EQ(DescribedText(config, "max.batch.bytes"), "500");
  EXPECT_EQ(SettingOfKafkaLevel(config), "");
  EXPECT_FALSE(SetTopicSetting("max.message.bytes", "104857600", &config, true).ok());
  ASSERT_TRUE(UnsetTopicSetting("max.batch.bytes", &config).ok());
  EXPECT_EQ(config, TopicConfig{});
}

TEST(KafkaTopicSettingsTest, AClampedValueKeepsItsText) {
  TopicConfig config;
  ASSERT_TRUE(SetTopicSetting("retention.ms", "9223372036854775807", &config).ok());
  EXPECT_EQ(EffectiveSetting("retention.ms", config), kUnlimited);
  EXPECT_EQ(DescribedText(config, "retention.ms"), "9223372036854775807");
  EXPECT_FALSE(SetTopicSetting("retention.ms", "1", &config).ok());
  ASSERT_TRUE(SetTopicSetting("retention.ms", " 1 ", &config, /*kafka_ranges=*/true).ok());
  EXPECT_EQ(EffectiveSetting("retention.ms", config), 1000);
  EXPECT_EQ(DescribedText(config, "retention.ms"), "1");
  EXPECT_EQ(SettingOfKafkaLevel(config), "retention.ms");
  ASSERT_TRUE(SetTopicSetting("retention.ms", "5000", &config).ok());
  EXPECT_EQ(DescribedText(config, "retention.ms"), "5000");
  EXPECT_EQ(SettingOfKafkaLevel(config), "");
}

// Tools read all settings and write them back.
TEST(KafkaTopicSettingsTest, EveryDescribedDefaultCanBeSetAndIsStored) {
  TopicEntry topic;
  for (const TopicSetting& setting : DescribeKafkaTopicConfig({})) {
    EXPECT_TRUE(setting.is_default);
    EXPECT_TRUE(SetTopicSetting(setting.name, setting.value, &topic.config, true).ok())
        << setting.name;
  }
  for (const TopicSetting& setting : DescribeKafkaTopicConfig(topic.config))
    EXPECT_FALSE(setting.is_default) << setting.name;
  const auto read = ReadTopicValue({}, TopicChange(topic).value.value_or(""));
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ((*read)->config, topic.config);
}

TEST(KafkaTopicSettingsTest, BadValuesAndUnkeptPromisesAreRefusedByName) {
  const std::vector<TopicSetting> refused = {
      {"compression.type", "brotli"},
      {"flush.messages", "0"},
      {"index.interval.bytes", "4294967296"},
      {"min.cleanable.dirty.ratio", "nan"},
      {"preallocate", "yes"},
      {"remote.storage.enable", "yes"},
      {"leader.replication.throttled.replicas", "0:1,x"},
      {"message.timestamp.type", "\x1b[2J"},
      {"message.format.version", std::string(kMaxTopicSettingBytes + 1, '3')},
      {"min.insync.replicas", "0"},
      {"retention.days", "7"}};
  for (const TopicSetting& setting : refused) {
    TopicConfig config;
    const absl::Status status = SetTopicSetting(setting.name, setting.value, &config, true);
    EXPECT_EQ(ReasonOf(status), Reason::INVALID_CONFIG) << setting.name;
    EXPECT_NE(MessageOf(status).find(setting.name), std::string::npos) << status;
    EXPECT_EQ(MessageOf(status).find('\x1b'), std::string::npos);
    EXPECT_EQ(config, TopicConfig{});
  }
}

TEST(KafkaTopicSettingsTest, LargeBatchesAndMoreReplicasThanAMajorityNeedLevel6) {
  TopicConfig config;
  config.min_insync_replicas = 3;
  config.max_batch_bytes = 8 << 20;
  EXPECT_TRUE(SettingOfLevel6(config, 3).starts_with("min.insync.replicas"));
  EXPECT_EQ(SettingOfLevel6(config, 4), "");
  ++config.max_batch_bytes;
  EXPECT_TRUE(SettingOfLevel6(config, 4).starts_with("max.message.bytes"));
}

TEST(KafkaTopicSettingsTest, ListsAreAppendedToAndSubtractedFrom) {
  TopicConfig config;
  AlterTopicRequest append, subtract;
  append.append = {{"cleanup.policy", "compact, delete"}};
  ASSERT_TRUE(ApplySettings(append, &config).ok());
  EXPECT_EQ(PolicyIn(config), CleanupPolicy::kCompactAndDelete);
  subtract.subtract = {{"cleanup.policy", "delete"}};
  ASSERT_TRUE(ApplySettings(subtract, &config).ok());
  EXPECT_EQ(PolicyIn(config), CleanupPolicy::kCompact);
  append.append = {{"retention.ms", "1000"}};
  EXPECT_EQ(ReasonOf(ApplySettings(append, &config)), Reason::INVALID_CONFIG);
}

}  // namespace
}  // namespace varve::server
