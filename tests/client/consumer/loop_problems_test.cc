#include "client/consumer/loop_problems.h"

#include <gtest/gtest.h>

namespace varve::client::loop_problems {
namespace {

TEST(CommitReminderTest, RemindsOnceAndOnlyWithoutAnyCommit) {
  const MonoTime late = MonoTime() + 60 * kSecond;
  CommitReminder reading(true, 60 * kSecond);
  EXPECT_FALSE(reading.OnClose()) << "it has returned no records";
  EXPECT_FALSE(reading.OnRecords(MonoTime()));
  CommitReminder committing = reading;
  EXPECT_TRUE(reading.OnRecords(late));
  EXPECT_FALSE(reading.OnRecords(late) || reading.OnClose());
  committing.OnCommit();
  EXPECT_FALSE(committing.OnRecords(late) || committing.OnClose());
}

TEST(RepeatedRecordTest, ThePauseGrowsToASecondAndEndsWithAnotherRecord) {
  RepeatedRecord repeated;
  const MemberPosition record{{"t", 0}, 1, 5};
  EXPECT_EQ(repeated.Note(record, MonoTime()).pause, 0);
  EXPECT_TRUE(repeated.Note(record, MonoTime()).report);
  for (int i = 0; i < 100; ++i) EXPECT_FALSE(repeated.Note(record, MonoTime()).report);
  EXPECT_EQ(repeated.Note(record, MonoTime()).pause, kSecond);
  EXPECT_EQ(repeated.Note({{"t", 0}, 1, 6}, MonoTime()).pause, 0);
}

}  // namespace
}  // namespace varve::client::loop_problems
