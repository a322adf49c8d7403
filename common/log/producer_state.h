// What a log says of its producers: who appended what last (docs/internals/idempotence.md). Section
// kProducers of the derived state.
#ifndef VARVE_COMMON_LOG_PRODUCER_STATE_H_
#define VARVE_COMMON_LOG_PRODUCER_STATE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/log/derived_state.h"
#include "common/log/entry.h"
#include "common/log/transaction_state.h"
#include "common/record/record_batch.h"

namespace varve {

// Newest batches of a producer that a log remembers; so many may be under way at a time.
inline constexpr size_t kRememberedBatches = 5;

// Sequences count records, from 0 to the largest int32, then from 0 again.
[[nodiscard]] int32_t SequencePlus(int32_t sequence, uint32_t records);
// How far `to` lies ahead of `from`, modulo 2^31: 0 to 2^31 - 1. The upper half lies behind.
[[nodiscard]] uint32_t SequenceDistance(int32_t from, int32_t to);
inline constexpr uint32_t kSequencesBehind = uint32_t{1} << 30;

// The producer fields of one batch.
struct ProducedBatch {
  int64_t producer = kNoProducerId;
  int16_t epoch = kNoProducerEpoch;
  int32_t first_sequence = kNoSequence;
  int32_t last_sequence = kNoSequence;
  bool transactional = false;
  // Of a marker, as in TransactionMarker.
  uint64_t decision = 0;
  bool keeps_epoch = false;
  [[nodiscard]] bool idempotent() const { return producer != kNoProducerId; }
  [[nodiscard]] ProducerPair pair() const { return {producer, epoch}; }
  // Of a marker; `epoch` is then that of the transaction which it ends.
  [[nodiscard]] bool is_marker() const { return transactional && first_sequence == kNoSequence; }
  bool operator==(const ProducedBatch&) const = default;
};
// Of a validated batch. Without a producer id, the other fields mean nothing and are none.
[[nodiscard]] ProducedBatch ProducedBatchOf(const RecordBatchView& batch);

struct RememberedBatch {
  int32_t first_sequence = 0;
  int32_t last_sequence = 0;
  Offset base_offset;
  WallTime append_time;
  bool operator==(const RememberedBatch&) const = default;
};

struct ProducerState {
  int16_t epoch = 0;
  uint64_t decision = 0;  // number that the newest transaction marker carried; 0: there was none
  WallTime last_append;   // of the newest batch or marker
  std::vector<RememberedBatch> batches;  // ascending by offset, at most kRememberedBatches
  bool operator==(const ProducerState&) const = default;

  // What the state is after this batch.
  void Add(const ProducedBatch& batch, Offset base_offset, WallTime append_time);
  // Applies a marker. The next epoch begins with sequence 0, unless the marker keeps the epoch.
  void End(const TransactionMarker& marker, WallTime append_time);
  // The remembered batch with these sequences.
  [[nodiscard]] const RememberedBatch* Find(const ProducedBatch& batch) const;
};

// Items of the section: the key is the producer id, so that items are in its order.
std::string ProducerKey(int64_t producer);
std::string EncodeProducer(const ProducerState& state);
// DATA_LOSS for bytes that EncodeProducer does not write.
absl::StatusOr<ProducerState> DecodeProducer(std::string_view value);
// The producer as the items have it. Items that were decoded from a file have been looked at.
std::optional<ProducerState> FindProducer(const StateItems& items, int64_t producer);

// A producer of one partition, as an operator sees it.
struct ActiveProducer {
  int64_t producer = kNoProducerId;
  ProducerState state;
  std::optional<OpenTransaction> open;
};
// Ascending by producer id, from `first` on.
std::vector<ActiveProducer> ActiveProducersIn(const StateItems& items, int64_t first,
                                              size_t max_count);

// Batches add to their producer, markers end its epoch, expiries forget; nothing is refused but
// items that no fold wrote.
class ProducerFold final : public StateFold {
 public:
  [[nodiscard]] StateSection section() const override { return StateSection::kProducers; }
  absl::Status Apply(const Entry& entry, StateItems* items) const override;
};

// The folds of this varve.
StateFolds AllStateFolds();

}  // namespace varve

#endif  // VARVE_COMMON_LOG_PRODUCER_STATE_H_
