// Topic settings under Kafka's names.
#include "server/cluster/topic_settings.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <iterator>
#include <map>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/cluster/topic_defaults.h"
#include "server/controller/entity_values.h"
#include "tests/support/server/admin_calls.h"
#include "tests/support/source_path.h"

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
  ASSERT_TRUE(SetTopicSetting("max.message.bytes", "2147483647", &config).ok());
  EXPECT_EQ(DescribedText(config, "max.message.bytes"), "33554432") << "the limit that is enforced";
  EXPECT_FALSE(SetTopicSetting("max.message.bytes", "2147483648", &config, true).ok());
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
  ASSERT_TRUE(SetTopicSetting("retention.ms", "5000", &config).ok());
  EXPECT_EQ(DescribedText(config, "retention.ms"), "5000");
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

TEST(KafkaTopicSettingsTest, ListsAreAppendedToAndSubtractedFrom) {
  TopicConfig config;
  ControllerCall append, subtract;
  *append.mutable_kafka()->mutable_append() = MessagesOf({{"cleanup.policy", "compact, delete"}});
  ASSERT_TRUE(ApplySettings(append, &config).ok());
  EXPECT_EQ(PolicyIn(config), CleanupPolicy::kCompactAndDelete);
  *subtract.mutable_kafka()->mutable_subtract() = MessagesOf({{"cleanup.policy", "delete"}});
  ASSERT_TRUE(ApplySettings(subtract, &config).ok());
  EXPECT_EQ(PolicyIn(config), CleanupPolicy::kCompact);
  *append.mutable_kafka()->mutable_append() = MessagesOf({{"retention.ms", "1000"}});
  EXPECT_EQ(ReasonOf(ApplySettings(append, &config)), Reason::INVALID_CONFIG);
}

std::string RangeOnPage(const TopicSettingRow& row) {
  std::string words;
  for (const std::string_view word : row.words) words += StrCat(words.empty() ? "" : "; ", word);
  if (!words.empty()) return words;
  if (row.type == TopicSettingType::kBoolean) return "true; false";
  if (row.type == TopicSettingType::kDouble) return "0 to 1";
  if (row.type == TopicSettingType::kList) return "`*` or a list of `PARTITION:NODE`";
  const int64_t least = std::max(row.least, row.acts_from), most = std::min(row.most, row.acts_to);
  if (most == INT64_MAX) return StrCat(least, " or more");
  return StrCat(least, " to ", most == kLongestSettingMs ? "ten years" : StrCat(most));
}

// The tables of the reference page, by their first lines.
std::map<std::string, std::string> TablesOnPage() {
  std::string acting = "|---|---|---|---|\n", others = "|---|---|\n", brokers = others;
  std::map<std::string_view, std::string> names_by_reason;
  for (const TopicSettingRow& row : TopicSettingRows()) {
    if (const std::string name = BrokerNameOf(row);
        name != StrCat("log.", row.name) && name != row.name)
      brokers += StrCat("| `", row.name, "` | `", name, "` |\n");
    if (row.acts) {
      const std::string value = DefaultText(row).value_or("");
      acting += StrCat("| `", row.name, "` | ", value.empty() ? "not set" : value, " | ",
                       RangeOnPage(row), " | ", row.description, " |\n");
    } else {
      std::string& names = names_by_reason[row.description];
      names += StrCat(names.empty() ? "`" : ", `", row.name, "`");
    }
  }
  for (const auto& [reason, names] : names_by_reason)
    others += StrCat("| ", names, " | ", reason, " |\n");
  return {{"| name | default | range | effect |\n", acting},
          {"| names | what varve does instead |\n", others},
          {"| topic setting | broker setting |\n", brokers}};
}

TEST(KafkaTopicSettingsTest, TheReferencePageIsGeneratedFromTheTable) {
  const std::string path = SourcePath("docs/reference/topic-settings.md");
  std::ifstream file(path);
  const std::string page(std::istreambuf_iterator<char>(file), {});
  std::string expected = page;
  for (const auto& [heading, rows] : TablesOnPage()) {
    size_t begin = expected.find(heading);
    ASSERT_NE(begin, std::string::npos) << heading;
    begin += heading.size();
    expected.replace(begin, expected.find("\n\n", begin) + 1 - begin, rows);
  }
  if (std::getenv("VARVE_RERECORD") != nullptr) {  // NOLINT(concurrency-mt-unsafe)
    std::ofstream(path) << expected;
    return;
  }
  EXPECT_EQ(page, expected) << "run this test with VARVE_RERECORD=1 to write the tables again";
}

}  // namespace
}  // namespace varve::server
