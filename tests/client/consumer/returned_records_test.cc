// What a consumer learns from the program's loop over its records.
#include "client/consumer/returned_records.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <iterator>
#include <optional>
#include <ranges>
#include <span>
#include <stdexcept>
#include <thread>
#include <vector>

#include "client/consumer/record_decoder.h"

namespace varve::client::returned_records {
namespace {

using Occasion = ReturnedRecords::Occasion;
using Offsets = std::vector<int64_t>;

static_assert(std::ranges::contiguous_range<const Records>);
static_assert(std::ranges::common_range<Records> && std::ranges::sized_range<Records>);

Offsets OffsetsOf(const std::vector<MemberPosition>& positions) {
  Offsets offsets;
  offsets.reserve(positions.size());
  for (const MemberPosition& position : positions) offsets.push_back(position.offset);
  return offsets;
}

class ReturnedRecordsTest : public testing::Test {
 protected:
  // Offsets from 100 on belong to partition 1.
  Records Poll(const Offsets& offsets = {10, 11, 12, 100, 101}) {
    verdict_ = returned_.Review(Occasion::kPoll, now_);
    Records records;
    for (const int64_t offset : offsets)
      RecordsAccess::records(records).push_back(
          {.topic = "t", .partition = offset >= 100 ? 1u : 0u, .offset = offset});
    if (!offsets.empty()) returned_.Add(&records, member_, now_);
    return records;
  }
  Offsets Unfinished(Occasion occasion = Occasion::kCommit) {
    return OffsetsOf(returned_.Review(occasion, now_).unfinished);
  }
  Offsets ReturnedAgain() {
    Poll({});
    return OffsetsOf(verdict_.again);
  }
  static void BreakAt(const Records& records, int64_t offset) {
    for (const ReadRecord& record : records)
      if (record.offset == offset) break;
  }
  static int64_t SumByIndex(const Records& records, size_t from) {
    int64_t sum = 0;
    for (size_t i = from; i < records.size(); ++i) sum += records[i].offset;
    return sum;
  }
  static void ThrowAt(const Records& records, int64_t offset) {
    for (const ReadRecord& record : records)
      if (record.offset == offset) throw std::runtime_error("busy");
  }

