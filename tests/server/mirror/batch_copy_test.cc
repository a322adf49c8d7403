// Responses as Kafka sends them, with aborted transactions, markers and compacted batches.
#include "server/mirror/batch_copy.h"

#include <gmock/gmock.h>

#include "common/base/strings.h"
#include "common/record/record_batch_builder.h"
#include "common/record/record_batch_thin.h"

namespace varve::server::mirror {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

// The records are named after their offsets.
std::string SourceBatch(int64_t base, int count, int64_t producer = kNoProducerId,
                        const std::string& prefix = "r") {
  BatchOptions options{.producer_id = producer, .transactional = producer != kNoProducerId};
  options.codec = Codec::kGzip;
  RecordBatchBuilder builder(options);
  for (int i = 0; i < count; ++i)
    EXPECT_TRUE(builder.Add(WallTime(1000 + base + i), "key", StrCat(prefix, base + i)).ok());
  std::string batch = *builder.Build();
  StampBatch(batch.data(), Offset(base), 3);
  return batch;
}

// Kafka's marker has a value of six bytes.
std::string SourceMarker(int64_t offset, int64_t producer, bool commits) {
  RecordBatchBuilder builder(
      {.producer_id = producer, .producer_epoch = 0, .transactional = true, .control = true});
  EXPECT_TRUE(builder.Add(WallTime(1), std::string{0, 0, 0, commits}, std::string(6, '\0')).ok());
  std::string batch = *builder.Build();
  StampBatch(batch.data(), Offset(offset), 3);
  return batch;
}

CopyPosition At(int64_t offset) { return {Offset(offset), Offset(offset)}; }

CopyStep CopyOf(std::string bytes, const CopyPosition& from,
                std::vector<SourceRecords::Aborted> aborted = {}) {
  return CopyBatches({SharedBytes::Take(std::move(bytes)), std::move(aborted), Offset(INT64_MAX)},
                     from);
}

// Also checks that the batches are whole, contiguous, and of no producer.
std::vector<std::string> CopiedValues(const CopyStep& step) {
  std::vector<std::string> values;
  Offset end = step.batches.empty() ? step.next.end : step.batches.front().base;
  for (const CopiedBatch& copied : step.batches) {
    const RecordBatchView batch = *RecordBatchView::Parse(copied.frame.payload_view());
    EXPECT_TRUE(batch.crc_ok() && !batch.is_transactional() &&
                batch.producer_id() == kNoProducerId);
    EXPECT_EQ(batch.base_offset(), std::exchange(end, end + copied.width));
    EXPECT_EQ(batch.last_offset() + 1, end);
    RecordBatchReader reader(batch);
    while (const RecordView* record = reader.Next()) {
      EXPECT_EQ(*record->value, StrCat("r", record->offset));
      EXPECT_EQ(record->timestamp, WallTime(1000 + record->offset.value()));
      values.emplace_back(*record->value);
    }
    EXPECT_TRUE(reader.status().ok());
  }
  EXPECT_EQ(end, step.next.end);
  return values;
}

TEST(BatchCopyTest, InterleavedAbortsAndMarkersBecomeGaps) {
  const std::string log = SourceBatch(0, 2, 7) + SourceBatch(2, 1, 8) + SourceBatch(3, 1) +
                          SourceBatch(4, 1, 7) + SourceMarker(5, 7, false) +
                          SourceMarker(6, 8, true) + SourceBatch(7, 1, 7) + SourceBatch(8, 2, 8) +
                          SourceMarker(10, 7, true) + SourceMarker(11, 8, false);
  const CopyStep step = CopyOf(log, At(0), {{8, 8}, {0, 7}});
  EXPECT_THAT(CopiedValues(step), ElementsAre("r2", "r3", "r7"));
  EXPECT_EQ(step.next.end, Offset(12));
  EXPECT_FALSE(step.problem || step.has_holes);
  // A fetch that begins inside an aborted transaction.
  EXPECT_THAT(
      CopiedValues(CopyOf(SourceBatch(4, 1, 7) + SourceMarker(5, 7, false), At(4), {{0, 7}})),
      IsEmpty());
}

TEST(BatchCopyTest, RecordsStayCompressedAndAPartialBatchWaits) {
  const std::string batch = SourceBatch(0, 50);
  const CopyStep step = CopyOf(batch + SourceBatch(50, 5).substr(0, 70), At(0));
  ASSERT_EQ(step.batches.size(), 1u);
  EXPECT_EQ(step.batches[0].frame.payload_view().substr(kBatchHeaderBytes),
            batch.substr(kBatchHeaderBytes));
  EXPECT_TRUE(step.next.end == Offset(50) && !step.problem);
}

TEST(BatchCopyTest, SmallBatchesAreJoinedAndLargeOnesAreNot) {
  std::string log;
  for (int i = 0; i < 5'000; ++i) log += SourceBatch(2 * i, 1);
  const std::string large = SourceBatch(10'000, 2'000);
  const CopyStep step = CopyOf(log + large + SourceBatch(12'000, 1), At(0));
  EXPECT_EQ(CopiedValues(step).size(), 7'001u);
  ASSERT_EQ(step.batches.size(), 5u);
  EXPECT_EQ(step.batches[3].frame.payload_view().substr(kBatchHeaderBytes),
            large.substr(kBatchHeaderBytes));
  const RecordBatchView joined = *RecordBatchView::Parse(step.batches[2].frame.payload_view());
  EXPECT_TRUE(joined.codec() == Codec::kGzip && joined.max_timestamp() == WallTime(10'998));
}

TEST(BatchCopyTest, CompactedAndOverlappingBatchesKeepTheirOffsets) {
  const std::string whole = SourceBatch(0, 6);
  const std::string thinned =
      ThinRecordBatch(*RecordBatchView::Parse(whole), WallTime(0), [](const RecordView& record) {
        return record.offset.value() % 2 == 0;
      })->bytes;
  const int64_t far = int64_t{5} << 31;
  const CopyStep step = CopyOf(thinned + SourceBatch(far, 1), At(1));
  EXPECT_THAT(CopiedValues(step), ElementsAre("r2", "r4", StrCat("r", far)));
  EXPECT_TRUE(step.has_holes);
  EXPECT_THAT(CopiedValues(CopyOf(thinned, At(5))), IsEmpty());
  EXPECT_EQ(CopyGap(At(0), Offset(far)).next.end, Offset(far));
  EXPECT_EQ(CopyGap(At(0), Offset(int64_t{1} << 60)).problem->code, kSourceInvalid);
}

TEST(BatchCopyTest, AnInvalidBatchStopsBehindTheValidOnes) {
  std::string damaged = SourceBatch(1, 1);
  damaged.back() ^= 1;
  std::string old = SourceBatch(1, 1);
  old[16] = 1;
  std::string huge = SourceBatch(1, 1);
  huge[8] = 0x10;
  std::string garbled = SourceBatch(1, 1);
  garbled[kBatchHeaderBytes] ^= 1;
  StampProducer(&garbled, kNoProducerId, kNoProducerEpoch, kNoSequence);  // It computes the CRC.
  for (const std::string& bad : {damaged, old, huge, garbled, SourceBatch(0, 2)}) {
    const CopyStep step = CopyOf(SourceBatch(0, 1) + bad + SourceBatch(2, 1), At(0));
    EXPECT_THAT(CopiedValues(step), ElementsAre("r0"));
    ASSERT_TRUE(step.problem && step.problem->code == kSourceInvalid);
    EXPECT_THAT(step.problem->message, ::testing::HasSubstr("at offset 1 "));
  }
}

// The copy has a record at offset 4 and a gap at 5.
TEST(BatchCopyTest, AReplacedLogIsFoundBeforeAnythingIsAppended) {
  std::vector<RecordDigest> last;
  const std::string original = SourceBatch(4, 1);
  ASSERT_TRUE(AddDigests(*RecordBatchView::Parse(original), Offset(0), Offset(6), &last).ok());
  CopyPosition from{Offset(4), Offset(6), last.back()};
  const std::string next = SourceBatch(6, 1);
  EXPECT_THAT(CopiedValues(CopyOf(original + SourceMarker(5, 7, true) + next, from)),
              ElementsAre("r6"));
  for (const std::string& replaced :
       {SourceBatch(4, 1, kNoProducerId, "other"), SourceBatch(4, 2), SourceMarker(4, 7, true)}) {
    const CopyStep step = CopyOf(replaced + next, from);
    EXPECT_TRUE(step.batches.empty() && step.problem && step.problem->code == kSourceTruncated);
  }
  from.compacted = true;
  EXPECT_THAT(CopiedValues(CopyOf(next, from)), ElementsAre("r6"));
}

}  // namespace
}  // namespace varve::server::mirror
