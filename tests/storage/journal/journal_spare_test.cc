// Journal files that are made and filled ahead of their use.
#include "storage/journal/journal_spare.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "storage/format/file_header.h"
#include "storage/journal/journal_files.h"
#include "tests/support/storage/journal_script.h"

namespace varve::storage {
namespace {

// Fills the first file of a journal whose files have 4 MiB, up to `bytes`.
void FillJournal(JournalHost& host, GroupScript& group, size_t bytes) {
  for (size_t done = 0; done < bytes; done += 256 << 10) {
    host.Submit(group.Append(1, 256 << 10));
    ASSERT_TRUE(host.Settle());
  }
}

TEST(JournalSpare, ASpareFileIsMadeBeforeItIsNeeded) {
  JournalHost host(31, {.file_bytes = 4 << 20});
  host.spares_ahead = true;
  ASSERT_TRUE(host.Start().ok());
  GroupScript a(GroupId{65536}, FileNumber{100});
  host.Submit(a.Create());
  ASSERT_TRUE(host.scheduler.RunUntilIdle());
  ASSERT_EQ(JournalFilesOf(host), 2u);
  // What begins as room alone is filled with zeros once the active file is used. As nothing of that
  // is in segments it will stay, the reserve as well, and a third file is made.
  uint64_t zeros = 0;
  host.disk.SetObserver([&](const SimFileOp& op) {
    if (op.name == "write" && op.path.ends_with(JournalName(FileNumber{2}))) zeros += op.length;
  });
  FillJournal(host, a, 2 << 20);
  ASSERT_TRUE(host.scheduler.RunUntilIdle());
  FillJournal(host, a, 1 << 18);
  ASSERT_TRUE(host.scheduler.RunUntilIdle());
  EXPECT_EQ(zeros, (4u << 20) - kFileHeaderBytes);
  ASSERT_EQ(JournalFilesOf(host), 3u);
  EXPECT_EQ(host.disk.List("journal")->at(2).size, 4u << 20);
  EXPECT_EQ(host.journal->stats().checkpoints, 1u);

  // The roll takes one: the commit that rolls fills no file.
  size_t filled = 0;
  host.disk.SetObserver([&](const SimFileOp& op) {
    if (op.name == "allocate") ++filled;
  });
  FillJournal(host, a, 9 << 18);
  host.disk.SetObserver(nullptr);
  EXPECT_EQ(host.journal->stats().checkpoints, 2u);
  EXPECT_EQ(filled, 0u);
  EXPECT_EQ(host.journal->stats().recycled, 1u);
}

// The largest write of zeros to the spare while half a file is committed in such pieces.
uint64_t SliceBesideCommitsOf(size_t bytes) {
  JournalHost host(32, {.file_bytes = 4 << 20});
  host.spares_ahead = true;
  EXPECT_TRUE(host.Start().ok());
  GroupScript a(GroupId{65536}, FileNumber{100});
  host.Submit(a.Create());
  uint64_t largest = 0;
  host.disk.SetObserver([&](const SimFileOp& op) {
    if (op.name == "write" && op.path.ends_with(JournalName(FileNumber{2})))
      largest = std::max<uint64_t>(largest, op.length);
  });
  for (size_t written = 0; written < (2u << 20); written += bytes) {
    host.Submit(a.Append(1, bytes));
    EXPECT_TRUE(host.scheduler.RunUntilIdle());
  }
  host.disk.SetObserver(nullptr);
  return largest;
}

TEST(JournalSpare, ASpareIsFilledInSlicesThatFollowTheCommits) {
  EXPECT_EQ(SliceBesideCommitsOf(16 << 10), 128u << 10);
  EXPECT_EQ(SliceBesideCommitsOf(512 << 10), 1u << 20);
}

TEST(JournalSpare, ThreeFilesServeWhereSegmentsFollow) {
  JournalHost host(33, {.file_bytes = 4 << 20});
  host.spares_ahead = true;
  ASSERT_TRUE(host.Start().ok());
  GroupScript a(GroupId{65536}, FileNumber{100});
  host.Submit(a.Create());
  for (int i = 0; i < 64; ++i) {
    FillJournal(host, a, 256 << 10);
    ASSERT_TRUE(host.scheduler.RunUntilIdle());
    if (i % 2 == 1) host.NoteAllDurable();
  }
  EXPECT_GE(host.journal->stats().checkpoints, 4u);
  EXPECT_EQ(JournalFilesOf(host), 3u);
}

TEST(JournalSpare, ASpareThatGetsNoRoomLeavesNothing) {
  JournalHost host(32, {.file_bytes = 4 << 20});
  host.spares_ahead = true;
  ASSERT_TRUE(host.Start().ok());
  host.disk.SetCapacity(10 << 20);
  GroupScript a(GroupId{65536}, FileNumber{100});
  host.Submit(a.Create());
  FillJournal(host, a, 7 << 19);
  ASSERT_TRUE(host.scheduler.RunUntilIdle());
  EXPECT_EQ(JournalFilesOf(host), 2u);
  EXPECT_TRUE(host.journal->health().ok());
  EXPECT_TRUE(host.refused.empty());
}

TEST(JournalSpare, AnOwnerThatWentDuringTheLastSliceIsNotTold) {
  JournalHost host(34);
  ASSERT_TRUE(host.Start().ok());
  ASSERT_TRUE(host.scheduler.RunUntilIdle());
  auto owner = std::make_shared<std::atomic<uint64_t>>(0);
  host.disk.SetObserver([&](const SimFileOp&) { owner.reset(); });
  bool told = false;
  JournalSpare::Make(host.disk, "journal", "spare", /*exists=*/false, 64 << 10, *host.executor,
                     owner, [&](const absl::Status&) { told = true; });
  ASSERT_TRUE(host.scheduler.RunUntilIdle());
  host.disk.SetObserver(nullptr);
  EXPECT_EQ(owner, nullptr);
  EXPECT_FALSE(told);
}

}  // namespace
}  // namespace varve::storage
