#include "client/consumer/unfinished_records.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <numeric>
#include <set>

#include "common/env/random.h"

namespace varve::client::unfinished_records {
namespace {

using ::testing::HasSubstr;
using Offsets = std::vector<int64_t>;
using List = std::vector<ReadRecord>;

constexpr Nanos kPatience = 300 * kSecond;
constexpr size_t kMostRuns = 200;

class UnfinishedRecordsTest : public testing::Test {
 protected:
  UnfinishedRecordsTest() { Own({{{"t", 0}, "id"}, {{"t", 1}, "id"}}); }

  void Own(const std::vector<HeldPartition>& partitions) {
    member_.OnAnswer(member_.NextBeat(now_), member_.epoch() + 1, partitions);
    for (const auto& search : member_.TakeSearches()) member_.OnFound(search, 0, true);
    member_.Release(member_.TakeNews().revoked);
  }
  List Poll(const Offsets& offsets, uint32_t partition = 0) {
    List records;
    for (const int64_t offset : offsets) records.push_back({"t", partition, offset});
    unfinished_.Add(records, member_);
    return records;
  }
  static Offsets Range(int64_t first, size_t count) {
    Offsets offsets(count);
    std::iota(offsets.begin(), offsets.end(), first);
    return offsets;
  }
  template <FinishedRecords R>
  void Finish(const R& records) {
    header_internals::PassNames(records, [this](auto names) { unfinished_.Finish(names); });
  }
  // The first unfinished offset of each partition.
  Offsets Firsts() {
    Offsets offsets;
    for (const MemberPosition& at : unfinished_.Review(member_, now_)) offsets.push_back(at.offset);
    return offsets;
  }
  Status CheckCommit() {
    Firsts();
    return unfinished_.CheckCommit(now_);
  }

