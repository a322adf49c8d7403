// How the commands of a fan-out travel, and how many of them may be under way.
#include "server/queues/service/command_queue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/queues/service/fan_out_share.h"

namespace varve::server::queueing::command_queue_test {
namespace {

using ::testing::ElementsAre;

// The size of the message in each command of the next request.
std::vector<size_t> NextRequest(CommandQueue& commands) {
  pb::QueueSessionRequest request;
  commands.Fill(&request, 1, [](size_t) { return true; });
  std::vector<size_t> sizes;
  for (const pb::QueueCommand& command : request.commands()) {
    sizes.push_back(command.publish().message().size());
    EXPECT_EQ(command.publish().repeats(), sizes.back() == 0);
  }
  return sizes;
}

void AddMessage(CommandQueue& commands, size_t bytes, uint64_t audience) {
  const auto publish = std::make_shared<pb::QueuePublish>();
  publish->set_message(std::string(bytes, 'x'));
  pb::QueueCommand command;
  command.mutable_publish()->set_audience(audience);
  for (int i = 0; i < 3; ++i) commands.Add(command, publish, nullptr);
}

TEST(CommandQueueTest, ASharedMessageTravelsOnceOnEachLink) {
  constexpr size_t kLarge = 5 * limits::kMiB;
  CommandQueue commands;
  AddMessage(commands, kLarge, /*audience=*/7);
  AddMessage(commands, 10, /*audience=*/7);
  AddMessage(commands, 20, /*audience=*/0);
  EXPECT_THAT(NextRequest(commands), ElementsAre(kLarge, 0U, 0U));
  commands.OnCommitted(1);
  commands.Rewind();
  EXPECT_THAT(NextRequest(commands), ElementsAre(kLarge, 0U));
  commands.OnCommitted(3);
  EXPECT_THAT(NextRequest(commands), ElementsAre(10U, 0U, 0U, 20U, 20U, 20U));
}

TEST(CommandQueueTest, ALargeGroupWaitsAsAWholeForItsTurn) {
  CommandQueue commands;
  AddMessage(commands, 10, /*audience=*/0);
  commands.BeginGroup();
  AddMessage(commands, 100'000, /*audience=*/0);
  commands.EndGroup();
  pb::QueueSessionRequest request;
  commands.Fill(&request, 1, [](size_t) { return false; });
  EXPECT_EQ(request.commands_size(), 3);
  EXPECT_THAT(NextRequest(commands), ElementsAre(100'000U, 100'000U, 100'000U));
  EXPECT_EQ(commands.large_bytes(), 300'000U);
  commands.OnCommitted(6);
  EXPECT_EQ(commands.large_bytes(), 0U);
}

TEST(LargePublishWindowTest, ShardsTakeTurnsInTheOrderOfTheirRequests) {
  constexpr size_t kHuge = 8 * LargePublishWindow::kBytes;
  LargePublishWindow window;
  std::vector<uint32_t> woken;
  const auto take = [&](uint32_t shard) {
    return window.Take(shard, 0, kHuge, [&woken, shard] { woken.push_back(shard); });
  };
  EXPECT_TRUE(take(0));
  for (const uint32_t shard : {2U, 1U, 2U}) EXPECT_FALSE(take(shard));
  EXPECT_FALSE(take(0));  // Its first publish is answered, and its second one goes to the back.
  EXPECT_THAT(woken, ElementsAre(2U));
  EXPECT_TRUE(take(2));
  window.Keep(2, 0);
  window.Keep(1, 0);  // It has lost its link, and passes the turn on.
  EXPECT_THAT(woken, ElementsAre(2U, 1U, 0U));
  EXPECT_TRUE(take(0));
}

TEST(FanOutShareTest, PublishersDivideTheBudgetAndEachMaySendOneMessage) {
  std::atomic<size_t> users{0};
  FanOutShare first(users);
  FanOutShare second(users);
  first.Add(FanOutShare::kBudgetBytes / 2);
  second.Add(0);
  EXPECT_FALSE(first.used_up());
  second.Add(1);
  EXPECT_TRUE(first.used_up());
  EXPECT_FALSE(second.used_up());
  second.Remove(1);
  EXPECT_FALSE(first.used_up());
  first.Add(FanOutShare::kBudgetBytes);
  EXPECT_TRUE(first.used_up());
  EXPECT_FALSE(second.used_up());
}

}  // namespace
}  // namespace varve::server::queueing::command_queue_test