  ConsumerMember member_{kSecond};
  ReturnedRecords returned_{300 * kSecond};
  ReturnedRecords::Verdict verdict_;
  MonoTime now_ = MonoTime{} + kSecond;
};

TEST_F(ReturnedRecordsTest, ACompleteLoopFinishesEverything) {
  const Records records = Poll();
  BreakAt(records, -1);
  EXPECT_TRUE(Unfinished().empty());
  EXPECT_TRUE(ReturnedAgain().empty());
}

TEST_F(ReturnedRecordsTest, ABreakLeavesItsRecordAndTheLaterOnesOfEachPartition) {
  BreakAt(Poll(), 11);
  EXPECT_EQ(Unfinished(), (Offsets{11, 100}));
  EXPECT_EQ(Unfinished(Occasion::kClose), (Offsets{11, 100}));
  EXPECT_EQ(ReturnedAgain(), (Offsets{11, 100}));
  EXPECT_TRUE(ReturnedAgain().empty());
  BreakAt(Poll(), 101);
  EXPECT_EQ(ReturnedAgain(), Offsets{101});
}

TEST_F(ReturnedRecordsTest, NoOtherUseOfTheRecordsHidesABreak) {
  Records records = Poll();
  EXPECT_EQ(records.begin()->offset, std::span<const ReadRecord>(records)[0].offset);
  BreakAt(records, -1);
  for (const ReadRecord& record : records) {
    BreakAt(records, -1);
    if (record.offset == 11) break;
  }
  const Records moved = std::move(records);
  EXPECT_EQ(ReturnedAgain(), (Offsets{11, 100}));
}

TEST_F(ReturnedRecordsTest, OtherFormsOfALoopAreFollowedToo) {
  const std::vector<std::function<void(const Records&, int64_t)>> loops{
      [](const Records& r, int64_t last) {
        for (auto at = r.begin(); at < r.end(); ++at)
          if (at->offset == last) break;
      },
      [](const Records& r, int64_t last) {
        for (auto at = r.begin(); at != r.end(); ++at) {
          const bool more = std::next(at) != r.end() && at + 1 != r.end();
          if (at->offset == last && more) break;
        }
      },
      // A filter view does this. Clang 14 cannot compile those of libstdc++.
      [](const Records& r, int64_t last) {
        const auto odd = [](const ReadRecord& record) { return record.offset % 2 == 1; };
        auto at = std::ranges::find_if(r, odd);
        while (at != r.end() && at->offset != last)
          at = std::ranges::find_if(std::move(++at), r.end(), odd);
      },
  };
  for (size_t i = 0; i < loops.size(); ++i) {
    loops[i](Poll(), 11);
    EXPECT_EQ(ReturnedAgain(), (Offsets{11, 100})) << i;
    loops[i](Poll(), -1);
    EXPECT_TRUE(ReturnedAgain().empty()) << i;
  }
}

TEST_F(ReturnedRecordsTest, NothingPassesTheRecordThatThrew) {
  Records records = Poll();
  EXPECT_THROW(ThrowAt(records, 11), std::runtime_error);
  EXPECT_LT(records[2].offset, records[records.size() - 1].offset);
  EXPECT_EQ(records.begin()->offset, 10);
  for (const Occasion occasion : {Occasion::kCommit, Occasion::kTransaction, Occasion::kClose})
    EXPECT_EQ(Unfinished(occasion), (Offsets{11, 100}));
  EXPECT_EQ(ReturnedAgain(), (Offsets{11, 100}));
}

TEST_F(ReturnedRecordsTest, ALoopByIndexThatEndsEarlyLeavesItsRecord) {
  const Records records = Poll();
  for (size_t i = 0; records[i].offset != 12;) ++i;
  EXPECT_EQ(Unfinished(), (Offsets{12, 100}));
  EXPECT_GT(SumByIndex(records, 2), 0);
  EXPECT_TRUE(Unfinished().empty());
}

TEST_F(ReturnedRecordsTest, OnlyOutputSinceTheLastRecordBeganCouldBeStoredTwice) {
  for (const bool works_first : {false, true}) {
    for (const Records records = Poll(); const ReadRecord& record : records) {
      if (record.offset != 12 || works_first) returned_.NoteOutput();
      if (record.offset == 12) break;
    }
    EXPECT_EQ(returned_.Review(Occasion::kTransaction, now_).with_output.empty(), !works_first);
  }
}

TEST_F(ReturnedRecordsTest, ABreakAfterACommitOfItsRecordDoesNotRepeatThat) {
  for (const Records records = Poll(); const ReadRecord& record : records) {
    Unfinished(Occasion::kTransaction);
    if (record.offset == 11) break;
  }
  EXPECT_EQ(ReturnedAgain(), (Offsets{12, 100}));
}

TEST_F(ReturnedRecordsTest, AFirstPollerThatHasFinishedItsLoopHoldsNothing) {
  const Records kept = Poll({10, 11});
  BreakAt(kept, -1);
  std::thread([&] {
    Poll({12});
    EXPECT_TRUE(Unfinished().empty());
  }).join();
}

TEST_F(ReturnedRecordsTest, AnExceptionAfterALoopLeavesAllRecordsUnfinished) {
  for (const int64_t last_collected : {-1, 12}) {
    const auto collect_and_insert = [&] {
      const Records records = Poll();
      BreakAt(records, last_collected);
      throw std::runtime_error("busy");
    };
    EXPECT_THROW(collect_and_insert(), std::runtime_error);
    EXPECT_EQ(Unfinished(), (Offsets{10, 100}));
    EXPECT_EQ(ReturnedAgain(), (Offsets{10, 100}));
  }
}

TEST_F(ReturnedRecordsTest, ACommitWithinTheLoopEndsWithItsCurrentRecord) {
  std::vector<Offsets> seen;
  const Records records = Poll({10, 11, 12});
  for (const ReadRecord& record : records) {
    std::thread([&] { EXPECT_EQ(Unfinished(), Offsets{record.offset}); }).join();
    EXPECT_EQ(Unfinished(Occasion::kClose), Offsets{record.offset});
    seen.push_back(Unfinished());
  }
  EXPECT_EQ(seen, (std::vector<Offsets>{{11}, {12}, {}}));
}

TEST_F(ReturnedRecordsTest, SearchesAndPeeksAreNoLoops) {
  const auto is_11 = [](const ReadRecord& record) { return record.offset == 11; };
  const std::vector<std::function<bool(const Records&)>> uses{
      [&](const Records& r) { return std::any_of(r.begin(), r.end(), is_11); },
      [&](const Records& r) { return std::find_if(r.begin(), r.end(), is_11) != r.end(); },
      [](const Records& r) { return r.begin()->offset == 10 && (*r.begin()).offset == 10; },
      [](const Records& r) { return r.begin() != r.end() && r[0].offset < r[4].offset; },
      [](const Records& r) { return std::span<const ReadRecord>(r).size() == 5; },
      [](const Records& r) { return std::vector<ReadRecord>(r.begin(), r.end()).size() == 5; },
      [](const Records& r) { return std::prev(r.end())->offset == 101; },
      [](const Records& r) {
        const std::vector<ReadRecord>::const_iterator plain = r.begin();
        return plain != r.end() && r.begin() == plain && r.end() - plain == 5 && plain < r.end();
      },
      [](const Records& r) { return BreakAt(r, 10), BreakAt(r, -1), true; },
      [&](const Records& r) { return std::ranges::any_of(r, is_11) && SumByIndex(r, 0) > 0; },
  };
  for (size_t i = 0; i < uses.size(); ++i) {
    EXPECT_TRUE(uses[i](Poll())) << i;
    EXPECT_TRUE(ReturnedAgain().empty()) << i;
  }
}

TEST_F(ReturnedRecordsTest, AnIteratorMayOutliveItsRecords) {
  std::optional<Records> records = Poll();
  auto at = records->begin();
  ASSERT_TRUE(at != records->end() && at->offset == 10);
  records.reset();
  EXPECT_EQ(Unfinished(), (Offsets{11, 100}));
}

TEST_F(ReturnedRecordsTest, AnotherPollingThreadHoldsItsRecordsWhileItHasThem) {
  std::optional<Records> theirs;
  std::thread([&] { theirs = Poll({10, 11}); }).join();
  EXPECT_TRUE(Unfinished().empty()) << "one thread polls, and another commits";
  std::thread([&] { theirs = Poll({12, 13}); }).join();
  const Records own = Poll({14, 15});
  EXPECT_EQ(Unfinished(), Offsets{12});
  theirs.reset();
  EXPECT_TRUE(Unfinished().empty());
}

TEST_F(ReturnedRecordsTest, CloseLeavesOutRecordsWhoseLoopOnAnotherThreadHasNotBegun) {
  Records theirs;
  std::thread([&] { theirs = Poll({10, 11}); }).join();
  EXPECT_EQ(Unfinished(Occasion::kClose), Offsets{10});
  BreakAt(theirs, -1);
  EXPECT_TRUE(Unfinished(Occasion::kClose).empty());
}

TEST_F(ReturnedRecordsTest, RecordsThatAFormerPollerKeepsForGoodHoldNoCommitForGood) {
  Records kept;
  std::thread([&] { kept = Poll({10, 11}); }).join();
  Poll({12});
  EXPECT_EQ(Unfinished(), Offsets{10});
  now_ = now_ + 300 * kSecond;
  EXPECT_TRUE(Unfinished().empty());
}

}  // namespace
}  // namespace varve::client::returned_records
