// Idle queues take little memory, behave as before, and are limited by a budget.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues::dormant_queue_test {
namespace {

class DormantQueueTest : public ::testing::Test {
 protected:
  void DeclareMany(int count, const TestArguments& arguments = {}) {
    std::vector<pb::QueueCommand> declares;
    declares.reserve(static_cast<size_t>(count));
    for (int i = 0; i < count; ++i) declares.push_back(DeclareOf(StrCat("q", i), arguments));
    session_.Send(std::move(declares));
    session_.Sync();
  }

  QueueHost host_;
  TestSession session_{host_, 1};
};

TEST_F(DormantQueueTest, AListingShowsTheSameAsADescription) {
  DeclareMany(1, {{"x-max-priority", "integer: 2"}});
  session_.Call(PolicyOf(1, {{"max-length", "integer: 9"}}));
  for (const char* properties : {"", "priority: 1", ""}) {
    session_.Call(PublishOf("q0", "body", properties));
    host_.Tick(100);
  }
  session_.Call(PublishOf("q0", "later", "", 60'000));
  const pb::QueueInfo listed = session_.Call(CommandFrom("list {}")).queues(0);
  EXPECT_EQ(listed.statistics().oldest_age_ms(), 300);
  EXPECT_EQ(listed.DebugString(),
            session_.Call(CommandFrom("queue: 'q0' describe {}")).queues(0).DebugString());
}

TEST_F(DormantQueueTest, ANewLeaderWakesAFewAtATimeAndRunsAllTimers) {
  DeclareMany(3'000, {{"x-expires", "integer: 1000"}});
  const size_t idle = host_.core().memory_bytes();
  EXPECT_LT(idle, 3'000 * limits::kKiB);
  host_.Restart();
  EXPECT_EQ(host_.core().memory_bytes(), idle);
  session_.Reattach();
  session_.Sync();
  host_.Tick(1'000);
  EXPECT_EQ(host_.CountKeys('b'), 0U);
  EXPECT_EQ(host_.core().memory_bytes(), 0U);
}

TEST_F(DormantQueueTest, TheBudgetRefusesOnlyNewQueues) {
  DeclareMany(10);
  host_.core().SetMemoryBudget(host_.core().memory_bytes());
  const absl::Status refusal = FromQueueError(session_.Call(DeclareOf("new")).error());
  EXPECT_EQ(ReasonOf(refusal), Reason::QUEUE_LIMIT);
  EXPECT_THAT(std::string(MessageOf(refusal)), ::testing::HasSubstr("memory.limit"));
  EXPECT_EQ(ReasonIn(session_.Call(DeclareOf("q0"))), Reason::OK);
  EXPECT_EQ(ReasonIn(session_.Call(PublishOf("q0", "body"))), Reason::OK);
  session_.Call(CommandFrom("queue: 'q0' remove {}"));
  EXPECT_EQ(ReasonIn(session_.Call(DeclareOf("new"))), Reason::OK);
}

}  // namespace
}  // namespace varve::server::queues::dormant_queue_test
