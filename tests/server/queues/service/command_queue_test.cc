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
  commands.Fill(&request);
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
