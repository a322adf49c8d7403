#include "client/queue/queue_request.h"

#include <gtest/gtest.h>

namespace varve::client {
namespace {

TEST(QueueAttemptTimeout, CoversASlowUploadAndLeavesTimeForAnotherBroker) {
  EXPECT_EQ(QueueAttemptTimeout(30 * kSecond, 0), 5 * kSecond);
  EXPECT_GT(QueueAttemptTimeout(30 * kSecond, 1'000'000), 5 * kSecond + 8 * kSecond);
  EXPECT_EQ(QueueAttemptTimeout(30 * kSecond, 33'000'000), 25 * kSecond);
  EXPECT_EQ(QueueAttemptTimeout(2 * kSecond, 1'000'000), 2 * kSecond);
}

}  // namespace
}  // namespace varve::client
