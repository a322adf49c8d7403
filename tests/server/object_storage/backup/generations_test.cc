// How a time chooses among the generations of a store, and how one of them is deleted.
#include "server/object_storage/backup/generations.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/error_outcome.h"
#include "server/cluster/catalogue.h"
#include "server/controller/entity_key.h"
#include "server/object_storage/archive/archive_objects.h"
#include "tests/server/object_storage/backup/backed_up_cluster.h"

namespace varve::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

// It has a point at every multiple of 10 from `first` to `last`, plus its number.
Generation MadeUpGeneration(uint8_t number, int64_t first, int64_t last,
                            const Generation* source = nullptr, int64_t restored = 0) {
  Generation made;
  made.id.bytes[0] = number;
  for (int64_t time = first; time <= last; time += 10)
    made.points.push_back({made.id, {1, static_cast<uint64_t>(time)}, WallTime(time + number)});
  if (source == nullptr) return made;
  Manifest point;
  point.set_generation(StoredId(source->id));
  *point.mutable_origin() = source->origin;
  made.origin = OriginAfterRestore(point, WallTime(restored != 0 ? restored : first));
  return made;
}

// 0 if the operator must choose.
int ChosenNumber(const std::vector<Generation>& all, int64_t time, const Generation& own = {}) {
  const Generation* chosen = ChooseGeneration(all, WallTime(time), own);
  return chosen != nullptr ? chosen->id.bytes[0] : 0;
}

TEST(ChooseGenerationTest, ATimeChoosesAmongClustersThatFollowedEachOther) {
  const Generation first = MadeUpGeneration(1, 100, 200);
  const Generation second = MadeUpGeneration(2, 300, 400, &first);
  const Generation third = MadeUpGeneration(3, 500, 600, &second);
  const std::vector all = {third, second, first};
  EXPECT_EQ(ChosenNumber(all, 50), 0);
  EXPECT_EQ(ChosenNumber(all, 155), 1);
  EXPECT_EQ(ChosenNumber(all, 255), 1);
  EXPECT_EQ(ChosenNumber(all, 355), 2);
  EXPECT_EQ(ChosenNumber(all, 999), 3);
  EXPECT_EQ(ChosenNumber({third, first}, 999), 3);
  EXPECT_EQ(ChosenNumber(all, 0), 0);
  EXPECT_EQ(ChosenNumber({first}, 0), 1);
}

TEST(ChooseGenerationTest, ARehearsalMakesItsOwnTimeAmbiguous) {
  const Generation live = MadeUpGeneration(1, 100, 500);
  const std::vector all = {live, MadeUpGeneration(2, 200, 300, &live)};
  EXPECT_EQ(ChosenNumber(all, 155), 1);
  EXPECT_EQ(ChosenNumber(all, 255), 0);
  EXPECT_EQ(ChosenNumber(all, 251), 1);
  EXPECT_EQ(ChosenNumber(all, 252), 2);
  EXPECT_EQ(ChosenNumber(all, 315), 0);
  EXPECT_EQ(ChosenNumber(all, 325), 1);
  EXPECT_EQ(ChosenNumber(all, 999), 1);
}

TEST(ChooseGenerationTest, ARehearsalThatOutlivesTheOriginalIsNotTakenForIt) {
  const Generation live = MadeUpGeneration(1, 100, 300);
  EXPECT_EQ(ChosenNumber({MadeUpGeneration(2, 200, 500, &live), live}, 455), 0);
}

TEST(ChooseGenerationTest, AnAncestorDoesNotStandInForExpiredPoints) {
  const Generation first = MadeUpGeneration(1, 100, 200);
  const Generation second = MadeUpGeneration(2, 800, 900, &first, /*restored=*/300);
  EXPECT_EQ(ChosenNumber({second, first}, 555), 0);
  EXPECT_EQ(ChosenNumber({second, first}, 555, second), 0);
}

TEST(ChooseGenerationTest, OnlyAnExactTimeChoosesAmongUnrelatedClusters) {
  const std::vector all = {MadeUpGeneration(2, 300, 400), MadeUpGeneration(1, 100, 200)};
  EXPECT_EQ(ChosenNumber(all, 155), 0);
  EXPECT_EQ(ChosenNumber(all, 355), 0);
  EXPECT_EQ(ChosenNumber(all, 151), 1);
}

TEST(ChooseGenerationTest, ARunningClusterMeansItselfAndItsRelatives) {
  const Generation first = MadeUpGeneration(1, 100, 200);
  const Generation own = MadeUpGeneration(2, 300, 400, &first);
  const Generation stranger = MadeUpGeneration(3, 50, 500);
  const std::vector all = {stranger, own, first, MadeUpGeneration(4, 340, 380, &own)};
  EXPECT_EQ(ChosenNumber(all, 0, own), 2);
  EXPECT_EQ(ChosenNumber(all, 355, own), 2);
  EXPECT_EQ(ChosenNumber(all, 155, own), 1);
  EXPECT_EQ(ChosenNumber(all, 75, own), 0);
  EXPECT_EQ(ChosenNumber(all, 354, own), 0);
  EXPECT_EQ(ChosenNumber({stranger}, 0, own), 0);
  EXPECT_EQ(ChosenNumber({stranger}, 355, own), 0);
}

