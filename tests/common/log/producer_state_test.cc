// What a log says of its producers, entry by entry (docs/internals/idempotence.md).
#include "common/log/producer_state.h"

#include <gtest/gtest.h>

#include <limits>

#include "common/base/error.h"
#include "common/log/meta_entry.h"
#include "common/record/record_batch_builder.h"

namespace varve {
namespace {

constexpr GroupId kGroup{70'000};
constexpr int32_t kLastSequence = std::numeric_limits<int32_t>::max();

TEST(SequenceTest, CountsOnFromZeroBehindTheLast) {
  EXPECT_EQ(SequencePlus(0, 5), 5);
  EXPECT_EQ(SequencePlus(kLastSequence, 1), 0);
  EXPECT_EQ(SequencePlus(kLastSequence - 1, 3), 1);
  EXPECT_EQ(SequencePlus(kNoSequence, 1), 0);
  EXPECT_EQ(SequenceDistance(7, 7), 0u);
  EXPECT_EQ(SequenceDistance(kLastSequence, 2), 3u);
  EXPECT_GE(SequenceDistance(7, 6), kSequencesBehind);
  EXPECT_GE(SequenceDistance(2, kLastSequence), kSequencesBehind);
}

// A log of one group that grows; its producers as the fold sees them.
class ProducerFoldTest : public testing::Test {
 protected:
  void Batch(int64_t producer, int16_t epoch, int32_t first, int records, int64_t at_ms) {
    RecordBatchBuilder builder;
    for (int i = 0; i < records; ++i) ASSERT_TRUE(builder.Add(WallTime{5}, {}, "v").ok());
    builder.SetProducer(producer, epoch, first);
    Add(EntryKind::kData, *builder.Build(), records, at_ms);
  }
  void Expire(int64_t idle_since_ms, int64_t at_ms) {
    Add(EntryKind::kMeta, EncodeMeta(ProducerExpiry{WallTime{idle_since_ms}}), 0, at_ms);
  }
  [[nodiscard]] std::optional<ProducerState> Find(int64_t producer) const {
    return FindProducer(state.items(), producer);
  }

  DerivedState state{kGroup, AllStateFolds()};

 private:
  void Add(EntryKind kind, const std::string& payload, int records, int64_t at_ms) {
    EntryHeader header;
    header.kind = kind;
    header.group = kGroup;
    header.first_index = header.last_index = state.position().index + 1;
    header.term = Term{1};
    header.base_offset = state.position().next_offset;
    header.last_offset = header.base_offset + (records - 1);
    header.append_time = WallTime{at_ms};
    const absl::Status applied = state.Apply(FrameBuffer::Copy(payload).Seal(header));
    ASSERT_TRUE(applied.ok()) << applied;
  }
};

TEST_F(ProducerFoldTest, RemembersTheNewestFiveBatches) {
  for (int i = 0; i < 7; ++i) Batch(9, 0, i * 3, 3, 100 + i);
  const auto state = Find(9);
  ASSERT_TRUE(state.has_value());
  ASSERT_EQ(state->batches.size(), 5u);
  EXPECT_EQ(state->batches.front(), (RememberedBatch{6, 8, Offset{6}, WallTime{102}}));
  EXPECT_EQ(state->batches.back(), (RememberedBatch{18, 20, Offset{18}, WallTime{106}}));
  EXPECT_EQ(state->last_append, WallTime{106});
  EXPECT_NE(state->Find({9, 0, 6, 8}), nullptr);
  EXPECT_EQ(state->Find({9, 0, 6, 7}), nullptr);
}

TEST_F(ProducerFoldTest, BatchesWithoutAProducerLeaveNoTrace) {
  Batch(kNoProducerId, kNoProducerEpoch, kNoSequence, 2, 100);
  EXPECT_EQ(state.digest(), EmptyStateDigest());
}

TEST_F(ProducerFoldTest, AnotherEpochBeginsAnew) {
  Batch(9, 0, 0, 4, 100);
  Batch(9, 3, 0, 1, 101);
  const auto state = Find(9);
  EXPECT_EQ(state->epoch, 3);
  EXPECT_EQ(state->batches.size(), 1u);
}

TEST_F(ProducerFoldTest, ABatchMayGoOnBehindTheLastSequence) {
  Batch(9, 0, kLastSequence - 1, 4, 100);
  EXPECT_EQ(Find(9)->batches.back().last_sequence, 1);
}

TEST_F(ProducerFoldTest, AnExpiryForgetsWhoWasIdle) {
  Batch(1, 0, 0, 1, 100);
  Batch(2, 0, 0, 1, 200);
  const StateDigest both = state.digest();
  Expire(200, 300);
  EXPECT_FALSE(Find(1).has_value());
  EXPECT_TRUE(Find(2).has_value());
  Batch(1, 0, 0, 1, 100);
  EXPECT_NE(state.digest(), both) << "its offset is another one";
}

TEST_F(ProducerFoldTest, TheStateComesBackFromItsBytes) {
  for (int producer = 0; producer < 20; ++producer) Batch(producer, 1, 0, producer + 1, 100);
  DerivedState again(kGroup, AllStateFolds());
  ASSERT_TRUE(again.Decode(state.Encode()).ok());
  EXPECT_EQ(again.digest(), state.digest());
  EXPECT_EQ(FindProducer(again.items(), 7), Find(7));
}

TEST(ProducerStateTest, EveryOtherValueIsRefused) {
  ProducerState state;
  state.epoch = 4;
  state.Add({9, 4, 0, 2}, Offset{7}, WallTime{8});
  const std::string good = EncodeProducer(state);
  ASSERT_EQ(*DecodeProducer(good), state);
  for (size_t n = 0; n < good.size(); ++n) {
    const auto cut = DecodeProducer(std::string_view(good).substr(0, n));
    // Without its only batch it is a state as well.
    EXPECT_EQ(cut.ok(), n == 28) << n;
  }
  std::string six = good;
  for (int i = 0; i < 5; ++i) six += good.substr(28);
  EXPECT_EQ(ReasonOf(DecodeProducer(six).status()), Reason::DATA_LOSS);
  std::string negative = good;
  negative[1] = '\x80';
  EXPECT_EQ(ReasonOf(DecodeProducer(negative).status()), Reason::DATA_LOSS);
  std::string reserved = good;
  reserved[2] = 1;
  EXPECT_EQ(ReasonOf(DecodeProducer(reserved).status()), Reason::DATA_LOSS);
}

}  // namespace
}  // namespace varve
