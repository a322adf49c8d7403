#include "storage/log/placeholder_files.h"

#include <gtest/gtest.h>

#include "storage/quarantine.h"
#include "tests/support/storage/directory_host.h"

namespace varve::storage {
namespace {

TEST(PlaceholderFilesTest, ACopyOfADamagedSegmentIsDeletedAfterADay) {
  DirectoryHost host{3};
  ASSERT_TRUE(host.Open().ok());
  host.Crash(/*power=*/false);
  ASSERT_TRUE(host.disk.CreateDirectory("data/damaged").ok());
  ASSERT_TRUE(ReplaceFile(host.disk, "data/damaged/copy.log", "bytes").ok());
  ASSERT_TRUE(host.Open().ok());
  host.scheduler.RunFor(kQuarantineKept - 60 * kSecond);
  EXPECT_TRUE(host.disk.Stat("data/damaged/copy.log").ok());
  host.scheduler.RunFor(120 * kSecond);
  EXPECT_TRUE(absl::IsNotFound(host.disk.Stat("data/damaged").status()));
}

}  // namespace
}  // namespace varve::storage
