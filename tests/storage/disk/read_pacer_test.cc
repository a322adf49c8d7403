#include "storage/disk/read_pacer.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

namespace varve::storage {
namespace {

class ReadPacerTest : public ::testing::Test {
 protected:
  static constexpr size_t kPiece = 1 << 20;

  // The pieces that readers get in ten seconds from a disk that reads one per millisecond, beside
  // appends of so many bytes a second. Each reader asks again when its wait is over.
  int PiecesRead(size_t readers, uint64_t appended_per_second) {
    const MonoTime end = now + 10 * kSecond;
    std::vector<MonoTime> asks(readers, now);
    int pieces = 0;
    for (; now < end; ++pieces) {
      MonoTime& next = *std::min_element(asks.begin(), asks.end());
      const MonoTime begun = std::max(now, next);
      const auto passed = static_cast<uint64_t>(begun + kMillisecond - now);
      now = begun + kMillisecond;
      if (appended_per_second > 0) pacer.NoteAppend(appended_per_second * passed / kSecond, now);
      next = now + pacer.WaitAfterRead(kPiece, {begun}, now);
    }
    return pieces;
  }

  ReadPacer pacer;
  MonoTime now{100 * kSecond};
};

TEST_F(ReadPacerTest, WithoutAppendsAReaderHasTheWholeDisk) {
  pacer.NoteAppend(100, now);
  now = now + ReadPacer::kAppendsAreRecent;
  EXPECT_EQ(PiecesRead(1, 0), 10'000);
}

TEST_F(ReadPacerTest, BesideAppendsAllReadersTogetherHaveAboutAQuarter) {
  for (const size_t readers : {1, 8}) {
    const int pieces = PiecesRead(readers, 100'000);
    EXPECT_GE(pieces, 2500) << readers;
    EXPECT_LE(pieces, 3000) << readers;
  }
}

TEST_F(ReadPacerTest, ReadsThatOverlapPayForTheirTimeOnce) {
  pacer.NoteAppend(100, now);
  const MonoTime begun = now - 10 * kMillisecond;
  for (int reader = 0; reader < 8; ++reader)
    EXPECT_EQ(pacer.WaitAfterRead(2 * ReadPacer::kMostFreeBytes, {begun}, now), 30 * kMillisecond);
}

TEST_F(ReadPacerTest, AReaderOutrunsHeavyAppends) {
  EXPECT_GE(PiecesRead(1, 200 * kPiece), 4 * 200 * 10);
}

TEST_F(ReadPacerTest, ASmallReadNeverWaitsAndAStalledOneNotForLong) {
  pacer.NoteAppend(100, now);
  const MonoTime begun = now - 60 * kSecond;
  EXPECT_EQ(pacer.WaitAfterRead(2 * ReadPacer::kMostFreeBytes, {begun}, now),
            ReadPacer::kLongestWait);
  EXPECT_EQ(pacer.WaitAfterRead(ReadPacer::kLeastBytes - 1, {begun}, now), 0);
}

TEST_F(ReadPacerTest, OnlyAQuickReadWithoutTheDeviceIsFree) {
  uint64_t device_reads = 0;
  ReadPacer counting([&] { return device_reads; });
  counting.NoteAppend(100, now);
  const auto wait_after = [&](Nanos duration, uint64_t blocks) {
    const ReadPacer::Start start = counting.BeforeRead(now);
    device_reads += blocks;
    now = now + duration;
    return counting.WaitAfterRead(2 * ReadPacer::kMostFreeBytes, start, now);
  };
  EXPECT_EQ(wait_after(10 * kMillisecond, 0), 0);
  EXPECT_GT(wait_after(10 * kMillisecond, 8), 0);
  EXPECT_GT(wait_after(100 * kMillisecond, 0), 0) << "the system may not count its reads";
}

}  // namespace
}  // namespace varve::storage
