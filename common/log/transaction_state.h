// Transactions as the log of a partition tells of them: markers, which end them, and the two tables
// of the derived state that follow (docs/internals/transactions.md): those that are open, and the
// ranges of those that were aborted.
#ifndef VARVE_COMMON_LOG_TRANSACTION_STATE_H_
#define VARVE_COMMON_LOG_TRANSACTION_STATE_H_

#include <compare>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/log/derived_state.h"
#include "common/log/entry.h"
#include "common/record/record_batch.h"

namespace varve {

// A producer id and epoch. Under the native protocol it names exactly one transaction; a classic
// Kafka producer runs one transaction after another under the same one.
struct ProducerPair {
  int64_t producer = kNoProducerId;
  int16_t epoch = kNoProducerEpoch;
  auto operator<=>(const ProducerPair&) const = default;
  [[nodiscard]] bool exists() const { return producer != kNoProducerId; }
};

// Numbers of Kafka's markers.
enum class TransactionOutcome : uint8_t { kAborted = 0, kCommitted = 1 };
std::string_view NameOf(TransactionOutcome outcome);

// Ends the transaction of the pair in one partition.
struct TransactionMarker {
  ProducerPair pair;
  TransactionOutcome outcome = TransactionOutcome::kAborted;
  uint64_t decision = 0;  // its number among those of the transactional id
  // The producer keeps its epoch and continues its sequences (classic protocol, feature level 2).
  bool keeps_epoch = false;
  bool operator==(const TransactionMarker&) const = default;
};
// A control batch of one record (docs/internals/formats.md, "Derived state").
std::string EncodeMarker(const TransactionMarker& marker, WallTime now);
// DATA_LOSS when the control batch holds no marker that makes sense.
absl::StatusOr<TransactionMarker> DecodeMarker(const RecordBatchView& batch);

struct OpenTransaction {
  ProducerPair pair;
  Offset first_offset;
  WallTime begun;  // append time of its first batch
  bool operator==(const OpenTransaction&) const = default;
};
// One producer has at most one.
std::optional<OpenTransaction> FindOpenTransaction(const StateItems& items, int64_t producer);
// The open one that begins first; nobody reads committed records from its first offset on.
std::optional<OpenTransaction> FirstOpenTransaction(const StateItems& items);
// Every open transaction, by producer id.
std::vector<OpenTransaction> OpenTransactionsIn(const StateItems& items);
// Whether a transactional batch at this offset was aborted. Of open transactions nothing is known.
bool IsAborted(const StateItems& items, const ProducerPair& pair, Offset offset);

// Records that the transactional batches in [from, to) have no known outcome, because a part of the
// log was lost together with the state that described it.
void AddUnknownOutcomes(Offset from, Offset to, StateItems* items);
// DATA_LOSS if the outcome of a transactional batch at this offset is unknown. The error names the
// offset at which a reader can continue, also as its detail "next_offset".
absl::Status CheckOutcomeKnown(const StateItems& items, Offset offset);

// Which batches of a log count, as its derived state says: a copy, for whoever goes through the log
// while that goes on.
struct TransactionVerdicts {
  // Those that begin here or behind are not decided (the last stable offset), or their outcome is
  // unknown.
  Offset undecided_from{std::numeric_limits<int64_t>::max()};
  StateItems::Table aborted;  // StateSection::kAbortedRanges
  // False for a marker, and for a batch of an aborted transaction. Of those that are decided.
  [[nodiscard]] bool Counts(const RecordBatchView& batch) const;
};
TransactionVerdicts VerdictsIn(const StateItems& items);

// The first transactional batch of a pair opens, a marker closes. Never refuses.
class OpenTransactionFold final : public StateFold {
 public:
  [[nodiscard]] StateSection section() const override { return StateSection::kOpenTransactions; }
  absl::Status Apply(const Entry& entry, StateItems* items) const override;
};

// An abort marker leaves the range from the first batch to itself; a trim takes ranges below it.
// Must come before OpenTransactionFold, which forgets where the range began.
class AbortedRangeFold final : public StateFold {
 public:
  [[nodiscard]] StateSection section() const override { return StateSection::kAbortedRanges; }
  absl::Status Apply(const Entry& entry, StateItems* items) const override;
};

}  // namespace varve

#endif  // VARVE_COMMON_LOG_TRANSACTION_STATE_H_
