#include "common/record/record_batch_thin.h"

#include <gtest/gtest.h>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/record/record_batch_layout.h"
#include "tests/support/common/sample_batches.h"

namespace varve {
namespace {

using testing::BatchOf;
using testing::GoldenRecords;
using testing::kAllCodecs;

constexpr WallTime kHorizon{5'000'000};

Record Put(int key, std::string value) {
  Record out;
  out.timestamp = WallTime{1000 + key};
  out.key = std::to_string(key);
  out.value = std::move(value);
  out.headers = {{"h", "x"}, {"n", std::nullopt}};
  return out;
}
Record Tombstone(int key) {
  Record out = Put(key, "");
  out.value.reset();
  return out;
}
RecordBatchView View(const std::string& batch) { return *RecordBatchView::Parse(batch); }

struct Found {
  Offset offset;
  Record record;
  bool operator==(const Found&) const = default;
};
std::vector<Found> Read(const std::string& batch) {
  std::vector<Found> out;
  RecordBatchReader reader(View(batch));
  while (const RecordView* record = reader.Next())
    out.push_back({record->offset, CopyRecord(*record)});
  EXPECT_TRUE(reader.status().ok()) << reader.status();
  return out;
}

TEST(ThinRecordBatch, KeepsOffsetsTimestampsHeadersAndProducer) {
  for (const Codec codec : kAllCodecs) {
    SCOPED_TRACE(CodecName(codec));
    const std::vector<Record> records = {Put(0, "a"), Put(1, "b"), Put(2, "c"), Put(3, "d")};
    BatchOptions options;
    options.codec = codec;
    options.producer_id = 7;
    options.producer_epoch = 1;
    options.base_sequence = 40;
    std::string batch = BatchOf(records, options);
    StampBatch(batch.data(), Offset{100}, 3);
    const auto thin = ThinRecordBatch(View(batch), kHorizon, [](const RecordView& record) {
      return record.offset == Offset{101} || record.offset == Offset{102};
    });
    ASSERT_TRUE(thin.ok()) << thin.status();
    EXPECT_EQ(thin->kept, 2u);
    EXPECT_EQ(thin->removed, 2u);
    const std::vector<Found> wanted = {{Offset{101}, records[1]}, {Offset{102}, records[2]}};
    EXPECT_EQ(Read(thin->bytes), wanted);
    const RecordBatchView view = View(thin->bytes);
    EXPECT_TRUE(view.crc_ok());
    EXPECT_EQ(view.codec(), codec);
    EXPECT_EQ(view.last_offset(), Offset{103});
    EXPECT_EQ(view.max_timestamp(), records[2].timestamp);
    EXPECT_EQ(view.producer_id(), 7);
    EXPECT_EQ(view.base_sequence(), 40);
    EXPECT_EQ(view.leader_epoch(), 3);
    EXPECT_FALSE(view.has_delete_horizon());
  }
}

TEST(ThinRecordBatch, LeavesABatchAloneOfWhichEverythingOrNothingStays) {
  const std::string batch = BatchOf(GoldenRecords());
  const auto all = ThinRecordBatch(View(BatchOf({Put(1, "a")})), kHorizon,
                                   [](const RecordView&) { return true; });
  ASSERT_TRUE(all.ok()) << all.status();
  EXPECT_EQ(all->kept, 1u);
  EXPECT_TRUE(all->bytes.empty());
  const auto none = ThinRecordBatch(View(batch), kHorizon, [](const RecordView&) { return false; });
  ASSERT_TRUE(none.ok()) << none.status();
  EXPECT_EQ(none->kept, 0u);
  EXPECT_EQ(none->removed, GoldenRecords().size());
  EXPECT_TRUE(none->bytes.empty());
}

TEST(ThinRecordBatch, GivesTombstonesTheirTimeOnce) {
  const std::vector<Record> records = {Put(0, "a"), Tombstone(1), Put(2, "c")};
  const std::string batch = BatchOf(records);
  EXPECT_EQ(DeleteHorizonOf(View(batch)), std::nullopt);
  const auto keep_all = [](const RecordView&) { return true; };
  const auto first = ThinRecordBatch(View(batch), kHorizon, keep_all);
  ASSERT_TRUE(first.ok()) << first.status();
  EXPECT_EQ(DeleteHorizonOf(View(first->bytes)), kHorizon);
  EXPECT_EQ(Read(first->bytes), Read(batch)) << "timestamps are as they were";
  EXPECT_TRUE(View(first->bytes).crc_ok());

  const auto again = ThinRecordBatch(View(first->bytes), kHorizon + 1000, keep_all);
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_TRUE(again->bytes.empty()) << "the first time counts";
  const auto less = ThinRecordBatch(View(first->bytes), kHorizon + 1000,
                                    [](const RecordView& r) { return r.offset != Offset{0}; });
  ASSERT_TRUE(less.ok()) << less.status();
  EXPECT_EQ(DeleteHorizonOf(View(less->bytes)), kHorizon);
  EXPECT_EQ(Read(less->bytes).size(), 2u);
}

TEST(ThinRecordBatch, SaysWhatIsWrongWithTheRecords) {
  std::string batch = BatchOf({Put(1, "a"), Put(2, "b")});
  StoreBig(batch.data() + batch_layout::kRecordCountAt, int32_t{3});
  const auto thin = ThinRecordBatch(View(batch), kHorizon, [](const RecordView&) { return true; });
  EXPECT_EQ(ReasonOf(thin.status()), Reason::INVALID_BATCH);
}

TEST(WidenRecordBatch, StandsForMoreOffsets) {
  const std::string batch = BatchOf({Put(1, "a"), Put(2, "b")}, {.codec = Codec::kLz4});
  const std::string wide = WidenRecordBatch(batch, 41);
  EXPECT_TRUE(View(wide).crc_ok());
  EXPECT_EQ(View(wide).last_offset(), Offset{41});
  EXPECT_EQ(Read(wide), Read(batch));
}

TEST(EmptyRecordBatch, IsReadAsOneWithoutRecords) {
  const std::string empty = EmptyRecordBatch(9);
  EXPECT_EQ(empty.size(), kBatchHeaderBytes);
  EXPECT_TRUE(View(empty).crc_ok());
  EXPECT_EQ(View(empty).last_offset(), Offset{9});
  EXPECT_EQ(View(empty).producer_id(), kNoProducerId);
  EXPECT_TRUE(Read(empty).empty());
}

}  // namespace
}  // namespace varve
