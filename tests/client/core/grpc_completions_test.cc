#include "client/core/grpc_completions.h"

#include <grpcpp/alarm.h>
#include <gtest/gtest.h>

#include <future>

namespace varve::client {
namespace {

// An operation that completes unsuccessfully, within the call that starts it.
void CompleteAtOnce(GrpcCompletions& completions, grpc::Alarm& alarm, Completion* tag) {
  alarm.Set(completions.queue(), gpr_inf_future(GPR_CLOCK_MONOTONIC), tag);
  alarm.Cancel();
}

// gRPC's versions differ in the thread on which they end an alarm.
TEST(GrpcCompletionsTest, AResultIsEitherReturnedOrPassedToItsTag) {
  int results = 0;
  Completion tag = [&results](bool ok) { results += ok ? 100 : 1; };
  std::optional<bool> taken;
  {
    grpc::Alarm alarm;
    GrpcCompletions completions;
    taken = completions.StartAndTake(&tag, [&] { CompleteAtOnce(completions, alarm, &tag); });
  }
  if (taken.has_value()) tag(*taken);
  EXPECT_EQ(results, 1);
}

TEST(GrpcCompletionsTest, TheResultOfAnotherOperationReachesTheQueuesThread) {
  std::promise<bool> result;
  Completion other = [&result](bool ok) {
    EXPECT_TRUE(GrpcCompletions::OnOwnThread());
    result.set_value(ok);
  };
  const Completion own = [](bool /*ok*/) { ADD_FAILURE(); };
  grpc::Alarm alarm;
  GrpcCompletions completions;
  EXPECT_EQ(completions.StartAndTake(&own, [&] { CompleteAtOnce(completions, alarm, &other); }),
            std::nullopt);
  EXPECT_FALSE(result.get_future().get());
}

}  // namespace
}  // namespace varve::client
