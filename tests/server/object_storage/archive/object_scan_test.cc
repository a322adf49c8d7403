#include "server/object_storage/archive/object_scan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/strings.h"
#include "tests/support/object_store/sim_object_store.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {
namespace {

TEST(ObjectScanTest, FindsEveryWantedObjectAndSkipsTheOtherPages) {
  SimScheduler scheduler(1);
  const std::unique_ptr<Executor> home = scheduler.NewExecutor("home");
  SimBucket bucket(scheduler.clock(), 1);
  for (int i = 10'000; i < 30'000; ++i) bucket.objects()[StrCat("root/", i)] = "x";
  bucket.objects().erase("root/11000");
  const std::unique_ptr<ObjectStore> store = bucket.Connect(*home);
  ObjectScan scan(*store, *home, "root/");
  std::vector<std::string> found;
  const auto run = [&](std::vector<std::string> prefixes) {
    found.clear();
    std::optional<absl::Status> outcome;
    scan.Run(
        std::move(prefixes), [&](const ObjectInfo& object) { found.push_back(object.key); },
        [&](const absl::Status& status) { outcome = status; });
    scheduler.RunFor(kSecond);
    EXPECT_EQ(outcome, absl::OkStatus());
  };
  run({"root/10000", "root/10999", "root/11000", "root/11001", "root/29999", "root/4"});
  EXPECT_THAT(found, testing::ElementsAre("root/10000", "root/10999", "root/11001", "root/29999"));
  EXPECT_EQ(scan.requests(), 3);
  run({"root/12", "root/2"});
  EXPECT_EQ(found.size(), 11'000);
  run({"root/"});
  EXPECT_EQ(found.size(), 19'999);
}

}  // namespace
}  // namespace varve::server