TEST(ChooseGenerationTest, ALongLineOfRestoresKeepsItsFirstAncestor) {
  const Generation first = MadeUpGeneration(1, 100, 100);
  Generation last = first;
  for (uint8_t number = 2; number < 50; ++number) last = MadeUpGeneration(number, 900, 900, &last);
  EXPECT_EQ(last.origin.ancestors_size(), 32);
  EXPECT_TRUE(last.DescendsFrom(first.id));
}

// The first cluster has two points, and the second was restored from the later one.
class GenerationsTest : public testing::Test {
 protected:
  void SetUp() override {
    BackedUpCluster first(5, 1, {.interval = 0});
    ASSERT_EQ(first.AwaitStart(), absl::OkStatus());
    ASSERT_EQ(first.CreateTopic("orders"), absl::OkStatus());
    ASSERT_TRUE(first.Await<Offset>(BackedUpCluster::Produce({"orders", "good"})).ok());
    ASSERT_TRUE(first.Await<bool>(BackedUpCluster::Commit("shop", "orders", Offset(1))).ok());
    good_ = first.Backup().value().time;
    first.sim.scheduler.RunFor(kSecond);
    ASSERT_TRUE(first.Await<Offset>(BackedUpCluster::Produce({"orders", "bad"})).ok());
    ASSERT_TRUE(first.Backup().ok());
    first_ = first.sim.node(0).broker().catalogue().generation();
    first.bucket().objects()[ArchivePrefix(first_) + "segment"] = "bytes";
    second_.emplace(6, 3, BackupSettings{.interval = 0}, RestoreOptions(),
                    first.bucket().objects());
    second_->sim.scheduler.SetWall(first.Wall() + 1000);
    ASSERT_EQ(second_->AwaitStart(), absl::OkStatus());
  }
  absl::StatusOr<ShownPoint> RestoreTopic(const RestoreTopicArguments& request) {
    return second_->Await<ShownPoint>(RestoreTopicCall(request));
  }
  std::vector<ShownTimes> Others() {
    return second_
        ->Await<ShownListing>(ListRestorePointsCall(/*limit=*/0, /*other_generations=*/true))
        .value()
        .other_generations;
  }
  std::string Drop(const std::string& id, bool force = false) {
    return std::string(
        MessageOf(second_->Backup({.drop_generation = id, .force = force}).status()));
  }
  size_t ObjectsOfFirst() {
    return static_cast<size_t>(std::ranges::count_if(second_->bucket().objects(), [&](auto& one) {
      return one.first.find(first_.ToString() + "/") != std::string::npos;
    }));
  }

  WallTime good_;
  DirectoryId first_;
  std::optional<BackedUpCluster> second_;
};

TEST_F(GenerationsTest, TheAncestorIsListedAndVerifiedBeforeTheFirstOwnPoint) {
  const std::vector<ShownTimes> others = Others();
  ASSERT_EQ(others.size(), 1u);
  EXPECT_EQ(others[0].id, first_.ToString());
  EXPECT_TRUE(others[0].ancestor);
  EXPECT_THAT(others[0].times, ElementsAre(testing::Gt(good_), good_));
  EXPECT_THAT(second_->Points(), IsEmpty());
  EXPECT_EQ(second_->Verify(good_ + 1).value().time, good_);
}

TEST_F(GenerationsTest, DamageInTheAncestorIsNotThisClusters) {
  ASSERT_TRUE(second_->Backup().ok());
  std::erase_if(second_->bucket().objects(),
                [&](const auto& one) { return one.first.starts_with(PacksPrefix(first_)); });
  EXPECT_EQ(ReasonOf(second_->Verify(good_).status()), Reason::DATA_LOSS);
  EXPECT_THAT(second_->Listing().damaged, IsEmpty());
  EXPECT_EQ(second_->Listing().failure, "");
}

TEST_F(GenerationsTest, ATopicOfTheAncestorComesWithItsOffsets) {
  ASSERT_TRUE(second_->Backup().ok());
  ASSERT_TRUE(
      second_->sim.Ask(second_->sim.Controller().value(), kDeleteTopicCall, kDeletionOf("orders"))
          .ok());
  const absl::StatusOr<ShownPoint> restored = RestoreTopic({.topic = "orders", .time = good_ + 1});
  ASSERT_EQ(restored.status(), absl::OkStatus());
  EXPECT_THAT(restored->warnings, testing::Contains(HasSubstr(first_.ToString())));
  EXPECT_THAT(second_->Values("orders"), ElementsAre("good"));
  EXPECT_EQ(second_->CommittedOffset("shop", "orders").value(), Offset(1));
}

