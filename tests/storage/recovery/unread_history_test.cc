// Closed segments that a start does not read, and whose indexes are loaded on demand.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>

#include "common/base/error.h"
#include "storage/format/file_header.h"
#include "storage/lost_entries.h"
#include "storage/recovery/recovery_progress.h"
#include "tests/support/storage/one_log_test.h"

namespace varve::storage {
namespace {

class UnreadHistoryTest : public OneLogTest {
 protected:
  static constexpr size_t kClosed = 6;

  void SetUp() override {
    LeaveHistoryUnread(&host.options);
    host.options.journal.segment_times_allowed = [this] { return allowed; };
    host.options.cache_bytes = 0;
    host.options.index_cache_bytes = 500;
    OneLogTest::SetUp();
    for (size_t i = 0; i < kClosed; ++i) {
      for (int batch = 0; batch < 4; ++batch) {
        script.AppendShaped(1, 25'000);
        Settle();
      }
      script.Roll();
    }
    script.Commit(script.image().end().last_index);
    Settle();
    spans = log().Segments();
    host.disk.SetObserver([this](const SimFileOp& op) {
      if (op.name != "read" || op.path.find("groups") == std::string_view::npos) return;
      EXPECT_FALSE(host.shard != nullptr && host.shard->InExecutor());
      segments_read.emplace(op.path.substr(0, op.path.rfind('.')));
    });
  }
  void TearDown() override { host.Kill(); }

  void Stop() {
    allowed = true;
    ASSERT_TRUE(host.Close().ok());
  }
  // Returns how many segments the start has read.
  size_t Start() {
    segments_read.clear();
    EXPECT_EQ(host.Open(), absl::OkStatus());
    return segments_read.size();
  }
  absl::Status ReadLastOf(size_t segment) {
    const Index index = spans[segment + 1].first_index - 1;
    return host.Read(kGroup, index, log().end().last_index, 1).status();
  }
  void ExpectDamageOnlyIn(size_t segment) {
    ASSERT_EQ(log().damaged_ranges().size(), 1u);
    EXPECT_EQ(log().damaged_ranges()[0].last, spans[segment + 1].first_index - 1);
    EXPECT_EQ(log().suspicion(), absl::OkStatus());
    EXPECT_EQ(log().end(), script.image().end());
    for (size_t i = 0; i < kClosed; ++i)
      EXPECT_EQ(ReasonOf(ReadLastOf(i)), i == segment ? Reason::DATA_LOSS : Reason::OK) << i;
  }

  bool allowed = false;
  std::vector<SegmentSpan> spans;
  std::set<std::string> segments_read;
};

TEST_F(UnreadHistoryTest, AStartReadsOnlyTheActiveSegmentAndKnowsTheAgeOfAll) {
  Stop();
  allowed = false;  // A broker does not know its feature level while it opens the directory.
  for (const bool power : {false, true, true}) {
    EXPECT_EQ(Start(), 1u);
    EXPECT_EQ(host.directory->cached_index_bytes(), 0u);
    for (size_t i = 0; i < spans.size(); ++i)
      EXPECT_EQ(log().Segments().at(i).max_append_time, spans[i].max_append_time);
    ASSERT_NO_FATAL_FAILURE(script.Check());
    host.Crash(power);
  }
}

TEST_F(UnreadHistoryTest, TimesAreStoredOnlyOnceThatIsAllowed) {
  ASSERT_TRUE(host.Close().ok());
  EXPECT_EQ(Start(), kClosed + 1);
  Stop();
  EXPECT_EQ(Start(), 1u);
}

TEST_F(UnreadHistoryTest, IndexesLeaveMemoryAndReturnWithinTheBudget) {
  host.scheduler.RunFor(10 * kSecond);
  EXPECT_EQ(host.directory->cached_index_bytes(), 0u);
  for (size_t i = 0; i < kClosed; ++i) {
    EXPECT_EQ(ReadLastOf(i), absl::OkStatus());
    EXPECT_GT(host.directory->cached_index_bytes(), 0u);
    EXPECT_LE(host.directory->cached_index_bytes(), 500u);
  }
}

TEST_F(UnreadHistoryTest, ASearchByTimeReadsOnlyTheSegmentWithTheAnswer) {
  Stop();
  Start();
  segments_read.clear();
  const auto found = host.FindTime(kGroup, spans[4].max_append_time, log().end().last_index);
  ASSERT_TRUE(found.ok() && found->has_value());
  EXPECT_EQ((*found)->append_time, spans[4].max_append_time);
  bool answered = false;
  host.OnShard([&] {
    log().FindRecordTime(WallTime{INT64_MAX}, log().end().next_offset,
                         [&](auto record) { answered = record.ok() && !record->has_value(); });
  });
  EXPECT_TRUE(host.scheduler.RunUntil([&] { return answered; }, kSecond));
  EXPECT_EQ(segments_read.size(), 1u);
}

TEST_F(UnreadHistoryTest, RetentionGetsThePartsOfMoreSegmentsThanTheCacheHolds) {
  Stop();
  Start();
  size_t parts = 0;
  host.OnShard([&] {
    for (size_t i = 0; i < kClosed; ++i) {
      const Index first = spans[i].first_index;
      const auto retry = [&, first] { parts += log().PartsOfSegment(first, [] {}).size(); };
      EXPECT_TRUE(log().PartsOfSegment(first, retry).empty());
    }
  });
  host.scheduler.RunFor(kSecond);
  EXPECT_EQ(parts, 2 * kClosed);
}

TEST_F(UnreadHistoryTest, EachStartFindsAMissingSegment) {
  Stop();
  ASSERT_TRUE(host.disk.RemoveFile(GroupFiles(".log").at(2)).ok());
  for (int start = 0; start < 2; ++start) {
    Start();
    ExpectDamageOnlyIn(2);
    Stop();
  }
}

TEST_F(UnreadHistoryTest, AStartFindsAShortenedSegment) {
  Stop();
  ASSERT_TRUE(host.disk.TruncateDurable(GroupFiles(".log").at(5), spans[5].bytes - 1).ok());
  Start();
  ExpectDamageOnlyIn(5);
}

TEST_F(UnreadHistoryTest, AReaderFindsASegmentThatWasShortenedAfterTheStart) {
  Stop();
  Start();
  ASSERT_TRUE(host.disk.TruncateDurable(GroupFiles(".log").at(3), kFileHeaderBytes).ok());
  EXPECT_EQ(ReasonOf(ReadLastOf(3)), Reason::DATA_LOSS);
  host.scheduler.RunFor(10 * kSecond);
  ExpectDamageOnlyIn(3);
}

TEST_F(UnreadHistoryTest, AReaderFindsASegmentThatVanishedAfterTheStart) {
  Stop();
  Start();
  ASSERT_TRUE(host.disk.RemoveFile(GroupFiles(".log").at(3)).ok());
  EXPECT_EQ(ReasonOf(ReadLastOf(3)), Reason::DATA_LOSS);
  host.scheduler.RunFor(kSecond);
  ExpectDamageOnlyIn(3);
  EXPECT_TRUE(IsFileMissing(ReadLastOf(3)));
}

TEST_F(UnreadHistoryTest, TheScrubberFindsASegmentThatVanishedAfterTheStart) {
  Stop();
  host.options.scrub_period = 10 * kSecond;
  Start();
  ASSERT_TRUE(host.disk.RemoveFile(GroupFiles(".log").at(3)).ok());
  host.scheduler.RunFor(20 * kSecond);
  ExpectDamageOnlyIn(3);
}

TEST_F(UnreadHistoryTest, KnownDamageIsFoundAgainAfterARestart) {
  Stop();
  ASSERT_TRUE(host.disk.FlipBit(GroupFiles(".log").at(3), spans[3].bytes - 50, 3).ok());
  Start();
  EXPECT_EQ(ReasonOf(ReadLastOf(3)), Reason::DATA_LOSS);
  host.scheduler.RunFor(kSecond);
  for (const bool killed : {true, false}) {
    killed ? host.Crash(false) : Stop();
    allowed = false;
    Start();
    host.scheduler.RunFor(kSecond);
    ExpectDamageOnlyIn(3);
  }
}

TEST_F(UnreadHistoryTest, AnUnreadableSegmentBehindTheLastCheckpointDoesNotStopAStart) {
  host.scheduler.RunFor(10 * kSecond);
  host.Crash(false);
  host.disk.AddFault({.kind = SimFault::Kind::kReadError, .path_prefix = GroupFiles(".log").at(5)});
  ASSERT_EQ(host.Open(), absl::OkStatus());
  EXPECT_EQ(log().damaged_ranges().size(), 1u);
  EXPECT_EQ(log().suspicion(), absl::OkStatus());
  EXPECT_EQ(log().end(), script.image().end());
  EXPECT_TRUE(IsReadFailure(ReadLastOf(5)));
  EXPECT_EQ(ReadLastOf(4), absl::OkStatus());
}

TEST_F(UnreadHistoryTest, TheSegmentOfAnotherDirectoryIsNeverServed) {
  Stop();
  const std::string path = GroupFiles(".log").at(1);
  FileHeader header =
      DecodeFileHeader(ReadWholeFile(host.disk, path, 1 << 20).value(), FileKind::kSegment).value();
  header.identity.directory.bytes.fill(9);
  ASSERT_TRUE(host.disk.Corrupt(path, 0, EncodeFileHeader(header)).ok());
  EXPECT_EQ(Start(), 1u);
  EXPECT_EQ(ReasonOf(ReadLastOf(1)), Reason::DATA_LOSS);
  host.scheduler.RunFor(10 * kSecond);
  ExpectDamageOnlyIn(1);
}

TEST_F(UnreadHistoryTest, UnreadableIndexesCostNoRecordAndStay) {
  Stop();
  const std::vector<std::string> indexes = GroupFiles(".idx");
  for (const std::string& path : indexes)
    host.disk.AddFault({.kind = SimFault::Kind::kReadError, .path_prefix = path});
  ASSERT_NO_FATAL_FAILURE(Reopen());
  EXPECT_TRUE(log().damaged_ranges().empty());
  EXPECT_EQ(GroupFiles(".idx"), indexes);
}

TEST(RecoveryProgressTest, ReportsEveryFiveSeconds) {
  struct Counts : EventSink {
    void Emit(const Event& event) override { done.push_back(event.fields.at(0).value); }
    std::vector<std::string> done;
  } sink;
  SimScheduler scheduler(1);
  RecoveryProgress progress(sink, scheduler.clock());
  progress.BeginPhase("it counts", 12);
  for (int i = 0; i < 12; ++i) {
    scheduler.RunFor(kSecond);
    progress.Advance();
  }
  EXPECT_THAT(sink.done, testing::ElementsAre("5", "10"));
}

}  // namespace
}  // namespace varve::storage
