#include "client/consumer/reader_inbox.h"

#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "client/consumer/read_end.h"
#include "common/record/record_batch_builder.h"
#include "common/record/record_batch_thin.h"

namespace varve::client {
namespace {

using std::chrono::milliseconds;

const TopicPartition kFirstPartition{"t", 0};

class ReaderInboxTest : public ::testing::Test {
 protected:
  ReaderInboxTest() {
    inbox_.OnBadData([this](ReadEpoch epoch) { bad_ = epoch; });
    epoch_ = inbox_.Assign({{kFirstPartition, StartPosition::Start()}})[0];
  }
  static std::string Batch(int64_t base, int records, Codec codec = Codec::kNone) {
    RecordBatchBuilder builder(BatchOptions{.codec = codec});
    for (int i = 0; i < records; ++i) {
      EXPECT_TRUE(builder.Add(WallTime{1}, std::nullopt, std::to_string(base + i)).ok());
    }
    std::string batch = *builder.Build();
    StampBatch(batch.data(), Offset{base}, 1);
    return batch;
  }
  void Opened(int64_t offset) { inbox_.Push({epoch_, nullptr, 0, offset, Status(), ""}); }
  void Push(const std::string& batches, int64_t next, uint32_t records = 10) {
    inbox_.Push(
        {epoch_, std::make_shared<const std::string>(batches), records, next, Status(), "b"});
  }
  Result<Records> Poll() { return inbox_.Poll(milliseconds(0)); }