TEST_F(GenerationsTest, ASecondRestoreFindsEitherClusterByTheTime) {
  ASSERT_TRUE(second_->Await<Offset>(BackedUpCluster::Produce({"orders", "new"})).ok());
  ASSERT_TRUE(second_->Backup().ok());
  const auto restore = [this](WallTime time) {
    BackedUpCluster third(7, 1, {.interval = 0}, RestoreOf(time), second_->bucket().objects());
    third.sim.scheduler.SetWall(second_->Wall() + 1000);
    const absl::Status started = third.AwaitStart();
    return started.ok() ? third.Values("orders").back() : std::string(MessageOf(started));
  };
  EXPECT_EQ(restore(good_ + 1), "good");
  EXPECT_EQ(restore(second_->Wall() + 1), "new");
  EXPECT_THAT(restore({}), HasSubstr("set restore.generation"));
}

TEST_F(GenerationsTest, AGenerationThatMayBeNeededIsNotDeleted) {
  const size_t objects = ObjectsOfFirst();
  const std::string first = first_.ToString();
  EXPECT_THAT(Drop(first), HasSubstr("no complete point"));
  ASSERT_TRUE(second_->Backup().ok());
  EXPECT_THAT(Drop(first), HasSubstr("still runs"));
  EXPECT_THAT(Drop(second_->Listing().generation, /*force=*/true), HasSubstr("cluster's own"));
  EXPECT_THAT(Drop("../" + first, /*force=*/true), HasSubstr("is not a generation"));
  EXPECT_FALSE(second_->Backup({.adopt_store = true, .drop_generation = first}).ok());
  EXPECT_EQ(ObjectsOfFirst(), objects);
  EXPECT_EQ(Drop(first, /*force=*/true), "");
  EXPECT_EQ(ObjectsOfFirst(), 0u);
}

TEST_F(GenerationsTest, AGenerationWithoutNewPointsMayStillHoldTheOnlyCopyOfRemoteSegments) {
  const auto upload = [this](WallTime time) {
    ArchiveId id;
    id.created = time;
    second_->bucket().objects()[PartKey({first_, GroupId(100)}, id, 0)] = "records";
  };
  ASSERT_TRUE(second_->Backup().ok());
  upload(good_);
  second_->sim.scheduler.RunFor(BackupOptions::kLeastLate + 10 * kSecond);
  EXPECT_THAT(Drop(first_.ToString()), HasSubstr("no regular points"));
  upload(second_->Wall());
  EXPECT_THAT(Drop(first_.ToString()), HasSubstr("it last wrote at"));
  second_->sim.scheduler.RunFor(BackupOptions::kLeastLate + kSecond);
  EXPECT_THAT(Drop(first_.ToString()), HasSubstr("long after this cluster was restored"));
}

TEST_F(GenerationsTest, AGenerationWhoseRegularPointsHaveEndedGoesWithItsRemoteSegments) {
  ASSERT_TRUE(second_->Backup().ok());
  DirectoryId other;
  other.bytes[0] = 1;
  ArchiveId id;
  id.created = good_ - 3'600'000;
  const std::string part = PartKey({other, GroupId(100)}, id, 0);
  StoredObjects& objects = second_->bucket().objects();
  objects[part] = "records";
  for (uint32_t i = 1; i <= 3; ++i)
    objects[PointKey({other, {1, i}, id.created + int64_t{60'000} * i})] = "manifest";
  EXPECT_EQ(Drop(other.ToString()), "");
  EXPECT_FALSE(objects.contains(part));
}

TEST_F(GenerationsTest, ADeletionThatHasStoppedContinuesWhenItIsRepeated) {
  ASSERT_TRUE(second_->Backup().ok());
  second_->sim.scheduler.RunFor(BackupOptions::kLeastLate);
  const size_t objects = ObjectsOfFirst();
  std::optional<absl::Status> outcome;
  second_->Send<ShownPoint>(
      CreateRestorePointCall({.drop_generation = first_.ToString()}),
      [&](const absl::StatusOr<ShownPoint>& point) { outcome = point.status(); });
  ASSERT_TRUE(second_->sim.scheduler.RunUntil([&] { return ObjectsOfFirst() == objects - 2; },
                                              10 * kSecond));
  second_->bucket().faults().down = true;
  ASSERT_TRUE(second_->sim.scheduler.RunUntil([&] { return outcome.has_value(); }, 60 * kSecond));
  EXPECT_EQ(ReasonOf(*outcome), Reason::STORE_UNAVAILABLE);
  EXPECT_EQ(OutcomeOf(*outcome), Outcome::UNKNOWN);
  second_->bucket().faults().down = false;
  ASSERT_EQ(Others().size(), 1u);
  EXPECT_THAT(Others()[0].times, IsEmpty());
  EXPECT_EQ(Drop(first_.ToString()), "");
  EXPECT_EQ(ObjectsOfFirst(), 0u);
  EXPECT_THAT(Others(), IsEmpty());
  EXPECT_TRUE(second_->Verify().value().complete);
}

}  // namespace
}  // namespace varve::server
