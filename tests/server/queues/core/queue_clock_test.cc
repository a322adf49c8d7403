// The timers of queues while wall clocks are wrong.
#include "server/queues/core/queue_clock.h"

#include <gtest/gtest.h>

#include "absl/strings/escaping.h"
#include "server/queues/core/stored_keys.h"
#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues {
namespace {

constexpr int64_t kMonthMs = int64_t{30} * 86'400'000;

// The parameter is a jump of the wall clock.
class QueueClockTest : public ::testing::TestWithParam<int64_t> {
 protected:
  // Starts a back-off, a TTL, a delay and a deduplication window of 5 s each.
  void StartTimers() {
    const uint64_t queue = session_
                               .Call(DeclareOf("q", {{"x-varve-backoff-ms", "integer: 5000"},
                                                     {"x-varve-dedup-ms", "integer: 5000"}}))
                               .queue_id();
    session_.Call(PublishOf("q", "retried", "message_id: 'id'"));
    const uint64_t id = session_.Call(CommandFrom("queue: 'q' get {}")).deliveries(0).id();
    session_.Call(SettleOf(queue, id, pb::QueueSettle::REQUEUE));
    session_.Call(PublishOf("q", "expires", "expiration: '5000'"));
    session_.Call(PublishOf("q", "delayed", "", 5'000));
  }
  // How many of the four have not ended. It ends the use of the deduplication window.
  uint64_t RunningTimers() {
    const uint64_t duplicates = Statistics().counters().duplicates();
    session_.Call(PublishOf("q", "again", "message_id: 'id'"));
    const pb::QueueStatistics now = Statistics();
    return now.delayed() + (1 - now.counters().expired()) +
           (now.counters().duplicates() - duplicates);
  }
  pb::QueueStatistics Statistics() {
    return session_.Call(CommandFrom("queue: 'q' describe {}")).queues(0).statistics();
  }
  void Pass(int64_t ms) {
    for (; ms > 0; ms -= 500) {
      host_.Tick(500);
      session_.Send({});
      session_.Sync();
    }
  }
  void Step(int64_t ms) { host_.times.wall = host_.times.wall + ms; }
  // A step that does not count as age.
  void Jump(int64_t ms) {
    Step(ms);
    host_.times.unproven_ms = [ms, end = host_.times.wall](WallTime since) {
      return since < end ? std::max<int64_t>(ms, 0) : 0;
    };
  }
  // A step that will count after an hour; a negative one corrects it.
  void HeldStep(int64_t ms) {
    Step(ms);
    host_.times.held_ms += ms;
    host_.times.held_until = host_.times.wall;
    host_.times.unusual_step = host_.times.held_ms >= kMonthMs;
  }
  void FailOver() {
    host_.Restart();
    session_.Sync();
  }
  void ExpectTimersEndAfter(int64_t ms) {
    Pass(ms - 500);
    EXPECT_EQ(RunningTimers(), 4U);
    Pass(500);
    EXPECT_EQ(RunningTimers(), 0U);
  }

  QueueHost host_;
  TestSession session_{host_, 1};
};
INSTANTIATE_TEST_SUITE_P(, QueueClockTest, ::testing::Values(kMonthMs, -kMonthMs));

TEST_P(QueueClockTest, AJumpMovesNoTimer) {
  StartTimers();
  Jump(GetParam());
  Pass(1'000);
  EXPECT_EQ(Statistics().oldest_age_ms(), 1'000);
  FailOver();
  ExpectTimersEndAfter(4'000);
}

TEST_P(QueueClockTest, TimersThatStartUnderAWrongClockEndInTime) {
  Jump(GetParam());
  StartTimers();
  Pass(1'000);
  Jump(-GetParam());
  ExpectTimersEndAfter(4'000);
}

TEST_P(QueueClockTest, TimeWithoutALeaderCounts) {
  Jump(GetParam());
  StartTimers();
  Step(3'000);
  FailOver();
  ExpectTimersEndAfter(2'000);
}

TEST_P(QueueClockTest, ClientsSeeTheWallClock) {
  Jump(GetParam());
  StartTimers();
  EXPECT_EQ(session_.Call(CommandFrom("queue: 'q' get {}")).deliveries(0).enqueued_ms(),
            host_.times.wall.value());
}

TEST_F(QueueClockTest, TheCorrectionOfASlowClockIsNoAge) {
  constexpr int64_t kTimeZoneMs = int64_t{8} * 3'600'000;
  StartTimers();
  Step(-kTimeZoneMs);
  FailOver();
  Pass(1'000);
  Step(kTimeZoneMs + 1'500);
  ExpectTimersEndAfter(2'500);
}

TEST_F(QueueClockTest, TheCorrectionOfASlowClockIsNoAgeAfterALongShutdown) {
  constexpr int64_t kTimeZoneMs = int64_t{8} * 3'600'000;
  session_.Call(DeclareOf("earlier", {}));
  Jump(kMonthMs);
  FailOver();
  StartTimers();
  Step(-kTimeZoneMs);
  Pass(1'000);
  Step(kTimeZoneMs);
  ExpectTimersEndAfter(4'000);
}

TEST_F(QueueClockTest, ASleepLongAfterAStepBackIsAge) {
  Step(-10'000);
  Pass(500);
  host_.Tick(QueueClock::kCorrectionMs + 500);
  StartTimers();
  Step(3'000);
  ExpectTimersEndAfter(2'000);
}

TEST_F(QueueClockTest, ALeaderContinuesAfterOneWhoseClockWasAhead) {
  Jump(kMonthMs);
  FailOver();
  StartTimers();
  Jump(-kMonthMs);
  FailOver();
  ExpectTimersEndAfter(5'000);
}

TEST_F(QueueClockTest, ASmallStepMovesTheTimers) {
  StartTimers();
  Step(3'000);
  ExpectTimersEndAfter(2'000);
}

TEST_F(QueueClockTest, ACorrectedStepShortensNoTtlAndNoDelay) {
  session_.Call(DeclareOf("q", {}));
  session_.Call(PublishOf("q", "expires", "expiration: '5000'"));
  session_.Call(PublishOf("q", "delayed", "", 5'000));
  for (const int64_t step_ms : {kMonthMs, -kMonthMs}) {
    HeldStep(step_ms);
    // The new leader must learn from the log what its predecessor held.
    FailOver();
    session_.Call(DeclareOf(StrCat("other", step_ms), {}));
    Pass(1'000);
  }
  FailOver();
  Pass(2'500);
  EXPECT_EQ(Statistics().oldest_age_ms(), 4'500);
  EXPECT_EQ(Statistics().ready(), 1U);
  EXPECT_EQ(Statistics().delayed(), 1U);
  Pass(1'000);
  EXPECT_EQ(Statistics().counters().expired(), 1U);
  EXPECT_EQ(Statistics().delayed(), 0U);
}

TEST_F(QueueClockTest, ANightEndsDelaysAtOnceAndOldTtlsWhenItCounts) {
  session_.Call(DeclareOf("q", {}));
  session_.Call(PublishOf("q", "yesterday", "expiration: '3600000'"));
  session_.Call(PublishOf("q", "delayed", "", 3'600'000));
  HeldStep(8 * 3'600'000);
  session_.Call(PublishOf("q", "today", "expiration: '3600000'"));
  Pass(1'000);
  EXPECT_EQ(Statistics().delayed(), 0U);
  EXPECT_EQ(Statistics().counters().expired(), 0U);
  EXPECT_EQ(Statistics().ready(), 3U);
  host_.times.held_ms = 0;
  Pass(61'000);
  EXPECT_EQ(Statistics().counters().expired(), 1U);
  EXPECT_EQ(Statistics().ready(), 2U);
}

TEST_F(QueueClockTest, TimersThatStartDuringAHeldStepEndInTime) {
  HeldStep(8 * 3'600'000);
  StartTimers();
  Pass(1'000);
  HeldStep(-8 * 3'600'000);
  ExpectTimersEndAfter(4'000);
}

TEST_F(QueueClockTest, AnIdlePartitionWritesNothing) {
  StartTimers();
  const size_t batches = host_.batches;
  Pass(4'000);
  EXPECT_EQ(host_.batches, batches);
}

// This record was written at feature level 5 and must never change: the clock stands at
// 1,700,000,000,000 and is an hour ahead of the wall clock.
TEST_F(QueueClockTest, TheStoredClockStaysReadable) {
  host_.Apply("a", absl::HexStringToBytes("1a0c0880d095ffbc311080bab703"));
  FailOver();
  StartTimers();
  pb::QueueProgressValue progress;
  ASSERT_TRUE(progress.ParseFromString(host_.records.at(Key(KeyKind::kProgress, 0x103))));
  EXPECT_EQ(progress.delayed().next_due_ms(), host_.times.wall.value() + 3'600'000 + 5'000);
}

// These bytes were written at feature level 9 and must never change: the topic was found to have
// deleted records at 1,700,000,000,000.
TEST(QueueProgressFormatTest, TheTimeOfLostTopicRecordsStaysReadable) {
  const std::string sample = absl::HexStringToBytes("e80f80d095ffbc31");
  pb::QueueProgressValue progress;
  ASSERT_TRUE(progress.ParseFromString(sample));
  EXPECT_EQ(progress.topic_records_lost_ms(), 1'700'000'000'000);
  EXPECT_EQ(progress.SerializeAsString(), sample);
}

}  // namespace
}  // namespace varve::server::queues
