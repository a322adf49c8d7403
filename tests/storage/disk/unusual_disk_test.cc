// A data directory on disks that copy on write, reserve nothing, or fail reads.
#include <gtest/gtest.h>

#include <set>

#include "common/base/error.h"
#include "common/env/file_error.h"
#include "common/env/forwarding_file_system.h"
#include "storage/lost_entries.h"
#include "tests/support/recorded_events.h"
#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/storage/one_log_test.h"

namespace varve::storage {
namespace {

class UnusualDiskTest : public OneLogTest {
 protected:
  UnusualDiskTest() {
    host.files = &faulty;
    host.options.events = &events;
    host.options.cache_bytes = 0;
    host.options.pause_for_space = [this] { return ++pauses < 100; };
  }
  ~UnusualDiskTest() override { host.Kill(); }
  void RefuseJournal(FileOp op, uint64_t count) {
    host.scheduler.RunFor(kSecond);
    faulty.AddFault({.ops = {op}, .path_prefix = "data/journal", .count = count, .error = ENOSPC});
    script.Append(1, 100);
    host.scheduler.RunFor(2 * kSecond);
  }

  FaultyFileSystem faulty{host.disk};
  RecordedEvents events;
  int pauses = 0;
};

TEST_F(UnusualDiskTest, AJournalWriteWithoutSpaceDrawsOnTheReserveAndThenWaits) {
  RefuseJournal(FileOp::kWrite, 1);
  EXPECT_EQ(host.directory->space_stats().draws, 1u);
  EXPECT_EQ(pauses, 0);
  RefuseJournal(FileOp::kWrite, 90);
  EXPECT_GT(pauses, 0);
  EXPECT_TRUE(script.Settled());
  EXPECT_EQ(host.directory->AdmitData(), absl::OkStatus());
  host.Crash(true);
  Reopen();
}

TEST_F(UnusualDiskTest, ASyncWithoutSpaceStaysFinal) {
  RefuseJournal(FileOp::kSync, 1);
  EXPECT_TRUE(script.refused());
  EXPECT_EQ(ReasonOf(host.directory->health()), Reason::DISK_FAILED);
}

TEST_F(UnusualDiskTest, ManyFailedReadsMakeOneEventThatNamesTheFile) {
  script.Append(3, 100);
  host.scheduler.RunFor(10 * kSecond);
  faulty.AddFault({.ops = {FileOp::kRead}, .path_suffix = ".log", .error = EBADMSG});
  for (int i = 0; i < 5; ++i) EXPECT_FALSE(host.Read(kGroup, Index{2}, Index{2}, 1).ok());
  const std::vector<Event> found = events.Named("disk_read_failed");
  ASSERT_EQ(found.size(), 1u);
  EXPECT_NE(found[0].reason.find(GroupFiles(".log").at(0)), std::string::npos);
  EXPECT_EQ(host.directory->health(), absl::OkStatus());
}

TEST_F(UnusualDiskTest, EveryErrorButAShortageIsAFailedRead) {
  script.Append(3, 100);
  host.scheduler.RunFor(10 * kSecond);
  for (const int error : {ENOMEM, EMFILE, EACCES, EPERM, ESTALE, ENXIO, EISDIR}) {
    faulty.AddFault({.ops = {FileOp::kRead}, .path_suffix = ".log", .error = error});
    const absl::Status read = host.Read(kGroup, Index{2}, Index{2}, 1).status();
    EXPECT_EQ(IsReadFailure(read), !IsShortageErrno(error)) << read;
    EXPECT_NE(read.message().find(StrCat("errno ", error)), std::string::npos) << read;
    faulty.ClearFaults();
  }
  EXPECT_EQ(host.Read(kGroup, Index{2}, Index{2}, 1).status(), absl::OkStatus());
}

// Accepts allocations, and reserves nothing for them.
class ThinFileSystem final : public ForwardingFileSystem {
 public:
  using ForwardingFileSystem::ForwardingFileSystem;
  absl::StatusOr<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode) override {
    VARVE_ASSIGN_OR_RETURN(auto file, ForwardingFileSystem::Open(path, mode));
    return std::make_unique<ThinFile>(std::move(file));
  }

 private:
  struct ThinFile final : ForwardingFile {
    using ForwardingFile::ForwardingFile;
    absl::StatusOr<uint64_t> AllocatedBytes() override { return 0; }
  };
};

TEST(ThinDiskTest, TheReserveIsFilledWithBytesThatDoNotCompress) {
  DirectoryHost host(1);
  ThinFileSystem thin(host.disk);
  host.files = &thin;
  ASSERT_TRUE(host.Open().ok());
  host.scheduler.RunFor(kSecond);
  const std::string bytes = ReadWholeFile(host.disk, "data/reserve", 1 << 30).value();
  ASSERT_EQ(bytes.size(), host.directory->space_stats().reserve_target);
  std::set<std::string> blocks;
  for (size_t at = 0; at < bytes.size(); at += 4096) blocks.insert(bytes.substr(at, 16));
  EXPECT_EQ(blocks.size(), bytes.size() / 4096);
  host.Kill();
}

}  // namespace
}  // namespace varve::storage