  int64_t returned_bytes_ = 0;
  ReadEpoch bad_ = 0;
  ReaderInbox inbox_{
      1 << 20, [this](const std::string&, int64_t bytes, int64_t) { returned_bytes_ += bytes; }};
  ReadEpoch epoch_ = 0;
};

TEST_F(ReaderInboxTest, RecordsBeforeThePositionAskedForAreLeftOut) {
  Opened(13);
  Push(Batch(10, 10), 20);
  const auto records = Poll();
  ASSERT_TRUE(records.ok());
  ASSERT_EQ(records->size(), 7u);
  EXPECT_EQ((*records)[0].offset, 13);
  EXPECT_EQ((*records)[0].value, "13");
  EXPECT_EQ((*records)[0].topic, "t");
  EXPECT_EQ(inbox_.positions()[0].next_offset, 20);
}

// Whoever goes on from there must not begin anew because no broker had answered yet.
TEST_F(ReaderInboxTest, AnOffsetThatIsAskedForIsThePosition) {
  EXPECT_EQ(inbox_.positions()[0].next_offset, -1) << "where the log starts is not known";
  inbox_.Assign({{kFirstPartition, StartPosition::Offset(40, 3)}});
  EXPECT_EQ(inbox_.positions()[0].next_offset, 40);
  EXPECT_EQ(inbox_.positions()[0].leader_epoch, 3u);
  inbox_.Seek(kFirstPartition, StartPosition::Offset(7));
  EXPECT_EQ(inbox_.positions()[0].next_offset, 7);
  inbox_.Seek(kFirstPartition, StartPosition::End());
  EXPECT_EQ(inbox_.positions()[0].next_offset, -1);
}

TEST_F(ReaderInboxTest, EveryCodecIsRead) {
  Opened(0);
  int64_t base = 0;
  for (const Codec codec :
       {Codec::kNone, Codec::kGzip, Codec::kSnappy, Codec::kLz4, Codec::kZstd}) {
    Push(Batch(base, 10, codec), base + 10);
    base += 10;
  }
  const auto records = Poll();
  ASSERT_TRUE(records.ok());
  ASSERT_EQ(records->size(), 50u);
  for (size_t i = 0; i < 50; ++i) EXPECT_EQ((*records)[i].value, std::to_string(i));
}

TEST_F(ReaderInboxTest, CreditComesBackOnceForWhatWasPolledAndForWhatASeekDropped) {
  Opened(10);
  const std::string batch = Batch(10, 10);
  Push(batch, 20);
  EXPECT_EQ(returned_bytes_, 0);
  ASSERT_EQ(Poll()->size(), 10u);
  EXPECT_EQ(returned_bytes_, static_cast<int64_t>(batch.size()));
  Push(Batch(20, 10), 30);
  const auto moved = inbox_.Seek(kFirstPartition, StartPosition::Start());
  ASSERT_TRUE(moved);
  EXPECT_EQ(returned_bytes_, 2 * static_cast<int64_t>(batch.size()));
  EXPECT_EQ(Poll()->size(), 0u);
  Push(Batch(30, 10), 40);  // still of the old epoch
  EXPECT_EQ(returned_bytes_, 3 * static_cast<int64_t>(batch.size()));
  EXPECT_EQ(Poll()->size(), 0u);
}

TEST_F(ReaderInboxTest, ADamagedBatchIsReportedAfterTheRecordsBeforeIt) {
  Opened(0);
  std::string bad = Batch(10, 10);
  bad.back() ^= 1;
  Push(Batch(0, 10) + bad, 20);
  auto records = Poll();
  ASSERT_TRUE(records.ok());
  EXPECT_EQ(records->size(), 10u);
  records = Poll();
  ASSERT_FALSE(records.ok());
  EXPECT_EQ(records.status().reason(), "CORRUPT_BATCH");
  EXPECT_EQ(records.status().Detail("topic"), "t");
  EXPECT_EQ(records.status().Detail("partition"), "0");
  EXPECT_EQ(bad_, epoch_);
  EXPECT_EQ(inbox_.positions()[0].next_offset, 10);
  EXPECT_TRUE(Poll().ok()) << "reported once";
  Push(Batch(20, 10), 30);  // was on its way
  Opened(30);
  EXPECT_TRUE(Poll()->empty());
  EXPECT_EQ(inbox_.positions()[0].next_offset, 10);
}

TEST_F(ReaderInboxTest, NothingAtOrBehindTheStopIsReturned) {
  Opened(0);
  inbox_.StopAt(kFirstPartition, 7);
  EXPECT_FALSE(inbox_.AtStop());
  Push(Batch(0, 10), 10);
  EXPECT_EQ(Poll()->size(), 7u);
  EXPECT_TRUE(inbox_.AtStop());
  EXPECT_EQ(inbox_.positions()[0].next_offset, 7);
}

TEST_F(ReaderInboxTest, AReadThatCompactionKeepsOvertakingFailsInsteadOfEnding) {
  StopRenewal renewal;
  inbox_.OnRenewStop([&](const StopRenewal& due) { renewal = due; });
  Opened(0);
  inbox_.StopAt(kFirstPartition, 1);
  for (int64_t stop = 1; stop <= kMostReadRounds; ++stop) {
    std::string removed = EmptyRecordBatch(0);
    StampBatch(removed.data(), Offset{stop - 1}, 1);
    Push(removed, stop, 0);
    ASSERT_TRUE(Poll().ok());
    EXPECT_FALSE(inbox_.AtStop());
    ASSERT_TRUE(inbox_.AwaitsRenewal(renewal));
    inbox_.FinishRenewal(renewal, stop + 1);
  }
  const Status overtaken = Poll().status();
  EXPECT_EQ(overtaken.reason(), "DEADLINE_EXCEEDED");
  EXPECT_FALSE(overtaken.retryable());
  EXPECT_FALSE(inbox_.AtStop());
}

// Whoever commits the position would lose what was left out: the stop is at an open transaction,
// which is committed before the reader ends.
TEST_F(ReaderInboxTest, ThePositionDoesNotPassTheStop) {
  Opened(0);
  inbox_.StopAt(kFirstPartition, 7);
  Push(Batch(0, 7), 7);
  Push(Batch(7, 3), 10);
  Opened(11);
  EXPECT_EQ(Poll()->size(), 7u);
  EXPECT_EQ(inbox_.positions()[0].next_offset, 7);
  Opened(12);
  EXPECT_EQ(Poll()->size(), 0u);
  EXPECT_EQ(inbox_.positions()[0].next_offset, 7);
}

TEST_F(ReaderInboxTest, NewsOfASilentStreamDoesNotPileUpAndMovesThePosition) {
  for (int i = 0; i < 1'000; ++i) Opened(i);
  EXPECT_EQ(Poll()->size(), 0u);
  EXPECT_EQ(inbox_.positions()[0].next_offset, 999);
}

// A group would never be at the end of a partition that ends with an aborted transaction.
TEST_F(ReaderInboxTest, TakeTellsOfOffsetsWithoutRecords) {
  Opened(0);
  Push(Batch(0, 10), 12);
  std::vector<ReaderPosition> reached;
  EXPECT_EQ(inbox_.Take(&reached)->size(), 10u);
  ASSERT_EQ(reached.size(), 1u);
  EXPECT_EQ(reached[0].partition, kFirstPartition);
  EXPECT_EQ(reached[0].next_offset, 12);
  reached.clear();
  Opened(15);
  EXPECT_EQ(inbox_.Take(&reached)->size(), 0u);
  ASSERT_EQ(reached.size(), 1u);
  EXPECT_EQ(reached[0].next_offset, 15);
  reached.clear();
  EXPECT_EQ(inbox_.Take(&reached)->size(), 0u);
  EXPECT_TRUE(reached.empty());
}

TEST_F(ReaderInboxTest, TroubleIsToldOnlyWhenNothingCame) {
  Opened(0);
  inbox_.SetTrouble(Status(StatusParts{.reason = "UNAVAILABLE", .retryable = true}));
  Push(Batch(0, 1), 1);
  EXPECT_TRUE(Poll().ok());
  EXPECT_EQ(Poll().status().reason(), "UNAVAILABLE");
}

TEST_F(ReaderInboxTest, ALimitedPollLeavesTheRestOfABatchForTheNext) {
  inbox_.SetMaxRecords(4);
  Opened(0);
  Push(Batch(0, 10, Codec::kLz4), 11);
  Opened(11);
  std::string damaged = Batch(16, 1);
  damaged.back() ^= 1;
  Push(Batch(11, 5) + damaged, 17);
  std::string values;
  for (const int64_t position : {4, 8, 13, 16}) {
    const Result<Records> records = Poll();
    for (const ReadRecord& record : *records) values += std::string(*record.value) + " ";
    EXPECT_EQ(inbox_.positions()[0].next_offset, position);
  }
  EXPECT_EQ(values, "0 1 2 3 4 5 6 7 8 9 11 12 13 14 15 ");
  EXPECT_EQ(inbox_.records_returned(), 15u);
  EXPECT_EQ(Poll().status().reason(), "CORRUPT_BATCH");
}

TEST_F(ReaderInboxTest, ADefaultLimitYieldsToTheProgramsOwn) {
  Opened(0);
  Push(Batch(0, 30), 30, 30);
  EXPECT_EQ(inbox_.Take(nullptr, SIZE_MAX, 3)->size(), 3u);
  EXPECT_EQ(inbox_.Take(nullptr, 10)->size(), 10u);
  inbox_.SetMaxRecords(5);
  EXPECT_EQ(inbox_.Take(nullptr, SIZE_MAX, 3)->size(), 5u);
  EXPECT_EQ(inbox_.Take(nullptr, 10)->size(), 5u);
}

TEST_F(ReaderInboxTest, ASeekDropsTheRestOfABatch) {
  inbox_.SetMaxRecords(4);
  Opened(0);
  Push(Batch(0, 10), 10);
  EXPECT_EQ(Poll()->size(), 4u);
  inbox_.Seek(kFirstPartition, StartPosition::Offset(1));
  EXPECT_TRUE(Poll()->empty());
}

TEST_F(ReaderInboxTest, APauseOfEverythingKeepsTheItemsAndTheirCredit) {
  Opened(0);
  Push(Batch(0, 10), 10);
  inbox_.Pause(kFirstPartition, true);
  Push(Batch(10, 10), 20);
  Opened(21);
  EXPECT_TRUE(inbox_.SuspendPaused({1 << 20, 20}).empty());
  EXPECT_TRUE(Poll()->empty());
  EXPECT_EQ(inbox_.positions()[0].next_offset, 0);
  EXPECT_EQ(returned_bytes_, 0);
  inbox_.Pause(kFirstPartition, false);
  EXPECT_EQ(Poll()->size(), 20u);
  EXPECT_EQ(inbox_.positions()[0].next_offset, 21);
}

TEST_F(ReaderInboxTest, ASuspendedPartitionKeepsOneWindowAndFetchesTheRestAgain) {
  int64_t refetch_from = -1;
  inbox_.OnRefetch([&](ReadEpoch, const StartPosition& from) { refetch_from = from.value; });
  inbox_.Add({"t", 1}, StartPosition::Start());
  inbox_.Pause(kFirstPartition, true);
  Opened(10);
  for (const int64_t base : {10, 20, 30}) Push(Batch(base, 10), base + 10);
  Opened(41);
  const auto received = static_cast<int64_t>(3 * Batch(10, 10).size());
  EXPECT_TRUE(inbox_.SuspendPaused({1 << 20, 100}).empty());
  EXPECT_EQ(inbox_.SuspendPaused({1 << 20, 20}), std::vector{epoch_});
  EXPECT_EQ(returned_bytes_, received);
  EXPECT_TRUE(Poll()->empty());
  EXPECT_EQ(refetch_from, -1);
  inbox_.Pause(kFirstPartition, false);
  EXPECT_EQ(Poll()->size(), 20u);
  EXPECT_EQ(refetch_from, 30);
  EXPECT_EQ(returned_bytes_, received);
}

TEST_F(ReaderInboxTest, AClosedInboxSaysSo) {
  inbox_.Close();
  EXPECT_EQ(inbox_.Poll(std::chrono::seconds(20)).status().reason(), "SHUTTING_DOWN");
}

}  // namespace
}  // namespace varve::client
