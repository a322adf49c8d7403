// The collector of archived segments, when the store has seen another history of the cluster.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/cluster/catalogue.h"
#include "server/controller/survivor_wait.h"
#include "storage/tools/accept_loss.h"
#include "tests/server/object_storage/archive/tiered_topic_test.h"

namespace varve::server {
namespace {

using testing::HasSubstr;
using testing::IsSupersetOf;

class TieredHistoryTest : public TieredTopicTest {
 protected:
  // The broker goes on in a new term.
  DiskImage ImageWithRestart() {
    live_->sim.node(0).Crash();
    DiskImage image = live_->sim.node(0).TakeImage();
    live_->sim.node(0).Start();
    EXPECT_EQ(live_->AwaitStart(), absl::OkStatus());
    return image;
  }

  static void StartFrom(const DiskImage& image, TieredCluster& cluster) {
    SimNode& node = cluster.sim.node(0);
    node.Crash();
    node.RestoreImage(image);
    node.Start();
    ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
  }

  // The clusters take turns with the same objects.
  void RunBoth(TieredCluster& clone, Nanos time) {
    constexpr Nanos kTurn = 100 * kMillisecond;
    for (; time > 0; time -= kTurn) {
      live_->RunFor(kTurn);
      std::swap(live_->bucket().objects(), clone.bucket().objects());
      clone.RunFor(kTurn);
      std::swap(live_->bucket().objects(), clone.bucket().objects());
    }
  }

  static std::string Finding(TieredCluster& cluster) {
    return ConditionOf(cluster, cluster.sim.Controller().value(), ConditionCode::kArchiveFailing);
  }

