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

}  // namespace
}  // namespace varve::client::loop_problems
