#include "server/api/connection_memory.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <list>
#include <vector>

#include "common/base/error.h"
#include "server/api/broker_memory.h"

namespace varve::server::connection_memory_test {
namespace {

using limits::kMiB;

struct Sender {
  Sender(Gate& gate, const std::string& tenant, size_t bytes)
      : level{.missing = bytes},
        memory(
            &gate, [tenant] { return tenant; }, [this] { woken = true; }) {}

  // Sends all but `kept` bytes, and returns false if it has to wait first.
  bool Send(size_t kept) {
    while (const size_t bytes = std::min(memory.Allowance(level), level.missing - kept)) {
      level.unfinished += bytes;
      level.missing -= bytes;
    }
    woken = false;
    if (level.missing == 0) memory.Allowance({.finished = 1});
    return level.missing == kept;
  }
  // Lets time pass, in which it sends and reads `rate` bytes a second.
  Reason Wait(int seconds, size_t rate = 0) {
    absl::Status status;
    for (int i = 0; i <= seconds; ++i) {
      progress.received = progress.sent += rate;
      now = now + kSecond;
      status.Update(memory.Check(now, progress));
    }
    return ReasonOf(status);
  }

  InputLevel level;
  bool woken = false;
  ConnectionMemory memory;
  ConnectionMemory::Progress progress{.awaits_client = true};
  MonoTime now;
};

class ConnectionMemoryTest : public testing::Test {
 protected:
  ConnectionMemoryTest() { gate_.SetMemoryPlan(PlanMemory(512 * kMiB)); }
  void Stall(int count, size_t bytes) {
    for (int i = 0; i < count; ++i) crowd_.emplace_back(gate_, "crowd", bytes).Send(1);
  }

  Gate gate_{RealClock()};
  std::list<Sender> crowd_;
};

TEST(MemoryPlanning, TheSettingWinsAndALargeCgroupKeepsTheStandardShares) {
  EXPECT_EQ(PlanMemory().requests, limits::kRequestMemoryBytes);
  EXPECT_EQ(PlanMemory().replies, limits::kReplyMemoryBytes);
  EXPECT_EQ(PlanMemory().streams, limits::kStreamMemoryBytes);
  EXPECT_EQ(PlanMemory(0, 512 * kMiB).replies, 32 * kMiB);
  EXPECT_EQ(PlanMemory().disk_threads, 8u);
  EXPECT_EQ(PlanMemory(0, 128 * kMiB).disk_threads, 1u);
  EXPECT_TRUE(PlanMemory().caches_large_appends);
  EXPECT_FALSE(PlanMemory(256 * kMiB).caches_large_appends);
  EXPECT_EQ(PlanMemory(0, 8192 * kMiB).replies, 128 * kMiB);
  EXPECT_EQ(PlanMemory(4096 * kMiB, 8192 * kMiB).replies, 256 * kMiB);
}

TEST(MemoryPlanning, TheEntryCacheFollowsALargeLimit) {
  EXPECT_EQ(PlanMemory(512 * kMiB).cache, 16 * kMiB);
  EXPECT_EQ(PlanMemory().cache, 32 * kMiB);
  EXPECT_EQ(PlanMemory(2048 * kMiB).cache, 32 * kMiB);
  EXPECT_EQ(PlanMemory(16384 * kMiB).cache, 256 * kMiB);
  EXPECT_EQ(PlanMemory(0, 16384 * kMiB).cache, 256 * kMiB);
  EXPECT_EQ(PlanMemory(262144 * kMiB).cache, 1024 * kMiB);
}

TEST_F(ConnectionMemoryTest, AnotherTenantPassesAStalledCrowdAtOnce) {
  Stall(500, kMiB);
  EXPECT_LE(gate_.memory().input.used(), 32 * kMiB);
  EXPECT_TRUE(Sender(gate_, "other", kMiB).Send(0));
  EXPECT_TRUE(Sender(gate_, "crowd", 20'000).Send(0));
  crowd_.clear();
  EXPECT_EQ(gate_.memory().input.used(), 0U);
}

TEST_F(ConnectionMemoryTest, TheLargestRequestOfAnotherTenantHasTheNextTurn) {
  Stall(100, 7 * kMiB);
  Sender large(gate_, "other", 33 * kMiB);
  ASSERT_FALSE(large.Send(0));
  EXPECT_EQ(large.Wait(60), Reason::OK);
  std::vector<Sender*> stalled;
  for (Sender& sender : crowd_)
    if (sender.Wait(2) != Reason::OK) stalled.push_back(&sender);
  for (Sender* sender : stalled) sender->memory.Close();
  EXPECT_TRUE(large.woken);
  EXPECT_TRUE(large.Send(0));
}

TEST_F(ConnectionMemoryTest, EveryWaitingRequestIsWokenAndFinishes) {
  Stall(100, 7 * kMiB);
  while (crowd_.remove_if([](Sender& sender) {
    return (sender.woken || sender.level.missing == 1) && sender.Send(0);
  }) > 0)
    EXPECT_LE(gate_.memory().input.used(), 39 * kMiB);
  EXPECT_TRUE(crowd_.empty());
}

TEST_F(ConnectionMemoryTest, AStallIsToleratedUntilSomebodyWaits) {
  Stall(1, 7 * kMiB);
  EXPECT_EQ(crowd_.front().Wait(30), Reason::OK);
  Stall(10, 7 * kMiB);
  EXPECT_EQ(crowd_.front().Wait(5, kMiB), Reason::OK);
  EXPECT_EQ(crowd_.front().Wait(2, 1000), Reason::DEADLINE_EXCEEDED);
}

TEST_F(ConnectionMemoryTest, UnreadRepliesAreToleratedUntilTheirShareIsUsedUp) {
  Sender reader(gate_, "other", 0);
  reader.progress.unsent = kMiB;
  EXPECT_EQ(reader.Wait(30), Reason::OK);
  const MemoryPermit all = gate_.Charge(nullptr, MemoryUse::kReplies, 33 * kMiB);
  EXPECT_EQ(reader.Wait(30, kMiB), Reason::OK);
  EXPECT_EQ(reader.Wait(5), Reason::DEADLINE_EXCEEDED);
}

TEST_F(ConnectionMemoryTest, OneLargestAndAnySmallReservationPassAFullShare) {
  for (const MemoryUse use : {MemoryUse::kRequests, MemoryUse::kReplies}) {
    std::vector<absl::StatusOr<MemoryPermit>> held;
    const auto reserve = [&](size_t bytes) {
      return held.emplace_back(gate_.Reserve(std::make_shared<ClientShare>(), use, bytes)).ok();
    };
    while (reserve(kMiB)) ASSERT_LE(gate_.memory_used(use), 48 * kMiB);
    EXPECT_TRUE(reserve(33 * kMiB));
    EXPECT_FALSE(reserve(33 * kMiB));
    EXPECT_TRUE(reserve(100'000));
  }
}

}  // namespace
}  // namespace varve::server::connection_memory_test
