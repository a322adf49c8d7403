#include "storage/log/segment_rewriter.h"

#include <gtest/gtest.h>

#include "common/base/error.h"
#include "common/log/producer_state.h"
#include "common/record/record_batch_builder.h"
#include "common/record/record_batch_thin.h"
#include "tests/storage/log/keyed_log.h"
#include "tests/support/storage/directory_host.h"

namespace varve::storage {
namespace {

constexpr GroupId kGroup{100};
constexpr int64_t kRetention = 1000;

// A log that is written here, and what a pass makes of it.
class SegmentRewriterTest : public ::testing::Test {
 protected:
  void SetUp() override { Roll(); }

  void Add(Entry entry) {
    end_ = EndAfter(entry);
    log_.push_back(std::move(entry));
  }
  void Put(std::vector<KeyedRecord> records) { Add(KeyedEntry(kGroup, end_, term_, records)); }
  void Put(std::string key, std::string value) { Put({{std::move(key), std::move(value)}}); }
  void Delete(std::string key) { Put({{std::move(key), std::nullopt}}); }
  void PutIn(const ProducerPair& transaction, std::string key, std::string value) {
    Add(KeyedEntry(kGroup, end_, term_, {{std::move(key), std::move(value)}}, 1, transaction));
  }
  void End(const ProducerPair& transaction, TransactionOutcome outcome) {
    Add(MarkerEntry(kGroup, end_, term_, transaction, outcome));
    if (outcome == TransactionOutcome::kAborted) aborted_.insert(transaction);
  }
  void Roll() { Add(RollEntry(kGroup, end_, term_, {})); }
  void Barrier() { Add(BarrierEntry(kGroup, end_, term_ = term_ + 1)); }

  // All of the log becomes one segment.
  std::vector<Entry> Rewrite(const std::vector<Entry>& log, Index after = Index{0},
                             size_t most_keys = 1000) {
    DerivedState state(kGroup, AllStateFolds());
    for (const Entry& entry : log_) EXPECT_TRUE(state.Apply(entry).ok());
    const TransactionVerdicts transactions = VerdictsIn(state.items());
    KeyScan scan(after, most_keys, transactions);
    for (const Entry& entry : log) {
      if (entry.header.first_index <= after) continue;
      const auto taken = scan.Take(entry);
      EXPECT_TRUE(taken.ok()) << taken.status();
      if (!taken.ok() || !*taken) break;
    }
    through_ = scan.through();
    SegmentRewriter rewriter({&scan.newest(), &transactions, through_, now_, now_ + kRetention});
    std::vector<Entry> out;
    for (const Entry& entry : log) EXPECT_TRUE(rewriter.Take(entry, &out).ok());
    rewriter.Finish(&out);
    changed_ = rewriter.changed();
    EXPECT_EQ(WhyNotWhole(out), "");
    EXPECT_EQ(EndAfter(out.back()).last_index, EndAfter(log.back()).last_index);
    EXPECT_EQ(EndAfter(out.back()).next_offset, EndAfter(log.back()).next_offset);
    EXPECT_EQ(FoldOf(out, EndAfter(log.back()).last_index, aborted_),
              FoldOf(log, EndAfter(log.back()).last_index, aborted_));
    return out;
  }
  static std::vector<Offset> Offsets(std::initializer_list<int64_t> offsets) {
    std::vector<Offset> out;
    for (const int64_t offset : offsets) out.emplace_back(offset);
    return out;
  }

