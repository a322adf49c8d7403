// Where logs start: topic settings, deletions that were asked for, retention by size and age.
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "common/record/record_batch_builder.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/clock_watch.h"
#include "server/cluster/topic_settings.h"
#include "storage/format/segment_names.h"
#include "tests/support/server/sim_broker.h"

namespace varve::server {
namespace {

constexpr int64_t kDayMs = 24 * 3600 * int64_t{1000};

class RetentionTest : public ::testing::Test {
 protected:
  void Create(std::vector<TopicSetting> settings) {
    auto request = CreationOf("t", 0, 0, settings);
    const auto created = broker.Ask(kCreateTopicCall, std::move(request));
    ASSERT_TRUE(created.ok()) << created.status();
  }
  absl::Status Alter(std::vector<TopicSetting> set, std::vector<std::string> unset = {}) {
    auto request = AlterationOf("t", set);
    request.mutable_unset()->Assign(unset.begin(), unset.end());
    return broker.Ask(kAlterTopicCall, std::move(request)).status();
  }
  v1::DeleteRecordsResult Delete(std::optional<Offset> before) {
    const auto reply = broker.Ask(kDeleteRecordsCall, TrimRequestOf("t", before));
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply->results().at(0);
  }
  v1::Partition Describe() {
    auto request = kLookUpOf("t");
    const auto topic = broker.Ask(kGetTopicCall, std::move(request));
    EXPECT_TRUE(topic.ok()) << topic.status();
    config = broker.broker().catalogue().Find("t")->config;
    return topic->topic().partitions(0);
  }
  Offset Start() {
    ListOffsetsRequest request;
    request.items.push_back({"t", PartitionId(0), StartPosition{}});
    const auto reply = broker.Ask(&BrokerService::ListOffsets, std::move(request));
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply->results.at(0).offset;
  }
  absl::Status FetchAt(Offset offset) {
    FetchRequest request;
    request.partitions.push_back({"t", PartitionId(0), offset, 0});
    const auto reply = broker.Ask(&BrokerService::Fetch, std::move(request));
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply->results.at(0).status;
  }
  void Append(int records, size_t bytes) {
    for (int i = 0; i < records; ++i) broker.Append("t", 0, std::string(bytes, 'x'));
  }

