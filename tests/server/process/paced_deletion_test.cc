#include "server/process/paced_deletion.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "common/base/strings.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {
namespace {

class PacedDeletionTest : public testing::Test {
 protected:
  static constexpr uint64_t kStep = 4096;

  void SetUp() override { std::filesystem::create_directories(directory); }
  void TearDown() override { std::filesystem::remove_all(directory); }

  std::string Make(const std::string& name, uint64_t bytes) {
    const std::filesystem::path path = directory / name;
    std::ofstream(path) << std::string(bytes, 'x');
    return path;
  }
  // The size of the deleted files in the directory that this process holds open.
  [[nodiscard]] uint64_t HeldBytes() const {
    uint64_t bytes = 0;
    for (const auto& descriptor : std::filesystem::directory_iterator("/proc/self/fd")) {
      std::error_code closed;
      if (std::filesystem::read_symlink(descriptor, closed).parent_path() == directory)
        bytes += std::filesystem::file_size(descriptor);
    }
    return bytes;
  }

  const std::filesystem::path directory =
      std::filesystem::canonical(testing::TempDir()) / StrCat("paced-deletion-", ::getpid());
  const DeletionPace pace{.step_bytes = kStep, .max_waiting_files = 2};
  SimScheduler scheduler{1};
  std::unique_ptr<FileSystem> files =
      PacingDeletions(RealFileSystem(), scheduler.NewExecutor("deletion"), scheduler.clock(), pace);
};

TEST_F(PacedDeletionTest, TheNameGoesAtOnceAndTheBlocksInSteps) {
  const std::string path = Make("a", 3 * kStep + 1);
  ASSERT_TRUE(files->RemoveFile(path).ok());
  EXPECT_FALSE(std::filesystem::exists(path));
  scheduler.RunFor(pace.delay - pace.pause / 2);
  for (const uint64_t left : {3 * kStep + 1, 2 * kStep + 1, kStep + 1, uint64_t{1}, uint64_t{0}}) {
    EXPECT_EQ(HeldBytes(), left);
    scheduler.RunFor(pace.pause);
  }
}

TEST_F(PacedDeletionTest, ASmallFileIsFreedAtOnceAndAMissingOneIsReported) {
  const std::string path = Make("a", kStep);
  ASSERT_TRUE(files->RemoveFile(path).ok());
  EXPECT_EQ(HeldBytes(), 0U);
  EXPECT_TRUE(absl::IsNotFound(files->RemoveFile(path)));
}

TEST_F(PacedDeletionTest, FilesBeyondTheLimitAreFreedAtOnce) {
  for (int round = 0; round < 2; ++round) {
    for (const char* name : {"a", "b", "c"})
      ASSERT_TRUE(files->RemoveFile(Make(name, 2 * kStep)).ok());
    EXPECT_EQ(HeldBytes(), 4 * kStep);
    ASSERT_TRUE(scheduler.RunUntilIdle());
    EXPECT_EQ(HeldBytes(), 0U);
  }
}

TEST_F(PacedDeletionTest, AFileThatIsLargeBesideTheFreeSpaceIsFreedAtOnce) {
  const std::string path = Make("sparse", 1);
  std::filesystem::resize_file(path, std::filesystem::space(directory).available / 2);
  ASSERT_TRUE(files->RemoveFile(path).ok());
  EXPECT_EQ(HeldBytes(), 0U);
}

TEST_F(PacedDeletionTest, AHardLinkKeepsTheContent) {
  const std::string path = Make("a", 3 * kStep);
  std::filesystem::create_hard_link(path, directory / "backup");
  ASSERT_TRUE(files->RemoveFile(path).ok());
  ASSERT_TRUE(scheduler.RunUntilIdle());
  EXPECT_EQ(std::filesystem::file_size(directory / "backup"), 3 * kStep);
  EXPECT_EQ(HeldBytes(), 0U);
}

TEST_F(PacedDeletionTest, ASymbolicLinkGoesAndItsTargetStays) {
  const std::string target = Make("target", 3 * kStep);
  std::filesystem::create_symlink(target, directory / "link");
  ASSERT_TRUE(files->RemoveFile(directory / "link").ok());
  ASSERT_TRUE(scheduler.RunUntilIdle());
  EXPECT_EQ(std::filesystem::file_size(target), 3 * kStep);
}

TEST_F(PacedDeletionTest, AReaderKeepsTheContent) {
  const std::string path = Make("a", 3 * kStep);
  const auto reader = files->Open(path, OpenMode::kRead);
  ASSERT_TRUE(reader.ok());
  ASSERT_TRUE(files->RemoveFile(path).ok());
  ASSERT_TRUE(scheduler.RunUntilIdle());
  EXPECT_EQ((*reader)->Size().value_or(0), 3 * kStep);
}

TEST_F(PacedDeletionTest, WaitingFilesAreFreedOnDestruction) {
  ASSERT_TRUE(files->RemoveFile(Make("a", 3 * kStep)).ok());
  EXPECT_EQ(HeldBytes(), 3 * kStep);
  files.reset();
  EXPECT_EQ(HeldBytes(), 0U);
}

}  // namespace
}  // namespace varve::server