  std::vector<Entry> log_;
  LogEnd end_;
  Term term_{1};
  std::set<ProducerPair> aborted_;
  WallTime now_{100};
  Index through_;
  bool changed_ = false;
};

TEST_F(SegmentRewriterTest, KeepsTheNewestRecordOfEachKeyWithItsOffset) {
  Put({{"a", "1"}, {"b", "1"}, {"a", "2"}});
  Put("c", "1");
  Put({{"b", "2"}, {"d", "1"}});
  const std::vector<Entry> out = Rewrite(log_);
  EXPECT_EQ(OffsetsOf(out), Offsets({2, 3, 4, 5}));
  EXPECT_EQ(out.size(), log_.size()) << "each entry has a record left";
}

TEST_F(SegmentRewriterTest, AnEntryWithoutRecordsIsCoveredByTheOneBeforeIt) {
  Put("a", "1");
  Put({{"b", "1"}, {"b", "2"}});
  Put("b", "3");
  const std::vector<Entry> out = Rewrite(log_);
  ASSERT_EQ(out.size(), 3u);
  EXPECT_EQ(out[1].header.first_index, Index{2});
  EXPECT_EQ(out[1].header.last_index, Index{3});
  EXPECT_EQ(out[1].header.last_offset, Offset{2});
  EXPECT_EQ(out[1].header.flags, kEntryFlagCompacted);
  EXPECT_EQ(out[2].frame.view(), log_[3].frame.view());
}

// Kafka and the mirror count the offsets of a batch in an int32.
TEST_F(SegmentRewriterTest, NoFrameCoversMoreOffsetsThanABatchCanCount) {
  Put("a", "1");
  EntryHeader gap = KeyedEntry(kGroup, end_, term_, {{"b", "1"}}).header;
  gap.last_offset = gap.base_offset + (INT32_MAX - 1);
  Add(FrameBuffer::Copy(EmptyRecordBatch(INT32_MAX - 1)).Seal(gap));
  for (const Entry& entry : Rewrite(log_))
    EXPECT_LE(entry.header.next_offset() - entry.header.base_offset, INT32_MAX);
}

TEST_F(SegmentRewriterTest, NoFrameCoversTwoTerms) {
  Put("a", "1");
  Put("b", "1");
  Barrier();
  Put("b", "2");
  Put("b", "3");
  Put("c", "1");
  Put("b", "4");
  const std::vector<Entry> out = Rewrite(log_);
  ASSERT_EQ(out.size(), 5u);
  EXPECT_EQ(out[1].header.last_index, Index{3}) << "a, and what b was in the first term";
  EXPECT_EQ(out[2].header.first_index, Index{4}) << "the barrier, and what b was then";
  EXPECT_EQ(out[2].header.last_index, Index{6});
  EXPECT_EQ(out[2].header.term, Term{2});
  EXPECT_EQ(out[2].header.base_offset, Offset{2});
  EXPECT_EQ(out[2].header.last_offset, Offset{3});
}

TEST_F(SegmentRewriterTest, SegmentsBecomeOne) {
  Put("a", "1");
  Roll();
  Put("b", "1");
  Roll();
  Put("a", "2");
  const std::vector<Entry> out = Rewrite(log_);
  size_t starts = 0;
  for (const Entry& entry : out)
    if (entry.header.kind == EntryKind::kMeta && IsSegmentStart(entry.payload())) ++starts;
  EXPECT_EQ(starts, 1u);
  EXPECT_EQ(OffsetsOf(out), Offsets({1, 2}));
}

TEST_F(SegmentRewriterTest, ATombstoneStaysForItsTimeAndGoesThen) {
  Put("a", "1");
  Delete("a");
  Put("b", "1");
  const std::vector<Entry> first = Rewrite(log_);
  EXPECT_EQ(OffsetsOf(first), Offsets({1, 2})) << "the pass that first sees it keeps it";
  now_ = WallTime{100 + kRetention - 1};
  const std::vector<Entry> second = Rewrite(first, through_);
  EXPECT_EQ(OffsetsOf(second), Offsets({1, 2}));
  EXPECT_FALSE(changed_) << "its time was given once";
  now_ = WallTime{100 + kRetention};
  EXPECT_EQ(OffsetsOf(Rewrite(second, through_)), Offsets({2}));
}

TEST_F(SegmentRewriterTest, WhatTheMapHasNoRoomForStaysForTheNextPass) {
  for (int i = 0; i < 3; ++i)
    for (const char* key : {"a", "b", "c", "d"}) Put(key, std::to_string(i));
  const std::vector<Entry> first = Rewrite(log_, Index{0}, 3);
  EXPECT_EQ(through_, Index{4}) << "a, b and c";
  EXPECT_EQ(OffsetsOf(first).size(), 12u) << "nothing is newer up to there";
  std::vector<Entry> next = first;
  for (int passes = 0; through_ < end_.last_index; ++passes) {
    ASSERT_LT(passes, 6);
    next = Rewrite(next, through_, 3);
  }
  EXPECT_EQ(OffsetsOf(next), Offsets({8, 9, 10, 11}));
}

TEST_F(SegmentRewriterTest, OfTransactionsOnlyWhatWasCommittedCounts) {
  const ProducerPair first{1, 0}, second{1, 1};
  Put("a", "1");
  PutIn(first, "a", "wrong");
  PutIn(first, "b", "wrong");
  End(first, TransactionOutcome::kAborted);
  PutIn(second, "b", "1");
  Put("b", "2");
  PutIn(second, "c", "1");
  End(second, TransactionOutcome::kCommitted);
  const std::vector<Entry> out = Rewrite(log_);
  EXPECT_EQ(OffsetsOf(out), Offsets({0, 5, 6})) << "a's newest is the one before the aborted one";
  EXPECT_EQ(through_, end_.last_index);
  Rewrite(out, through_);
  EXPECT_FALSE(changed_);
}

// What comes behind it may be older than what it will have written.
TEST_F(SegmentRewriterTest, EndsWhereAnOpenTransactionBegins) {
  const ProducerPair aborted{1, 0}, open{2, 0};
  Put("a", "1");
  PutIn(aborted, "a", "wrong");
  Put("a", "2");
  PutIn(open, "a", "3");
  End(aborted, TransactionOutcome::kAborted);
  Put("a", "4");
  EXPECT_EQ(OffsetsOf(Rewrite(log_)), Offsets({2, 3, 4, 5})) << "the marker is beyond the end";
  EXPECT_EQ(through_, Index{4});
  End(open, TransactionOutcome::kCommitted);
  EXPECT_EQ(OffsetsOf(Rewrite(log_)), Offsets({5}));
}

TEST_F(SegmentRewriterTest, RecordsWithoutAKeyAndRecordedLossesStay) {
  RecordBatchBuilder builder;
  ASSERT_TRUE(builder.Add(WallTime{1}, std::nullopt, "x").ok());
  EntryHeader header = KeyedEntry(kGroup, end_, term_, {{"a", "3"}}).header;
  Add(FrameBuffer::Copy(*builder.Build()).Seal(header));
  header = TrimEntry(kGroup, end_, term_, Offset{0}).header;
  Add(FrameBuffer::Copy(EncodeMeta(RecordedLoss{Index{2}, Term{1}, 1})).Seal(header));
  Put("a", "1");
  EXPECT_EQ(Rewrite(log_).size(), log_.size());
  EXPECT_FALSE(changed_);
}

}  // namespace
}  // namespace varve::storage
