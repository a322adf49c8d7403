// What a log says of transactions, entry by entry (docs/internals/transactions.md, "What the log
// says").
#include "common/log/transaction_state.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "common/base/error.h"
#include "common/log/aborted_ranges.h"
#include "common/log/meta_entry.h"
#include "common/log/producer_state.h"
#include "common/record/record_batch_builder.h"

namespace varve {
namespace {

constexpr GroupId kLog{70'000};

// The ranges that reach into [from, to), by their first offset.
std::vector<AbortedRange> AbortedIn(const StateItems& items, Offset from, Offset to) {
  std::vector<AbortedRange> out;
  for (const auto& [key, value] : items.table(StateSection::kAbortedRanges)) {
    const AbortedRange range = DecodeAbortedRange(key, value);
    if (range.pair.exists() && range.first < to && range.marker >= from) out.push_back(range);
  }
  std::sort(out.begin(), out.end(),
            [](const AbortedRange& a, const AbortedRange& b) { return a.first < b.first; });
  return out;
}

class TransactionFoldTest : public testing::Test {
 protected:
  // One record each.
  void Send(const ProducerPair& pair, int32_t sequence = 0, bool transactional = true) {
    RecordBatchBuilder builder({.producer_id = pair.producer,
                                .producer_epoch = pair.epoch,
                                .base_sequence = sequence,
                                .transactional = transactional});
    ASSERT_TRUE(builder.Add(WallTime{5}, {}, "v").ok());
    Add(EntryKind::kData, *builder.Build(), 1);
  }
  void End(const ProducerPair& pair, TransactionOutcome outcome) {
    Add(EntryKind::kData, EncodeMarker({pair, outcome, 1}, WallTime{5}), 1);
  }
  void Trim(int64_t start) { Add(EntryKind::kMeta, EncodeMeta(varve::Trim{Offset(start)}), 0); }

  DerivedState state{kLog, AllStateFolds()};

 private:
  void Add(EntryKind kind, const std::string& payload, int records) {
    EntryHeader header;
    header.kind = kind;
    header.group = kLog;
    header.first_index = header.last_index = state.position().index + 1;
    header.term = Term{1};
    header.base_offset = state.position().next_offset;
    header.last_offset = header.base_offset + (records - 1);
    header.append_time = WallTime{9};
    const absl::Status applied = state.Apply(FrameBuffer::Copy(payload).Seal(header));
    ASSERT_TRUE(applied.ok()) << applied;
  }
};

TEST_F(TransactionFoldTest, TheOldestOpenOneHoldsReadersBack) {
  const ProducerPair a{1, 0}, b{2, 7};
  EXPECT_EQ(FirstOpenTransaction(state.items()), std::nullopt);
  Send({3, 0}, 0, /*transactional=*/false);
  Send(a);
  Send(b);
  Send(a, 1);
  EXPECT_EQ(FirstOpenTransaction(state.items()), (OpenTransaction{a, Offset{1}, WallTime{9}}));
  EXPECT_EQ(FindOpenTransaction(state.items(), 2), (OpenTransaction{b, Offset{2}, WallTime{9}}));
  End(a, TransactionOutcome::kCommitted);
  EXPECT_EQ(FirstOpenTransaction(state.items())->first_offset, Offset{2});
  End(b, TransactionOutcome::kAborted);
  EXPECT_EQ(FirstOpenTransaction(state.items()), std::nullopt);
}

TEST_F(TransactionFoldTest, OnlyWhatWasAbortedIs) {
  Send({1, 0});
  End({1, 0}, TransactionOutcome::kAborted);
  Send({1, 1});
  End({1, 1}, TransactionOutcome::kCommitted);
  Send({1, 2});
  Send({1, 2}, 1);
  End({1, 2}, TransactionOutcome::kAborted);
  const StateItems& items = state.items();
  EXPECT_TRUE(IsAborted(items, {1, 0}, Offset{0}));
  EXPECT_FALSE(IsAborted(items, {1, 1}, Offset{2}));
  EXPECT_TRUE(IsAborted(items, {1, 2}, Offset{4}));
  EXPECT_TRUE(IsAborted(items, {1, 2}, Offset{5}));
  EXPECT_FALSE(IsAborted(items, {2, 2}, Offset{5})) << "another producer";
  using Ranges = std::vector<AbortedRange>;
  const AbortedRange first{{1, 0}, Offset{0}, Offset{1}}, last{{1, 2}, Offset{4}, Offset{6}};
  EXPECT_EQ(AbortedIn(items, Offset{0}, Offset{9}), (Ranges{first, last}));
  EXPECT_EQ(AbortedIn(items, Offset{1}, Offset{4}), Ranges{first}) << "up to its marker";
  EXPECT_EQ(AbortedIn(items, Offset{5}, Offset{6}), Ranges{last}) << "from the middle on";
  EXPECT_EQ(AbortedIn(items, Offset{2}, Offset{4}), Ranges{});
  Trim(4);
  EXPECT_FALSE(IsAborted(state.items(), {1, 0}, Offset{0})) << "forgotten with its records";
  EXPECT_TRUE(IsAborted(state.items(), {1, 2}, Offset{5}));
}

TEST_F(TransactionFoldTest, AMarkerUsesThePairUp) {
  Send({1, 4});
  End({1, 4}, TransactionOutcome::kCommitted);
  const auto producer = FindProducer(state.items(), 1);
  ASSERT_TRUE(producer.has_value());
  EXPECT_EQ(producer->epoch, 5);
  EXPECT_TRUE(producer->batches.empty());
  EXPECT_EQ(producer->decision, 1u);
}

TEST(TransactionMarkerTest, ComesBackFromItsBytesOrIsRefused) {
  const TransactionMarker marker{{12, 3}, TransactionOutcome::kCommitted, uint64_t{1} << 40};
  const std::string bytes = EncodeMarker(marker, WallTime{5});
  const auto view = RecordBatchView::Parse(bytes);
  ASSERT_TRUE(view.ok());
  EXPECT_TRUE(view->is_control() && view->is_transactional());
  EXPECT_EQ(*DecodeMarker(*view), marker);
  for (const auto& [key, value] : {std::pair<std::string, std::string>{"", ""},
                                   {std::string(4, '\0'), "short"},
                                   {std::string("\0\0\0\7", 4), std::string(14, '\0')}}) {
    RecordBatchBuilder builder(
        {.producer_id = 1, .producer_epoch = 0, .transactional = true, .control = true});
    ASSERT_TRUE(builder.Add(WallTime{5}, key, value).ok());
    const std::string wrong = *builder.Build();
    EXPECT_EQ(ReasonOf(DecodeMarker(*RecordBatchView::Parse(wrong)).status()), Reason::DATA_LOSS);
  }
}

// The sample of the stored format: version, coordinator epoch, decision number, flags.
TEST(TransactionMarkerFormat, OnlyAClassicMarkerHasAByteOfFlags) {
  const std::string native(
      "\0\0"
      "\0\0\0\0"
      "\0\0\0\0\0\0\1\2",
      14);
  for (const bool keeps_epoch : {false, true}) {
    const TransactionMarker marker{{7, 3}, TransactionOutcome::kCommitted, 0x102, keeps_epoch};
    const std::string bytes = EncodeMarker(marker, WallTime{5});
    const RecordBatchView batch = *RecordBatchView::Parse(bytes);
    RecordBatchReader reader(batch);
    EXPECT_EQ(*reader.Next()->value, keeps_epoch ? native + '\1' : native);
    EXPECT_EQ(*DecodeMarker(batch), marker);
  }
}

TEST_F(TransactionFoldTest, UnknownOutcomesStopReadersAndCompaction) {
  Send({1, 0});
  End({1, 0}, TransactionOutcome::kAborted);
  StateItems items = state.items();
  AddUnknownOutcomes(Offset{4}, Offset{6}, &items);
  AddUnknownOutcomes(Offset{6}, Offset{8}, &items);
  AddUnknownOutcomes(Offset{12}, Offset{13}, &items);
  const std::string key = std::string(10, '\xff') + std::string(7, '\0') + '\7';
  const std::string* stored = items.Find(StateSection::kAbortedRanges, key);
  ASSERT_NE(stored, nullptr);
  EXPECT_EQ(*stored, '\4' + std::string(7, '\0'));
  for (int64_t offset = 0; offset < 15; ++offset) {
    const bool unknown = (offset >= 4 && offset < 8) || offset == 12;
    EXPECT_NE(CheckOutcomeKnown(items, Offset{offset}).ok(), unknown) << offset;
  }
  EXPECT_EQ(VerdictsIn(items).undecided_from, Offset{4});
  EXPECT_EQ(AbortedIn(items, Offset{0}, Offset{15}).size(), 1u);
  state.ResumeAt(state.position(), items);
  Trim(13);
  EXPECT_EQ(VerdictsIn(state.items()).undecided_from, TransactionVerdicts().undecided_from);
}

}  // namespace
}  // namespace varve
