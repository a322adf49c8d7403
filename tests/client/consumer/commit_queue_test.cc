#include "client/consumer/commit_queue.h"

#include <gtest/gtest.h>

namespace varve::client {
namespace {

TEST(CommitQueueTest, ACommitInFlightHasAnUnknownOutcomeWhenTheMembershipEnds) {
  CommitQueue queue;
  Status sent, waiting;
  queue.Add({{{"t", 0}, 1}}, [&](const Status& status) { sent = status; });
  ASSERT_TRUE(queue.Next().has_value());
  queue.Add({{{"t", 0}, 2}}, [&](const Status& status) { waiting = status; });
  queue.FailAll(Status(
      {.reason = "UNKNOWN_MEMBER", .message = "gone", .outcome = RequestOutcome::kNotApplied}));
  for (const auto& done : queue.TakeDone()) done();
  EXPECT_EQ(sent.reason(), "UNKNOWN_MEMBER");
  EXPECT_EQ(sent.outcome(), RequestOutcome::kUnknown);
  EXPECT_EQ(waiting.outcome(), RequestOutcome::kNotApplied);
}

}  // namespace
}  // namespace varve::client