  MonoTime now_ = MonoTime() + kSecond;
  ConsumerMember member_{10 * kSecond};
  UnfinishedRecords unfinished_{kPatience, kMostRuns};
};

TEST_F(UnfinishedRecordsTest, EachPartitionStopsAtItsFirstUnnamedRecord) {
  const List first = Poll({10, 11, 12}), second = Poll({100, 101}, 1);
  Finish(List{first[2], second[0], first[0]});
  EXPECT_EQ(Firsts(), (Offsets{11, 101}));
  Finish(first[1]);
  EXPECT_EQ(Firsts(), Offsets{101});
}

TEST_F(UnfinishedRecordsTest, OffsetsWithoutARecordHoldNothing) {
  const List first = Poll({0, 2, 7}), second = Poll({20});
  Finish(first[0]);
  EXPECT_EQ(Firsts(), Offsets{2});
  Finish(first);
  EXPECT_EQ(Firsts(), Offsets{20});
  Finish(second);
  EXPECT_EQ(Firsts(), Offsets{});
}

TEST_F(UnfinishedRecordsTest, OnlyANamedRecordAfterAnUnnamedOneIsHeldBack) {
  const auto held_back = [this] {
    Firsts();
    return unfinished_.DescribeHeldBack().value_or("");
  };
  const List first = Poll({0, 2, 7}), second = Poll({100, 101}, 1);
  Finish(first[0]);
  EXPECT_EQ(held_back(), "");  // The offsets between 2 and 7 have no record.
  Finish(second[1]);
  EXPECT_THAT(held_back(), HasSubstr("offset 100 of partition 1 of topic \"t\""));
  Finish(first[2]);
  EXPECT_THAT(held_back(), HasSubstr("2 partitions"));
  Finish(first[1]);
  member_.Seek({"t", 1}, StartPosition::Offset(0));
  EXPECT_EQ(held_back(), "");
}

TEST_F(UnfinishedRecordsTest, ACopyFromBeforeASeekDoesNotFinishTheNewDelivery) {
  const List old = Poll({0, 1});
  member_.Seek({"t", 0}, StartPosition::Offset(0));
  const List again = Poll({0, 1});
  Finish(old);
  EXPECT_EQ(Firsts(), Offsets{0});
  Finish(again[0]);
  EXPECT_EQ(Firsts(), Offsets{1});
}

TEST_F(UnfinishedRecordsTest, ARecordOfAnotherConsumerFinishesNothing) {
  List foreign = {{"t", 0, 0}};
  UnfinishedRecords(kPatience).Add(foreign, member_);
  Poll({0});
  Finish(foreign);
  EXPECT_EQ(Firsts(), Offsets{0});
}

TEST_F(UnfinishedRecordsTest, ASeekOrARevocationForgetsThePartition) {
  Poll({0}), Poll({5}, 1);
  member_.Seek({"t", 0}, StartPosition::Offset(9));
  EXPECT_EQ(Firsts(), Offsets{5});
  Own({{{"t", 0}, "id"}});
  EXPECT_EQ(Firsts(), Offsets{});
  EXPECT_EQ(unfinished_.runs(), 0u);
}

TEST_F(UnfinishedRecordsTest, AnExplicitOffsetFinishesTheRecordsBelowIt) {
  Poll({0, 1, 4, 5, 6});
  unfinished_.FinishBelow({"t", 0}, 5);
  EXPECT_EQ(Firsts(), Offsets{5});
  EXPECT_EQ(unfinished_.runs(), 1u);
}

TEST_F(UnfinishedRecordsTest, NamingInOrderCreatesNoRun) {
  for (const ReadRecord& record : Poll(Range(0, 500))) {
    ASSERT_EQ(unfinished_.runs(), 1u);
    Finish(record);
  }
  EXPECT_EQ(unfinished_.runs(), 0u);
}

TEST_F(UnfinishedRecordsTest, OneRecordThatIsNeverNamedTakesOneRun) {
  Poll({0});
  for (int64_t first = 1; first < 100'000; first += 1'000) {
    Finish(Poll(Range(first, 500)));
    ASSERT_EQ(unfinished_.runs(), 1u);
  }
  EXPECT_EQ(Firsts(), Offsets{0});
}

TEST_F(UnfinishedRecordsTest, BeyondItsLimitItHoldsTheCommitsAndSaysWhy) {
  List records;
  for (int64_t offset = 0; offset < 1'000; offset += 2) records.push_back(Poll({offset})[0]);
  EXPECT_EQ(unfinished_.runs(), kMostRuns);
  records.pop_back();
  Finish(records);
  EXPECT_LE(unfinished_.runs(), kMostRuns);
  EXPECT_LE(Firsts().at(0), 998);
  now_ = now_ + kPatience;
  EXPECT_THAT(CheckCommit().ToString(), HasSubstr("More than 200 records were unfinished"));
}

TEST_F(UnfinishedRecordsTest, AProgramThatHasNeverNamedRecordsIsToldWhatToAdd) {
  EXPECT_TRUE(CheckCommit().ok());
  Poll({0});
  const Status refused = CheckCommit();
  EXPECT_EQ(refused.reason(), "RECORD_UNFINISHED");
  EXPECT_FALSE(refused.retryable());
  EXPECT_THAT(refused.ToString(), HasSubstr("Commit(*records, timeout)"));
  Finish(List());
  EXPECT_TRUE(CheckCommit().ok()) << "a pool may commit before its first job is done";
}

TEST_F(UnfinishedRecordsTest, ARecordHoldsTheCommitsFromWhenItIsTheFirst) {
  const List records = Poll({3, 4}, 1);
  Firsts();
  now_ = now_ + (kPatience - 1);
  Finish(records[0]);
  EXPECT_TRUE(CheckCommit().ok());
  now_ = now_ + (kPatience - 1);
  Poll({0});
  EXPECT_TRUE(CheckCommit().ok());
  now_ = now_ + 1;
  const Status refused = CheckCommit();
  EXPECT_EQ(refused.reason(), "RECORD_UNFINISHED");
  EXPECT_THAT(refused.ToString(), HasSubstr("offset 4 of partition 1 of topic \"t\""));
  EXPECT_EQ(refused.Detail("offset"), "4");
  Finish(records[1]);
  EXPECT_TRUE(CheckCommit().ok());
}

TEST_F(UnfinishedRecordsTest, ItAgreesWithASetOfOffsetsInAnyOrderOfNaming) {
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    const auto random = SeededRandom(seed);
    member_.Seek({"t", 0}, StartPosition::Offset(0));
    std::set<int64_t> expected;
    List polled;
    for (int64_t offset = 0; polled.size() < 100 || !expected.empty();) {
      if (polled.empty() || (polled.size() < 100 && random->Below(3) == 0)) {
        offset += random->Below(4) == 0 ? 3 : 1;
        polled.push_back(Poll({offset})[0]);
        expected.insert(offset);
      } else {
        const ReadRecord& record = polled[random->Below(polled.size())];  // It may be finished.
        Finish(record);
        expected.erase(record.offset);
      }
      ASSERT_EQ(Firsts(), expected.empty() ? Offsets{} : Offsets{*expected.begin()}) << seed;
    }
  }
}

}  // namespace
}  // namespace varve::client::unfinished_records