  // Checks that all these objects outlive the collector, until the operator follows the finding.
  void ExpectHeldUntilReleased(const std::vector<std::string>& keys) {
    live_->RunFor(30 * kSecond);
    EXPECT_THAT(live_->Keys(), IsSupersetOf(keys));
    const std::string finding = Finding(*live_);
    const size_t removed = std::erase_if(live_->bucket().objects(), [&](const auto& object) {
      return finding.find(object.first) != std::string::npos && object.first.ends_with("/hold");
    });
    ASSERT_EQ(removed, 1) << finding;
    live_->RunFor(30 * kSecond);
    EXPECT_EQ(Finding(*live_), "");
  }
  // The same, and then the objects that no log names are deleted.
  void ExpectHeld(const std::vector<std::string>& keys) {
    ExpectHeldUntilReleased(keys);
    EXPECT_EQ(live_->Keys(".index").size(), CountArchivedSegments(live_->Archived("t")));
  }
};

TEST_F(TieredHistoryTest, TheOnlySurvivorKeepsWhatTheLostBrokersArchived) {
  Start(3);
  WriteAndSettle(20);
  const size_t survivor = (live_->Leader("t") + 1) % 3;
  live_->sim.node(survivor).Crash();
  live_->RunFor(5 * kSecond);
  WriteAndSettle(40);
  const std::vector<std::string> archived = live_->Keys(".index");
  for (size_t i = 0; i < 3; ++i)
    if (i != survivor) live_->sim.node(i).Crash();
  SimNode& node = live_->sim.node(survivor);
  const auto report = storage::ExamineLoss(node.disk(), "data", storage::LossScope::kOnlySurvivor);
  ASSERT_EQ(storage::AcceptLoss(node.disk(), "data", report.value(), 1 << 20), absl::OkStatus());
  node.Start();
  ASSERT_TRUE(live_->sim.AwaitReady());
  live_->RunFor(kSurvivorPatience + 10 * kSecond);
  EXPECT_THAT(Finding(*live_), HasSubstr("varved recover"));
  ExpectHeldUntilReleased(archived);
  EXPECT_THAT(live_->Keys(), IsSupersetOf(archived)) << "as for every recovered partition";
}

TEST_F(TieredHistoryTest, ABrokerFromAnImageKeepsWhatTheOriginalArchivedLater) {
  Start(1);
  WriteAndSettle(20);
  const DiskImage image = live_->sim.node(0).TakeImage();
  WriteAndSettle(40);
  const std::vector<std::string> archived = live_->Keys(".index");
  StartFrom(image, *live_);
  WriteAndSettle(60);
  ExpectHeld(archived);
}

TEST_F(TieredHistoryTest, ABrokerFromAnImageNoticesAnOriginalThatHadTheSameTerms) {
  Start(1);
  WriteAndSettle(20);
  const DiskImage image = ImageWithRestart();
  WriteAndSettle(40);
  const std::vector<std::string> archived = live_->Keys(".index");
  StartFrom(image, *live_);
  WriteAndSettle(60);
  ExpectHeld(archived);
}

TEST_F(TieredHistoryTest, OneHoldCoversAllUploadsOfTheOriginalInTheSameTerm) {
  Start(1);
  WriteAndSettle(20);
  const DiskImage image = ImageWithRestart();
  WriteAndSettle(100);
  const std::vector<std::string> archived = live_->Keys(".index");
  StartFrom(image, *live_);
  WriteAndSettle(12);
  ExpectHeld(archived);
}

TEST_F(TieredHistoryTest, ABrokerFromAnImageKeepsATopicThatItNeverKnew) {
  Start(1);
  const DiskImage image = live_->sim.node(0).TakeImage();
  DeleteTopic();
  ASSERT_EQ(live_->CreateTopic("t", Tiered()), absl::OkStatus());
  WriteAndSettle(40);
  const std::vector<std::string> archived = live_->Keys(".index");
  StartFrom(image, *live_);
  ExpectHeld(archived);
}

// These keys are a stored format.
TEST_F(TieredHistoryTest, AClaimAndAHoldOfLevel8AreUnderstood) {
  for (const char* sample : {"owner/900-17-0-123456789", "owner/hold"}) {
    Start(1);
    WriteAndSettle(20);
    const std::vector<std::string> archived = live_->Keys(".index");
    const std::string generation = live_->sim.node(0).broker().catalogue().generation().ToString();
    live_->bucket().objects()[StrCat("archive/", generation, "/", sample)] = "sample";
    live_->RunFor(kSecond);
    ASSERT_TRUE(live_->Trim("t", Offset(12)).ok());
    ExpectHeld(archived);
  }
}

TEST_F(TieredHistoryTest, ACloneDeletesNothingThatTheRunningOriginalNames) {
  Start(1);
  WriteAndSettle(40);
  TieredCluster clone(8, 1, {.interval = 0, .collection_interval = kSecond});
  clone.sim.scheduler.SetWall(live_->Wall());
  ASSERT_EQ(clone.AwaitStart(), absl::OkStatus());
  StartFrom(live_->sim.node(0).TakeImage(), clone);
  ASSERT_TRUE(clone.Trim("t", Offset(30)).ok());
  RunBoth(clone, 2 * kSecond);
  // Each pass of the original withdraws the clone's notes, so the clone also runs alone.
  std::swap(live_->bucket().objects(), clone.bucket().objects());
  clone.RunFor(20 * kSecond);
  EXPECT_THAT(Finding(clone), HasSubstr("/hold"));
  std::swap(live_->bucket().objects(), clone.bucket().objects());
  EXPECT_TRUE(live_->Values("t") == values_);
  EXPECT_THAT(Finding(*live_), HasSubstr("/hold"));
}

TEST_F(TieredHistoryTest, ElectionsAndLateWritesAreNoOtherHistory) {
  Start(3);
  live_->bucket().faults() = {.fail_one_in = 20, .late_put_one_in = 3};
  for (int i = 0; i < 6; ++i) {
    Write(10);
    const size_t node = i % 2 == 0 ? live_->sim.Controller().value() : live_->Leader("t");
    live_->sim.Isolate(node);
    live_->RunFor(5 * kSecond);
    live_->sim.network.Heal();
    live_->RunFor(5 * kSecond);
    ASSERT_TRUE(live_->Trim("t", Offset(5 * i)).ok());
  }
  live_->bucket().faults() = {};
  live_->RunFor(40 * kSecond);
  EXPECT_EQ(Finding(*live_), "");
  EXPECT_EQ(live_->Keys(".index").size(), CountArchivedSegments(live_->Archived("t")));
}

}  // namespace
}  // namespace varve::server