  SimBroker broker{5};
  TopicConfig config;
};

// A proposal that Raft refuses, here for its term, is no reason to end the segment.
TEST_F(RetentionTest, RefusedBatchesTakeNoRoomInTheSegment) {
  Create({{"segment.bytes", "1000000"}});
  Append(1, 100'000);
  const auto group = broker.broker().catalogue().FindGroup("t", PartitionId(0));
  ASSERT_TRUE(group.ok()) << group.status();
  int refused = 0;
  broker.broker().partitions().With(*group, [&](Partition* partition) {
    for (int i = 0; i < 6; ++i) {
      RecordBatchBuilder builder;
      ASSERT_TRUE(builder.Add(broker.scheduler.clock().Wall(), {}, std::string(100'000, 'x')).ok());
      partition->Append(
          FrameBuffer::Copy(*builder.Build()), 1,
          [&](const auto& got) { refused += got.ok() ? 0 : 1; }, Term(1000));
    }
  });
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return refused == 6; }, 60 * kSecond));
  Append(7, 100'000);
  broker.scheduler.RunFor(kSecond);
  size_t segments = 0;
  const auto files = broker.disk().List("data/groups/" + storage::GroupDirectoryName(*group));
  ASSERT_TRUE(files.ok()) << files.status();
  for (const DirectoryEntry& file : *files) segments += file.name.ends_with(".log") ? 1 : 0;
  EXPECT_EQ(segments, 1u);
}

// The catalogue shows a topic before its logs exist; who sees it there may change it.
TEST_F(RetentionTest, AnAlterationMayMeetTheCreation) {
  std::optional<absl::StatusOr<TopicRef>> created, altered;
  auto create = CreationOf("t");
  broker.service().CallController(broker.Context(), CallWith(create),
                                  [&](absl::StatusOr<TopicRef> got) { created = std::move(got); });
  ASSERT_TRUE(broker.scheduler.RunUntil(
      [&] { return broker.broker().catalogue().Find("t") != nullptr; }, 60 * kSecond));
  ASSERT_FALSE(created.has_value());
  auto alter = AlterationOf("t", {{"segment.bytes", "65536"}, {"retention.bytes", "65536"}});
  broker.service().CallController(broker.Context(), CallWith(alter),
                                  [&](absl::StatusOr<TopicRef> got) { altered = std::move(got); });
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return created.has_value() && altered.has_value(); },
                                        60 * kSecond));
  ASSERT_TRUE(created->ok()) << created->status();
  ASSERT_TRUE(altered->ok()) << altered->status();
  EXPECT_EQ((**altered)->config.retention_bytes, 65536);
  // The partition heard of it too.
  Append(40, 10'000);
  EXPECT_GT(Start(), Offset{0});
}

TEST_F(RetentionTest, DeleteRecordsMovesTheStartAndAnswersIt) {
  Create({});
  Append(10, 100);
  EXPECT_EQ(Delete(Offset{4}).log_start(), 4);
  EXPECT_EQ(Start(), Offset{4});
  EXPECT_EQ(ReasonOf(FetchAt(Offset{3})), Reason::OFFSET_OUT_OF_RANGE);
  EXPECT_TRUE(FetchAt(Offset{4}).ok());
  EXPECT_EQ(Delete(Offset{2}).log_start(), 4);
  EXPECT_EQ(ReasonOf(DecodeStatus(Delete(Offset{11}).error())), Reason::OFFSET_OUT_OF_RANGE);
  EXPECT_EQ(Start(), Offset{4});
  EXPECT_EQ(Delete(std::nullopt).log_start(), 10);
  EXPECT_EQ(Offset(Describe().log_start()), Offset{10});
  Append(1, 100);
  EXPECT_TRUE(FetchAt(Offset{10}).ok());
}

TEST_F(RetentionTest, DeleteRecordsRefusesWhatIsNotThere) {
  Create({});
  auto request = TrimRequestOf("other", Offset{0});
  request.MergeFrom(TrimRequestOf("t", Offset{0}, PartitionId(7)));
  const auto reply = broker.Ask(kDeleteRecordsCall, std::move(request));
  ASSERT_TRUE(reply.ok()) << reply.status();
  EXPECT_EQ(ReasonOf(ItemStatusOf(reply, 0)), Reason::UNKNOWN_TOPIC);
  EXPECT_EQ(ReasonOf(ItemStatusOf(reply, 1)), Reason::UNKNOWN_PARTITION);
  EXPECT_EQ(ReasonOf(broker.Ask(kDeleteRecordsCall, v1::DeleteRecordsRequest()).status()),
            Reason::INVALID_REQUEST);
}

TEST_F(RetentionTest, SizeDropsOldSegments) {
  Create({{"segment.bytes", "65536"}, {"retention.bytes", "200000"}});
  Append(100, 10'000);
  broker.scheduler.RunFor(kSecond);
  const v1::Partition info = Describe();
  EXPECT_GT(Offset(info.log_start()), Offset{50});
  EXPECT_EQ(Offset(info.high_watermark()), Offset{100});
  EXPECT_GE(info.size_bytes(), 200'000u);
  EXPECT_LE(info.size_bytes(), 200'000u + 2 * 65'536u);
  EXPECT_EQ(Start(), Offset(info.log_start()));
}

TEST_F(RetentionTest, AgeDropsRecordsEvenOfAnIdleLog) {
  Create({{"retention.ms", "600000"}});
  Append(10, 100);
  broker.scheduler.RunFor(300 * kSecond);
  EXPECT_EQ(Start(), Offset{0});
  broker.scheduler.RunFor(400 * kSecond);
  EXPECT_EQ(Start(), Offset{10});
  Append(1, 100);
  EXPECT_EQ(Start(), Offset{10});
}

TEST_F(RetentionTest, AgeEndsSegmentsButNoEmptyOnes) {
  Create({{"segment.ms", "60000"}});
  const uint64_t empty = Describe().size_bytes();
  broker.scheduler.RunFor(600 * kSecond);
  EXPECT_EQ(Describe().size_bytes(), empty);
  Append(1, 100);
  const uint64_t before = Describe().size_bytes();
  broker.scheduler.RunFor(120 * kSecond);
  EXPECT_GT(Describe().size_bytes(), before + 4096);  // a second file header
}

TEST_F(RetentionTest, AClockThatJumpsDeletesNothingUntilConfirmed) {
  Create({{"retention.ms", "600000"}, {"segment.bytes", "65536"}});
  Append(10, 20'000);
  broker.scheduler.StepWall(365 * kDayMs);
  Append(1, 100);
  broker.scheduler.RunFor(1200 * kSecond);
  EXPECT_EQ(Start(), Offset{0});
  EXPECT_NE(broker.broker().partitions().clock_watch().Check(), "");
  EXPECT_TRUE(broker.broker().partitions().clock_watch().Confirm());
  broker.broker().partitions().ReviewRetention();
  broker.scheduler.RunFor(kSecond);
  EXPECT_EQ(Start(), Offset{11});
}

TEST_F(RetentionTest, ARecordThatIsWrittenDuringThePauseKeepsNoOverdueRecords) {
  Create({{"retention.ms", "86400000"}});
  Append(10, 100);
  broker.scheduler.StepWall(4 * kDayMs);
  broker.broker().NoteConditions();
  broker.scheduler.RunFor(kSecond);
  Append(1, 100);
  EXPECT_EQ(Start(), Offset{0});
  EXPECT_TRUE(broker.broker().partitions().clock_watch().Confirm(/*count_as_age=*/true));
  broker.broker().NoteConditions();
  broker.scheduler.RunFor(kSecond);
  EXPECT_EQ(Start(), Offset{10});
}

// A paused virtual machine misses the night on its monotonic clock, and so do its timers.
// Each step might have corrected a slow clock, so deletion is late by one of them.
TEST_F(RetentionTest, SmallStepsCountAsAge) {
  Create({{"retention.ms", "172800000"}});
  Append(5, 100);
  for (int night = 0; night < 4; ++night) {
    EXPECT_EQ(Start(), Offset{0});
    broker.scheduler.StepWall(16 * 3'600'000);
    broker.broker().NoteConditions();
    broker.scheduler.RunFor(3590 * kSecond);
    EXPECT_EQ(Start(), Offset{0});
    broker.scheduler.RunFor(10 * kSecond);
    broker.broker().NoteConditions();
    broker.scheduler.RunFor(2 * kSecond);
  }
  EXPECT_EQ(Start(), Offset{5});
}

TEST_F(RetentionTest, AStepThatIsCorrectedDeletesAndMisdatesNothing) {
  Create({{"retention.ms", "600000"}});
  Append(5, 100);
  for (const int64_t step_ms : {2 * kDayMs, -2 * kDayMs}) {
    broker.scheduler.StepWall(step_ms);
    broker.broker().NoteConditions();
    broker.scheduler.RunFor(100 * kSecond);
  }
  Append(1, 100);
  broker.scheduler.RunFor(390 * kSecond);
  EXPECT_EQ(Start(), Offset{0});
  broker.scheduler.RunFor(900 * kSecond);
  EXPECT_EQ(Start(), Offset{6});
}

TEST_F(RetentionTest, ADayEndsThePause) {
  Create({{"retention.ms", "600000"}});
  Append(5, 100);
  broker.scheduler.StepWall(365 * kDayMs);
  broker.scheduler.RunFor(23 * 3600 * kSecond);
  EXPECT_EQ(Start(), Offset{0});
  broker.scheduler.RunFor(3 * 3600 * kSecond);
  EXPECT_EQ(Start(), Offset{5});
}

TEST_F(RetentionTest, SettingsAreAlteredDescribedAndActAtOnce) {
  Create({{"retention.ms", "600000"}});
  Append(5, 100);
  broker.scheduler.RunFor(100 * kSecond);
  ASSERT_TRUE(Alter({{"retention.ms", "50000"}, {"retention.bytes", "1000000"}}).ok());
  broker.scheduler.RunFor(kSecond);
  EXPECT_EQ(Start(), Offset{5});
  Describe();
  EXPECT_EQ(config.retention_ms, 50'000);
  EXPECT_EQ(config.retention_bytes, 1'000'000);
  ASSERT_TRUE(Alter({}, {"retention.ms"}).ok());
  Describe();
  EXPECT_EQ(config.retention_ms, std::nullopt);
  EXPECT_EQ(config.retention_bytes, 1'000'000);
}

TEST_F(RetentionTest, WrongSettingsAreRefusedByName) {
  Create({});
  const auto refused = [&](const char* name, const char* value) {
    const absl::Status status = Alter({{name, value}});
    EXPECT_EQ(ReasonOf(status), Reason::INVALID_CONFIG) << status;
    EXPECT_NE(MessageOf(status).find(name), std::string::npos) << status;
  };
  refused("retention.days", "7");
  refused("retention.ms", "soon");
  refused("retention.ms", "5");
  refused("retention.ms", "-2");
  refused("segment.bytes", "-1");
  refused("segment.bytes", "99999999999999999999");
  EXPECT_EQ(ReasonOf(Alter({{"retention.ms", "5000"}}, {"retention.ms"})), Reason::INVALID_CONFIG);
  EXPECT_EQ(ReasonOf(Alter({})), Reason::INVALID_REQUEST);
  Describe();
  EXPECT_EQ(config, TopicConfig{});
}

TEST(TopicSettings, EveryRowRoundTripsItsBounds) {
  for (const TopicSettingRow& row : TopicSettingRows()) {
    if (row.field == nullptr) continue;
    for (const int64_t value : {row.least, MaximumOf(row)}) {
      TopicConfig config;
      ASSERT_TRUE(SetTopicSetting(row.name, SettingText(row, value), &config).ok()) << row.name;
      EXPECT_EQ(EffectiveSetting(row.name, config), value);
      // The check is for a request's typed fields. Kafka's name for the batch limit allows less.
      const bool below_typed_range = row.name == "max.message.bytes" && value == row.least;
      EXPECT_EQ(CheckTopicConfig(config).ok(), !below_typed_range) << row.name;
      ASSERT_TRUE(UnsetTopicSetting(row.name, &config).ok());
      EXPECT_EQ(config, TopicConfig{});
      EXPECT_EQ(EffectiveSetting(row.name, config), row.default_value);
    }
    TopicConfig config;
    EXPECT_FALSE(
        SetTopicSetting(row.name, StrCat(row.least - 1 == -1 ? -5 : row.least - 1), &config).ok())
        << row.name;
    EXPECT_EQ(SetTopicSetting(row.name, "-1", &config).ok(), row.may_be_unlimited) << row.name;
  }
}

TEST(ClockWatchTest, PausesForADayAfterADowntimeAboveTheLimit) {
  SimScheduler scheduler(1);
  const WallTime now = scheduler.clock().Wall();
  ClockWatch watch(scheduler.clock());
  EXPECT_EQ(watch.Check(), "");
  watch.Resume(now - 3 * kDayMs, std::nullopt);
  EXPECT_EQ(watch.Check(), "");
  watch.Resume(now - 180 * kDayMs - 1000, std::nullopt);
  EXPECT_NE(watch.Check(), "");
  scheduler.RunFor(ClockWatch::kPauseMs * kMillisecond - kSecond);
  EXPECT_NE(watch.Check(), "");
  scheduler.RunFor(kSecond);
  EXPECT_EQ(watch.Check(), "");
}

TEST(ClockWatchTest, PausesAfterAStepAboveTheConfiguredLimit) {
  SimScheduler scheduler(1);
  ClockWatch watch(scheduler.clock());
  watch.SetMaxStep(60 * kSecond);
  scheduler.StepWall(59'000);
  EXPECT_EQ(watch.Check(), "");
  scheduler.StepWall(61'000);
  EXPECT_NE(watch.Check(), "");
  EXPECT_TRUE(watch.Confirm());
  EXPECT_EQ(watch.Check(), "");
  EXPECT_FALSE(watch.Confirm());
}

}  // namespace
}  // namespace varve::server
