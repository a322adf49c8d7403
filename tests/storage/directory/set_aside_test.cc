// A directory that is put aside: whose it is, what counts as damage, and power lost on the way.
#include "storage/directory/set_aside.h"

#include <gtest/gtest.h>

#include <cerrno>

#include "common/base/error.h"
#include "storage/data_directory.h"
#include "storage/format/file_header.h"
#include "storage/format/segment_names.h"
#include "storage/journal/journal_files.h"
#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/sim/sim_file_system.h"

namespace varve::storage {
namespace {

const std::string kGroupDirectory = "data/groups/" + GroupDirectoryName(kMetadataGroup);
const std::string kAsideSegment =
    JoinPath(kGroupDirectory, SegmentFileName(Offset(0), FileNumber(2)));

DirectoryIdentity SomeOwner() {
  DirectoryIdentity out;
  out.cluster.bytes.fill(1);
  out.directory.bytes.fill(2);
  out.node = NodeId(3);
  return out;
}

void WriteHeaderOf(FileSystem& disk, const std::string& path, FileKind kind) {
  FileHeader header;
  header.kind = kind;
  header.identity = SomeOwner();
  ASSERT_TRUE(ReplaceFile(disk, path, EncodeFileHeader(header)).ok());
}

// Names and headers of a data directory; nothing here looks further.
void MakeNames(FileSystem& disk) {
  for (const std::string& path :
       {std::string("data"), std::string("data/journal"), std::string("data/groups"),
        kGroupDirectory, std::string("data/fold"), std::string("data/trash")})
    ASSERT_TRUE(disk.CreateDirectory(path).ok());
  WriteHeaderOf(disk, "data/identity", FileKind::kIdentity);
  WriteHeaderOf(disk, JoinPath("data/journal", JournalName(FileNumber(1))), FileKind::kJournal);
  WriteHeaderOf(disk, kAsideSegment, FileKind::kSegment);
  ASSERT_TRUE(ReplaceFile(disk, "data/fold/CURRENT", "x").ok());
  for (const char* path : {"data/groups", "data", "."})
    ASSERT_TRUE(disk.SyncDirectory(path).ok()) << path;
}

bool IsAllAside(FileSystem& disk) {
  return disk.Stat("data/damaged/identity").ok() && disk.Stat("data/damaged/fold/CURRENT").ok() &&
         disk.Stat("data/damaged/journal").ok() && disk.Stat("data/damaged/groups").ok();
}

TEST(SetAsideTest, PowerLostAtAnyStepLeavesADirectoryThatTheNextCallMovesOn) {
  uint64_t steps = 0;
  {
    SimFileSystem disk;
    MakeNames(disk);
    const uint64_t before = disk.ops();
    const auto aside = SetAside(disk, "data");
    ASSERT_TRUE(aside.ok()) << aside.status();
    EXPECT_EQ(*aside, "data/damaged");
    EXPECT_TRUE(IsAllAside(disk));
    steps = disk.ops() - before;
  }
  ASSERT_GT(steps, 10u);
  for (uint64_t step = 0; step < steps; ++step) {
    SCOPED_TRACE(testing::Message() << "step " << step);
    SimFileSystem disk(nullptr, {.seed = step + 1});
    const auto random = SeededRandom(step + 1);
    MakeNames(disk);
    disk.FailAfter(step);
    EXPECT_FALSE(SetAside(disk, "data").ok());
    disk.PowerLoss(*random);
    // A part of it must not pass for a new directory.
    const auto glance = GlanceAtDirectory(disk, "data");
    ASSERT_TRUE(glance.ok()) << glance.status();
    EXPECT_EQ(glance->empty, IsAllAside(disk));
    if (!glance->empty) {
      EXPECT_EQ(*FindOwner(disk, "data"), SomeOwner());
    }
    const auto aside = SetAside(disk, "data");
    ASSERT_TRUE(aside.ok()) << aside.status();
    EXPECT_TRUE(IsAllAside(disk));
  }
}

TEST(SetAsideTest, OneDirectoryAtMostIsAside) {
  SimFileSystem disk;
  MakeNames(disk);
  ASSERT_TRUE(SetAside(disk, "data").ok());
  MakeNames(disk);
  EXPECT_EQ(ReasonOf(CheckRoomAside(disk, "data")), Reason::ALREADY_EXISTS);
  EXPECT_EQ(ReasonOf(SetAside(disk, "data").status()), Reason::ALREADY_EXISTS);
  EXPECT_TRUE(disk.Stat("data/identity").ok());
}

// Such as a journal on a disk of its own.
TEST(SetAsideTest, WhatCannotBeMovedLeavesEverythingWhereItWas) {
  SimFileSystem disk;
  MakeNames(disk);
  FaultyFileSystem files(disk);
  files.AddFault({.ops = {FileOp::kRename}, .path_prefix = "data/journal", .error = EXDEV});
  EXPECT_FALSE(SetAside(files, "data").ok());
  for (const char* name : {"data/identity", "data/fold/CURRENT", "data/groups", "data/journal"})
    EXPECT_TRUE(disk.Stat(name).ok()) << name;
  EXPECT_FALSE(disk.Stat("data/damaged").ok());
  files.ClearFaults();
  EXPECT_TRUE(SetAside(files, "data").ok());
  EXPECT_TRUE(IsAllAside(disk));
}

TEST(SetAsideTest, ThereMustBeRoomForAsMuchAgain) {
  SimFileSystem disk;
  MakeNames(disk);
  disk.SetCapacity(disk.used_bytes() + 1);
  EXPECT_EQ(ReasonOf(CheckRoomAside(disk, "data")), Reason::NO_SPACE);
  EXPECT_EQ(ReasonOf(SetAside(disk, "data").status()), Reason::NO_SPACE);
  EXPECT_TRUE(disk.Stat("data/identity").ok());
  disk.SetCapacity(2 * disk.used_bytes());
  EXPECT_TRUE(SetAside(disk, "data").ok());
}

TEST(SetAsideTest, TheOwnerIsKnownWithoutTheIdentity) {
  SimFileSystem disk;
  MakeNames(disk);
  for (const std::string& lost :
       {std::string("data/identity"), JoinPath("data/journal", JournalName(FileNumber(1)))}) {
    ASSERT_TRUE(disk.Corrupt(lost, 60, "?").ok());
    const auto owner = FindOwner(disk, "data");
    ASSERT_TRUE(owner.ok()) << owner.status();
    EXPECT_EQ(*owner, SomeOwner());
  }
  ASSERT_TRUE(disk.RemoveFile(kAsideSegment).ok());
  EXPECT_EQ(ReasonOf(FindOwner(disk, "data").status()), Reason::DATA_LOSS);
}

TEST(SetAsideTest, OnlyLostOrUnverifiedBytesAreDamage) {
  const absl::Status lost = MakeError(Reason::DATA_LOSS, "x");
  RecoveryTrace trace;
  trace.Count(RecoveryRow::kJournalFound);
  EXPECT_FALSE(IsDamage(lost, trace)) << "no row refused: it is something else than the directory";
  EXPECT_TRUE(IsDamage(MakeError(Reason::REPLICA_SUSPECT, "x"), trace));
  RecoveryTrace malformed = trace;
  malformed.Count(RecoveryRow::kCommitMalformed);
  EXPECT_FALSE(IsDamage(lost, malformed)) << "every checksum agrees";
  trace.Count(RecoveryRow::kDamagedIdentity);
  EXPECT_TRUE(IsDamage(lost, trace));
  for (const Reason other : {Reason::DISK_FAILED, Reason::FOREIGN_DIRECTORY, Reason::NEWER_FORMAT,
                             Reason::DIRECTORY_IN_USE, Reason::PERMISSION_DENIED, Reason::INTERNAL})
    EXPECT_FALSE(IsDamage(MakeError(other, "x"), trace)) << InfoOf(other).name;
  EXPECT_FALSE(IsDamage(absl::OkStatus(), trace));
}

}  // namespace
}  // namespace varve::storage
