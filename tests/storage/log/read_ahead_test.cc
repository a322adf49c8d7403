// A reader of a backlog finds its next entries in memory.
#include <gtest/gtest.h>

#include "storage/log/read_ahead.h"
#include "tests/support/storage/directory_host.h"

namespace varve::storage {
namespace {

class ReadAheadTest : public ::testing::Test {
 protected:
  static constexpr GroupId kGroup{70'000};
  static constexpr size_t kReadBytes = 5000;  // four entries

  void SetUp() override {
    ASSERT_TRUE(host_.Open().ok());
    ASSERT_TRUE(host_.Create(kGroup).ok());
    for (int i = 0; i < 100; ++i) Append(Term{1}, std::nullopt);
    ASSERT_TRUE(host_.AwaitSegmentWrites());
  }

  void Append(Term term, std::optional<LogEnd> after) {
    LogWrite write;
    if (after) write.truncate_from = after->last_index + 1;
    write.entries.push_back(
        DataEntry(kGroup, after.value_or(host_.log(kGroup).end()), term, 1, 1000));
    ASSERT_TRUE(host_.Write(kGroup, std::move(write)).ok());
  }
  std::vector<Entry> Read(int64_t offset, size_t max_bytes = kReadBytes, Index through = {}) {
    if (through == Index{}) through = host_.log(kGroup).end().last_index;
    auto result = host_.ReadOffset(kGroup, Offset(offset), through, max_bytes);
    host_.scheduler.RunFor(kMillisecond);
    return result.value().entries;
  }
  void BreakDisk() {
    host_.disk.AddFault({.kind = SimFault::Kind::kReadError, .path_prefix = "data/groups"});
  }
  bool CanRead(int64_t offset) {
    return host_.ReadOffset(kGroup, Offset(offset), host_.log(kGroup).end().last_index, kReadBytes)
        .ok();
  }

  DirectoryHost host_{1};
};

TEST_F(ReadAheadTest, TheNextReadNeedsNoDisk) {
  ASSERT_EQ(Read(0).size(), 4u);
  BreakDisk();
  const std::vector<Entry> next = Read(4);
  ASSERT_EQ(next.size(), 4u);
  EXPECT_EQ(next.front().header.base_offset, Offset(4));
  EXPECT_FALSE(CanRead(8));
}

TEST_F(ReadAheadTest, ARunThatNobodyTakesExpiresAndFreesItsRoom) {
  Read(0);
  host_.scheduler.RunFor(2 * ReadAhead::kExpiry);
  Read(20);
  BreakDisk();
  EXPECT_FALSE(CanRead(4));
  EXPECT_TRUE(CanRead(24));
}

TEST_F(ReadAheadTest, RunsStayWithinHalfOfTheCache) {
  Read(0);
  Read(20);
  BreakDisk();
  EXPECT_FALSE(CanRead(24));
  EXPECT_TRUE(CanRead(4));
}

TEST_F(ReadAheadTest, ALookUpReadsNothingAhead) {
  ASSERT_EQ(Read(0, 1).size(), 1u);
  BreakDisk();
  EXPECT_FALSE(CanRead(1));
}

TEST_F(ReadAheadTest, AnotherReadersLimitsHold) {
  const Index last = Read(0).back().header.last_index;
  EXPECT_EQ(Read(4, kReadBytes, last + 2).size(), 2u);
  host_.scheduler.RunFor(2 * ReadAhead::kExpiry);
  Read(0);
  EXPECT_EQ(Read(4, 1).size(), 1u);
}

TEST_F(ReadAheadTest, ReplacedEntriesAreNotServed) {
  const LogEnd end = EndAfter(Read(0).back());
  Append(Term{2}, end);
  for (int i = 0; i < 50; ++i) Append(Term{2}, std::nullopt);
  ASSERT_TRUE(host_.AwaitSegmentWrites());
  EXPECT_EQ(Read(4).at(0).header.term, Term{2});
}

}  // namespace
}  // namespace varve::storage
