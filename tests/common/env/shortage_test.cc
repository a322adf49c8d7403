#include "common/env/shortage.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include "common/base/error.h"
#include "common/env/file_error.h"
#include "tests/support/sim/faulty_file_system.h"

namespace varve {
namespace {

class ShortageTest : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(RealFileSystem().CreateDirectory(directory_).ok()); }
  void TearDown() override {
    RealFileSystem().RemoveFile(path_).IgnoreError();
    EXPECT_TRUE(RealFileSystem().RemoveDirectory(directory_).ok());
  }

  const std::string directory_ = testing::TempDir() + "shortage_" + std::to_string(::getpid());
  const std::string path_ = directory_ + "/file";
  FaultyFileSystem disk_{RealFileSystem()};
  int pauses_ = 0;
  ShortageWaiter waiter_{[this] {
    EXPECT_TRUE(waiter_.waiting());
    ++pauses_;
  }};
  const std::unique_ptr<FileSystem> files_ = WaitingOutShortages(disk_, waiter_);
};

TEST_F(ShortageTest, CallsWaitUntilItHasPassed) {
  for (const int error : kShortageErrnos) {
    pauses_ = 0;
    for (const FileOp op : {FileOp::kOpen, FileOp::kWrite, FileOp::kRead, FileOp::kRename,
                            FileOp::kRemove, FileOp::kSyncDirectory, FileOp::kList})
      disk_.AddFault({.ops = {op}, .count = 2, .error = error});
    ASSERT_TRUE(ReplaceFile(*files_, path_, "content").ok());
    EXPECT_EQ(ReadWholeFile(*files_, path_, 100).value(), "content");
    EXPECT_EQ(files_->List(directory_).value().size(), 1U);
    EXPECT_EQ(pauses_, 14);
    EXPECT_FALSE(waiter_.waiting());
  }
}

TEST_F(ShortageTest, SyncsAndOtherErrorsAreNotRepeated) {
  const auto file = files_->Open(path_, OpenMode::kCreate).value();
  disk_.AddFault({.ops = {FileOp::kSync}, .count = 1, .error = ENOMEM});
  EXPECT_FALSE(file->SyncData().ok());
  disk_.AddFault({.ops = {FileOp::kWrite}, .count = 1, .error = ENOSPC});
  EXPECT_EQ(ReasonOf(file->WriteAt(0, "x")), Reason::NO_SPACE);
  EXPECT_EQ(pauses_, 0);
}

}  // namespace
}  // namespace varve
