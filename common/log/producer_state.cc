#include "common/log/producer_state.h"

#include <algorithm>
#include <limits>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/log/archive_state.h"
#include "common/log/meta_entry.h"

namespace varve {
namespace {

constexpr uint32_t kSequenceMask = std::numeric_limits<int32_t>::max();
constexpr size_t kKeyBytes = 8;
constexpr size_t kValueHeadBytes = 28;
constexpr size_t kBatchBytes = 24;

absl::Status Forget(WallTime idle_since, StateItems* items) {
  std::vector<std::string> idle;
  for (const auto& [key, value] : items->table(StateSection::kProducers)) {
    VARVE_ASSIGN_OR_RETURN(const ProducerState state, DecodeProducer(value));
    if (state.last_append < idle_since) idle.push_back(key);
  }
  for (const std::string& key : idle) items->Erase(StateSection::kProducers, key);
  return absl::OkStatus();
}

absl::Status Remember(const Entry& entry, StateItems* items) {
  VARVE_ASSIGN_OR_RETURN(const RecordBatchView view, RecordBatchView::Parse(entry.payload()));
  if (view.producer_id() == kNoProducerId) return absl::OkStatus();
  const std::string key = ProducerKey(view.producer_id());
  ProducerState state;
  if (const std::string* value = items->Find(StateSection::kProducers, key)) {
    VARVE_ASSIGN_OR_RETURN(state, DecodeProducer(*value));
  }
  if (view.is_control()) {
    VARVE_ASSIGN_OR_RETURN(const TransactionMarker marker, DecodeMarker(view));
    state.End(marker, entry.header.append_time);
  } else {
    state.Add(ProducedBatchOf(view), entry.header.base_offset, entry.header.append_time);
  }
  items->Put(StateSection::kProducers, key, EncodeProducer(state));
  return absl::OkStatus();
}

}  // namespace

int32_t SequencePlus(int32_t sequence, uint32_t records) {
  return static_cast<int32_t>((static_cast<uint32_t>(sequence) + records) & kSequenceMask);
}

uint32_t SequenceDistance(int32_t from, int32_t to) {
  return (static_cast<uint32_t>(to) - static_cast<uint32_t>(from)) & kSequenceMask;
}

ProducedBatch ProducedBatchOf(const RecordBatchView& batch) {
  if (batch.producer_id() == kNoProducerId) return {};
  if (batch.is_control()) {
    const TransactionMarker marker = DecodeMarker(batch).value_or(TransactionMarker{});
    return {batch.producer_id(), batch.producer_epoch(), kNoSequence, kNoSequence, true,
            marker.decision,     marker.keeps_epoch};
  }
  const auto further = static_cast<uint32_t>(std::max(batch.last_offset_delta(), 0));
  return {batch.producer_id(), batch.producer_epoch(), batch.base_sequence(),
          SequencePlus(batch.base_sequence(), further), batch.is_transactional()};
}

void ProducerState::Add(const ProducedBatch& batch, Offset base_offset, WallTime append_time) {
  if (batch.epoch != epoch) batches.clear();
  epoch = batch.epoch;
  last_append = append_time;
  if (batches.size() == kRememberedBatches) batches.erase(batches.begin());
  batches.push_back({batch.first_sequence, batch.last_sequence, base_offset, append_time});
}

void ProducerState::End(const TransactionMarker& marker, WallTime append_time) {
  const auto next = static_cast<int16_t>(marker.pair.epoch + (marker.keeps_epoch ? 0 : 1));
  if (!marker.keeps_epoch || next > epoch) batches.clear();
  epoch = std::max(epoch, next);
  decision = marker.decision;
  last_append = append_time;
}

const RememberedBatch* ProducerState::Find(const ProducedBatch& batch) const {
  const auto at = std::find_if(batches.begin(), batches.end(), [&](const RememberedBatch& b) {
    return b.first_sequence == batch.first_sequence && b.last_sequence == batch.last_sequence;
  });
  return at == batches.end() ? nullptr : &*at;
}

std::string ProducerKey(int64_t producer) {
  std::string key(kKeyBytes, '\0');
  StoreBig(key.data(), static_cast<uint64_t>(producer));
  return key;
}

std::string EncodeProducer(const ProducerState& state) {
  std::string value;
  value.reserve(kValueHeadBytes + state.batches.size() * kBatchBytes);
  ByteWriter out(&value);
  out.Put(state.epoch);
  out.Put(uint16_t{0});
  out.Put(uint64_t{0});
  out.Put(state.decision);
  out.Put(state.last_append.value());
  for (const RememberedBatch& batch : state.batches) {
    out.Put(batch.first_sequence);
    out.Put(batch.last_sequence);
    out.Put(batch.base_offset.value());
    out.Put(batch.append_time.value());
  }
  return value;
}

absl::StatusOr<ProducerState> DecodeProducer(std::string_view value) {
  const size_t batches = value.size() < kValueHeadBytes ? 0 : value.size() - kValueHeadBytes;
  ByteReader in(value);
  ProducerState out;
  out.epoch = in.Get<int16_t>();
  const auto reserved = in.Get<uint16_t>();
  const auto reserved_too = in.Get<uint64_t>();
  out.decision = in.Get<uint64_t>();
  out.last_append = WallTime{in.Get<int64_t>()};
  if (!in.ok() || reserved != 0 || reserved_too != 0 || out.epoch < 0 ||
      batches % kBatchBytes != 0 || batches / kBatchBytes > kRememberedBatches)
    return MakeError(Reason::DATA_LOSS, "the state of a producer makes no sense: ", value.size(),
                     " bytes, epoch ", out.epoch);
  while (in.remaining() > 0) {
    RememberedBatch batch;
    batch.first_sequence = in.Get<int32_t>();
    batch.last_sequence = in.Get<int32_t>();
    batch.base_offset = Offset{in.Get<int64_t>()};
    batch.append_time = WallTime{in.Get<int64_t>()};
    if (batch.first_sequence < 0 || batch.last_sequence < 0)
      return MakeError(Reason::DATA_LOSS, "the state of a producer has sequences ",
                       batch.first_sequence, " to ", batch.last_sequence);
    out.batches.push_back(batch);
  }
  return out;
}

std::optional<ProducerState> FindProducer(const StateItems& items, int64_t producer) {
  const std::string* value = items.Find(StateSection::kProducers, ProducerKey(producer));
  if (value == nullptr) return std::nullopt;
  absl::StatusOr<ProducerState> state = DecodeProducer(*value);
  VARVE_CHECK(state.ok(), "an item that no fold wrote: ", MessageOf(state.status()));
  return *std::move(state);
}

std::vector<ActiveProducer> ActiveProducersIn(const StateItems& items, int64_t first,
                                              size_t max_count) {
  std::vector<ActiveProducer> out;
  const StateItems::Table& table = items.table(StateSection::kProducers);
  for (auto at = table.lower_bound(ProducerKey(first)); at != table.end() && out.size() < max_count;
       ++at) {
    const auto& [key, value] = *at;
    const auto producer = static_cast<int64_t>(LoadBig<uint64_t>(key.data()));
    if (auto state = DecodeProducer(value); state.ok())
      out.push_back({producer, *std::move(state), FindOpenTransaction(items, producer)});
  }
  return out;
}

absl::Status ProducerFold::Apply(const Entry& entry, StateItems* items) const {
  if (entry.header.kind == EntryKind::kData) return Remember(entry, items);
  if (entry.header.kind != EntryKind::kMeta) return absl::OkStatus();
  const std::optional<WallTime> idle_since = ProducerExpiryOf(entry.payload());
  return idle_since ? Forget(*idle_since, items) : absl::OkStatus();
}

StateFolds AllStateFolds() {
  static const StateFolds folds = {
      std::make_shared<const ProducerFold>(), std::make_shared<const AbortedRangeFold>(),
      std::make_shared<const OpenTransactionFold>(), std::make_shared<const ArchiveFold>()};
  return folds;
}

}  // namespace varve
