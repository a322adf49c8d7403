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
  AsyncScope scope;
  int requests = 0;
  std::vector<std::string> found;
  const auto run = [&](std::vector<std::string> prefixes, std::string before = "") {
    found.clear();
    requests = 0;
    const auto visit = [&](const ObjectInfo& object) { found.push_back(object.key); };
    scope.Start(
        ScanObjects({*store, *home}, {"root/", std::move(prefixes), visit, std::move(before)}),
        [&](const absl::StatusOr<int>& made) { requests = made.value(); });
    scheduler.RunFor(kSecond);
    EXPECT_GT(requests, 0);
  };
  run({"root/10000", "root/10999", "root/11000", "root/11001", "root/29999", "root/4"});
  EXPECT_THAT(found, testing::ElementsAre("root/10000", "root/10999", "root/11001", "root/29999"));
  EXPECT_EQ(requests, 3);
  run({"root/12", "root/2"});
  EXPECT_EQ(found.size(), 11'000);
  run({"root/"});
  EXPECT_EQ(found.size(), 19'999);
  run({"root/"}, "root/10003");
  EXPECT_EQ(found.size(), 3);
  EXPECT_EQ(requests, 1);
}

}  // namespace
}  // namespace varve::server
