#include <gtest/gtest.h>

#include "tests/support/server/sim_broker.h"

namespace varve::server {
namespace {

// The owner destroys the broker, and with it the state store, as soon as the stop is reported.
TEST(BrokerStopTest, WaitsForAPendingFlushOfTheStateStore) {
  SimBroker sim(1);
  SimScheduler::Freeze(sim.background());
  sim.CreateTopic("orders", 1);
  sim.scheduler.RunFor(10 * kSecond);  // The metadata's flush is now queued.

  bool stopped = false;
  sim.broker().Stop([&](const absl::Status& status) {
    EXPECT_TRUE(status.ok()) << status;
    stopped = true;
  });
  EXPECT_FALSE(sim.scheduler.RunUntil([&] { return stopped; }, 60 * kSecond));
  SimScheduler::Thaw(sim.background());
  EXPECT_TRUE(sim.scheduler.RunUntil([&] { return stopped; }, 60 * kSecond));
}

}  // namespace
}  // namespace varve::server
