// What is deleted leaves the store with its last restore point, and what is restored can be read.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/partition/partition_host.h"
#include "tests/server/object_storage/backup/tiered_cluster.h"
#include "tests/server/queues/service/queue_client.h"
#include "tests/support/server/sim_suspension.h"

namespace varve::server::deleted_data_test {

constexpr int64_t kDayMs = int64_t{24} * 3600 * 1000;
constexpr Nanos kRetention = 700 * kSecond;
constexpr char kSecret[] = "diagnosis-of-ann";

class DeletedDataTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(live_.AwaitStart(), absl::OkStatus());
    for (const char* topic : {"orders", "patients"})
      ASSERT_EQ(live_.CreateTopic(topic), absl::OkStatus());
  }
  // The large order is never merged, so it keeps its first pack.
  WallTime TradeAndBackUp(size_t bytes = 100) {
    orders_.push_back(StrCat(orders_.size(), std::string(bytes, 'x')));
    EXPECT_TRUE(live_.Write({"orders", orders_.back()}).ok());
    return live_.Backup().value().time;
  }
  void Pass(Nanos time) {
    for (Nanos passed = 0; passed < time; passed += 50 * kSecond) {
      live_.RunFor(50 * kSecond);
      TradeAndBackUp();
    }
    live_.RunFor(kSecond);
  }
  void Delete(const std::string& topic) {
    ASSERT_TRUE(live_.sim.Ask(0, kDeleteTopicCall, kDeletionOf(topic)).ok());
  }
  std::vector<std::string> Holders() {
    std::vector<std::string> keys;
    for (const auto& [key, bytes] : live_.bucket().objects())
      if (bytes.find(kSecret) != std::string::npos) keys.push_back(key);
    return keys;
  }
  void ExpectEveryPointIsSound() {
    for (const ShownPoint& point : live_.Points())
      EXPECT_EQ(live_.Verify(point.time).status(), absl::OkStatus());
    TieredCluster restored(2, 1, {.interval = 0}, RestoreOptions(), live_.bucket().objects());
    restored.sim.scheduler.SetWall(live_.Wall());
    ASSERT_EQ(restored.AwaitStart(), absl::OkStatus());
    EXPECT_TRUE(restored.Values("orders") == orders_);
  }
  void SleepForDays(int64_t days) {
    Suspend(live_.sim.scheduler, live_.sim.node(0).broker(), days * kDayMs);
    live_.sim.node(0).broker().NoteConditions();
    live_.RunFor(5 * kSecond);
  }

  TieredCluster live_{1, 1, {.interval = 0, .retention = kRetention}};
  std::vector<std::string> orders_;
};

// The merge of the topic's small extents leaves copies in packs that its last image does not name.
TEST_F(DeletedDataTest, ATopicLeavesWithItsLastPoint) {
  WallTime last;
  for (int i = 0; i < 20; ++i) {
    ASSERT_TRUE(live_.Write({"patients", kSecret}).ok());
    last = TradeAndBackUp(500'000);
  }
  Delete("patients");
  Pass(kRetention / 2);
  ExpectEveryPointIsSound();
  EXPECT_EQ(live_.Verify(last).status(), absl::OkStatus());
  Pass(kRetention / 2 + 150 * kSecond);
  EXPECT_THAT(Holders(), testing::IsEmpty());
  ExpectEveryPointIsSound();
}

TEST_F(DeletedDataTest, ADamagedPackIsNotCopied) {
  ASSERT_TRUE(live_.Write({"patients", kSecret}).ok());
  TradeAndBackUp(500'000);
  const std::string key = Holders().at(0);
  std::string& pack = live_.bucket().objects().at(key);
  pack[pack.size() / 2] ^= 1;
  Delete("patients");
  TradeAndBackUp();
  live_.bucket().objects().at(key)[pack.size() / 2] ^= 1;
  ExpectEveryPointIsSound();
}

TEST_F(DeletedDataTest, TrimmedRecordsLeaveToo) {
  ASSERT_TRUE(live_.Write({"patients", kSecret}).ok());
  TradeAndBackUp(500'000);
  ASSERT_TRUE(live_.Trim("patients", Offset(1)).ok());
  Pass(2 * kRetention + 300 * kSecond);
  EXPECT_THAT(Holders(), testing::IsEmpty());
  ExpectEveryPointIsSound();
}

TEST_F(DeletedDataTest, AQueueLeavesSoonAfterItsLastPoint) {
  SimQueueClient client(live_.sim, 0);
  for (const char* queue : {"letters", "other", "third"}) {
    client.Declare(queue);
    client.Publish("", queue, queue[0] == 'l' ? kSecret : "stays");
  }
  TradeAndBackUp(500'000);
  ASSERT_THAT(Holders(), testing::SizeIs(1));
  ASSERT_TRUE(client.Call(&QueueChannel::DeleteQueue, {"letters"}).ok());
  Pass(kRetention + 300 * kSecond);
  EXPECT_THAT(Holders(), testing::IsEmpty());
  ExpectEveryPointIsSound();
}

TEST_F(DeletedDataTest, AStepOfTheClockExpiresNoPoint) {
  const WallTime first = TradeAndBackUp();
  Delete("patients");
  live_.RunFor(10 * kSecond);
  TradeAndBackUp();
  live_.sim.scheduler.StepWall(2 * kDayMs);
  Pass(100 * kSecond);
  EXPECT_EQ(live_.Points().back().time, first);
  EXPECT_EQ(live_.Await<ShownPoint>(RestoreTopicCall({"patients"})).status(), absl::OkStatus());
}

TEST_F(DeletedDataTest, ARestoredTopicKeepsItsOldRecordsForADay) {
  ASSERT_EQ(live_.Alter("orders", {{"retention.ms", "600000"}}), absl::OkStatus());
  TradeAndBackUp();
  Delete("orders");
  SleepForDays(2);
  ASSERT_EQ(live_.Await<ShownPoint>(RestoreTopicCall({"orders"})).status(), absl::OkStatus());
  live_.sim.node(0).Crash();
  live_.sim.node(0).Start();
  ASSERT_EQ(live_.AwaitStart(), absl::OkStatus());
  live_.RunFor(1200 * kSecond);
  EXPECT_EQ(live_.Values("orders"), orders_);
  SleepForDays(3);
  EXPECT_EQ(live_.Values("orders"), orders_) << "nobody could read them meanwhile";
  ForgetAbsences(live_.sim.node(0).broker());
  SleepForDays(1);
  EXPECT_EQ(live_.Start("orders"), Offset(1));
}

TEST_F(DeletedDataTest, TheMessagesOfARestoredQueueGetTheirWholeTtl) {
  WallTime point;
  {
    SimQueueClient client(live_.sim, 0);
    client.Declare("q", {{"x-message-ttl", "600000"}});
    client.Publish("", "q", "task");
    point = TradeAndBackUp();
    ASSERT_TRUE(client.Call(&QueueChannel::DeleteQueue, {"q"}).ok());
  }
  SleepForDays(2);
  ASSERT_EQ(live_.Await<ShownPoint>(RestoreQueueCall({.queue = "q", .time = point})).status(),
            absl::OkStatus());
  live_.RunFor(590 * kSecond);
  SimQueueClient client(live_.sim, 0);
  EXPECT_EQ(client.Call(&QueueChannel::DescribeQueue, "q").value().info.statistics().ready(), 1U);
}

}  // namespace varve::server::deleted_data_test
