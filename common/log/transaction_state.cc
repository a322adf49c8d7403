#include "common/log/transaction_state.h"

#include <algorithm>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/log/aborted_ranges.h"
#include "common/log/meta_entry.h"
#include "common/record/record_batch_builder.h"

namespace varve {
namespace {

constexpr size_t kMarkerKeyBytes = 4;
constexpr size_t kMarkerValueBytes = 14;
constexpr uint8_t kKeepsEpochFlag = 0x01;  // in the optional byte behind the decision number
constexpr size_t kOpenValueBytes = 20;
// Ranges of unknown outcomes are stored among the aborted ranges, under a producer that cannot
// exist.
constexpr ProducerPair kUnknownOutcomes{};

std::string ProducerPart(int64_t producer) {
  std::string key(8, '\0');
  StoreBig(key.data(), static_cast<uint64_t>(producer));
  return key;
}

std::string EncodeOpen(const OpenTransaction& open) {
  std::string value;
  value.reserve(kOpenValueBytes);
  ByteWriter out(&value);
  out.Put(open.pair.epoch);
  out.Put(uint16_t{0});
  out.Put(open.first_offset.value());
  out.Put(open.begun.value());
  return value;
}

OpenTransaction DecodeOpen(std::string_view key, std::string_view value) {
  ByteReader in(value);
  OpenTransaction out;
  out.pair = {static_cast<int64_t>(LoadBig<uint64_t>(key.data())), in.Get<int16_t>()};
  in.Get<uint16_t>();
  out.first_offset = Offset{in.Get<int64_t>()};
  out.begun = WallTime{in.Get<int64_t>()};
  VARVE_CHECK(in.ok() && in.remaining() == 0, "an open transaction that no fold wrote");
  return out;
}

// A trim asks for a log start; what ended before it is never read again.
void DropRangesBelow(Offset start, StateItems* items) {
  std::vector<std::string> gone;
  for (const auto& [key, first] : items->table(StateSection::kAbortedRanges))
    if (DecodeAbortedRange(key, first).marker < start) gone.push_back(key);
  for (const std::string& key : gone) items->Erase(StateSection::kAbortedRanges, key);
}

// Whether one of these aborted ranges covers a batch of the pair at the offset.
bool IsIn(const StateItems::Table& ranges, const ProducerPair& pair, Offset offset) {
  const auto at = ranges.lower_bound(AbortedRangeKey(pair, offset));
  if (at == ranges.end()) return false;
  const AbortedRange range = DecodeAbortedRange(at->first, at->second);
  return range.pair == pair && range.first <= offset;
}

// The first range of unknown outcomes that ends at or behind the offset.
std::optional<AbortedRange> NextUnknownRange(const StateItems& items, Offset offset) {
  const StateItems::Table& ranges = items.table(StateSection::kAbortedRanges);
  const auto at = ranges.lower_bound(AbortedRangeKey(kUnknownOutcomes, offset));
  if (at == ranges.end()) return std::nullopt;
  return DecodeAbortedRange(at->first, at->second);  // their keys sort behind all others
}

}  // namespace

std::string_view NameOf(TransactionOutcome outcome) {
  return outcome == TransactionOutcome::kCommitted ? "committed" : "aborted";
}

// --- Markers
// --------------------------------------------------------------------------------------

std::string EncodeMarker(const TransactionMarker& marker, WallTime now) {
  std::string key(kMarkerKeyBytes, '\0');
  StoreBig(key.data() + 2, static_cast<uint16_t>(marker.outcome));
  std::string value(kMarkerValueBytes, '\0');
  StoreBig(value.data() + 6, marker.decision);
  if (marker.keeps_epoch) value.push_back(static_cast<char>(kKeepsEpochFlag));
  RecordBatchBuilder builder({.producer_id = marker.pair.producer,
                              .producer_epoch = marker.pair.epoch,
                              .transactional = true,
                              .control = true});
  VARVE_CHECK(builder.Add(now, key, value).ok());
  return *builder.Build();
}

absl::StatusOr<TransactionMarker> DecodeMarker(const RecordBatchView& batch) {
  const auto wrong = [&](std::string_view what) {
    return MakeError(Reason::DATA_LOSS, "the control batch at offset ", batch.base_offset(), " ",
                     what);
  };
  RecordBatchReader reader(batch);
  const RecordView* record = reader.Next();
  if (record == nullptr || !record->key || !record->value) return wrong("holds no marker");
  if (record->key->size() < kMarkerKeyBytes || record->value->size() < kMarkerValueBytes)
    return wrong("holds a marker that is too short");
  const auto type = LoadBig<uint16_t>(record->key->data() + 2);
  if (LoadBig<uint16_t>(record->key->data()) != 0 || type > 1 || batch.producer_id() < 0 ||
      batch.producer_epoch() < 0)
    return wrong("holds a marker of a kind that does not exist");
  const bool keeps_epoch = record->value->size() > kMarkerValueBytes &&
                           ((*record->value)[kMarkerValueBytes] & kKeepsEpochFlag) != 0;
  return TransactionMarker{{batch.producer_id(), batch.producer_epoch()},
                           static_cast<TransactionOutcome>(type),
                           LoadBig<uint64_t>(record->value->data() + 6),
                           keeps_epoch};
}

// --- What the items say
// ---------------------------------------------------------------------------

std::optional<OpenTransaction> FindOpenTransaction(const StateItems& items, int64_t producer) {
  const std::string key = ProducerPart(producer);
  const std::string* value = items.Find(StateSection::kOpenTransactions, key);
  return value == nullptr ? std::nullopt : std::optional(DecodeOpen(key, *value));
}

std::optional<OpenTransaction> FirstOpenTransaction(const StateItems& items) {
  std::optional<OpenTransaction> first;
  for (const auto& [key, value] : items.table(StateSection::kOpenTransactions)) {
    const OpenTransaction open = DecodeOpen(key, value);
    if (!first || open.first_offset < first->first_offset) first = open;
  }
  return first;
}

std::vector<OpenTransaction> OpenTransactionsIn(const StateItems& items) {
  std::vector<OpenTransaction> out;
  for (const auto& [key, value] : items.table(StateSection::kOpenTransactions))
    out.push_back(DecodeOpen(key, value));
  return out;
}

// Ranges are added in ascending order; those that touch are merged.
void AddUnknownOutcomes(Offset from, Offset to, StateItems* items) {
  if (from >= to) return;
  while (const auto touched = NextUnknownRange(*items, std::max(from - 1, Offset{0}))) {
    from = std::min(from, touched->first);
    to = std::max(to, touched->marker + 1);
    items->Erase(StateSection::kAbortedRanges, AbortedRangeKey(kUnknownOutcomes, touched->marker));
  }
  items->Put(StateSection::kAbortedRanges, AbortedRangeKey(kUnknownOutcomes, to - 1),
             AbortedRangeValue(from));
}

absl::Status CheckOutcomeKnown(const StateItems& items, Offset offset) {
  const std::optional<AbortedRange> range = NextUnknownRange(items, offset);
  if (!range || range->first > offset) return absl::OkStatus();
  const Offset next = range->marker + 1;
  absl::Status why = MakeError(
      Reason::DATA_LOSS, "it is not known whether the transactional records at offsets ",
      range->first, " to ", range->marker,
      " were committed, because the only replica lost that part of its state; continue at offset ",
      next, ", or read uncommitted records");
  SetErrorDetail("next_offset", StrCat(next), &why);
  return why;
}

bool IsAborted(const StateItems& items, const ProducerPair& pair, Offset offset) {
  return IsIn(items.table(StateSection::kAbortedRanges), pair, offset);
}

bool TransactionVerdicts::Counts(const RecordBatchView& batch) const {
  if (batch.is_control()) return false;
  return !batch.is_transactional() ||
         !IsIn(aborted, {batch.producer_id(), batch.producer_epoch()}, batch.base_offset());
}

TransactionVerdicts VerdictsIn(const StateItems& items) {
  TransactionVerdicts out;
  if (const auto open = FirstOpenTransaction(items)) out.undecided_from = open->first_offset;
  if (const auto unknown = NextUnknownRange(items, Offset{0}))
    out.undecided_from = std::min(out.undecided_from, unknown->first);
  out.aborted = items.table(StateSection::kAbortedRanges);
  return out;
}

// --- Folds
// ----------------------------------------------------------------------------------------

absl::Status OpenTransactionFold::Apply(const Entry& entry, StateItems* items) const {
  if (entry.header.kind != EntryKind::kData) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
  if (!batch.is_transactional()) return absl::OkStatus();
  const std::string key = ProducerPart(batch.producer_id());
  if (batch.is_control()) {
    items->Erase(StateSection::kOpenTransactions, key);
    return absl::OkStatus();
  }
  const std::string* open = items->Find(StateSection::kOpenTransactions, key);
  const ProducerPair pair{batch.producer_id(), batch.producer_epoch()};
  if (open != nullptr && DecodeOpen(key, *open).pair == pair) return absl::OkStatus();
  items->Put(StateSection::kOpenTransactions, key,
             EncodeOpen({pair, entry.header.base_offset, entry.header.append_time}));
  return absl::OkStatus();
}

absl::Status AbortedRangeFold::Apply(const Entry& entry, StateItems* items) const {
  if (entry.header.kind == EntryKind::kMeta) {
    if (const auto start = TrimOf(entry.payload())) DropRangesBelow(*start, items);
    return absl::OkStatus();
  }
  if (entry.header.kind != EntryKind::kData) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
  if (!batch.is_control() || !batch.is_transactional()) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(const TransactionMarker marker, DecodeMarker(batch));
  const auto open = FindOpenTransaction(*items, marker.pair.producer);
  if (marker.outcome == TransactionOutcome::kCommitted || !open) return absl::OkStatus();
  items->Put(StateSection::kAbortedRanges, AbortedRangeKey(open->pair, entry.header.base_offset),
             AbortedRangeValue(open->first_offset));
  return absl::OkStatus();
}

}  // namespace varve
