// StateRebuilder: derives the producer and transaction state of a log from the entries that can
// still be read, when no other replica has the rest.
#ifndef VARVE_SERVER_PARTITION_PRODUCERS_STATE_REBUILDER_H_
#define VARVE_SERVER_PARTITION_PRODUCERS_STATE_REBUILDER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/env/lifetime.h"
#include "common/log/derived_state.h"
#include "storage/partition_log.h"

namespace varve::server {

// Continues `state` at `at`, behind entries that cannot be read. See StateRebuilder for the rules.
void SkipLostEntries(const StatePosition& at, Offset log_start, DerivedState* state);
// The same for a placeholder.
void SkipPlaceholder(const EntryHeader& header, Offset log_start, DerivedState* state);
// Whether the state lacks what some entries said, so that it may differ between replicas.
bool SkippedEntries(const StateItems& items);
// The offset behind the last of those entries; 0 if there are none.
Offset EndOfSkipped(const StateItems& items);
// Whether a batch of so many records fits the skipped entries behind the offset `after`.
bool MayBeLostBatch(const StateItems& items, Offset after, int64_t records);
// Makes such a state exact again if this segment start says that the true state is empty.
void ResetIfStatedEmpty(const Entry& entry, DerivedState* state);

// Never guesses an outcome. A marker follows its batches, so the readable entries behind a gap
// decide their own transactions. Transactions that were open when a gap began, and the gap itself,
// are recorded as unknown (AddUnknownOutcomes), but a gap that cannot have been a marker leaves the
// open transactions as they are. Producers keep their state from before the gap.
//
// Confined to the log's shard; the log must outlive it. Destroying it cancels the work. It stores
// nothing: the owner saves the result.
class StateRebuilder {
 public:
  // Fails only for a missing file, or a shortage of descriptors or memory, because those may pass.
  using Done = absl::AnyInvocable<void(absl::StatusOr<DerivedState>)>;
  // Asks the other replicas for entries. It answers with the first of the range that any replica
  // has, with none if there are none, and with nullopt, after a pause, if that is not known yet.
  using Found = std::optional<std::vector<Entry>>;
  using AskOthers = std::function<void(Index from, Index through, std::function<void(Found)>)>;

  // Continues `state` up to the committed entry `end`. `done` does not run within the call, and may
  // destroy the rebuilder. `ask_others` is empty if there are no other replicas.
  StateRebuilder(storage::PartitionLog& log, DerivedState state, const LogEnd& end,
                 AskOthers ask_others, Done done);
  StateRebuilder(const StateRebuilder&) = delete;
  StateRebuilder& operator=(const StateRebuilder&) = delete;

  // An empty state just before the first entry of the log.
  static DerivedState EmptyAtLogStart(const storage::PartitionLog& log);

 private:
  void ReadNext();
  void OnRead(const absl::StatusOr<storage::ReadResult>& read);
  void OnFound(const Found& found, Index gap_end);
  void Continue();
  void SkipUnreadable();
  void Take(const Entry& entry);
  void TakeCompacted(const Entry& entry);
  void ResumeBehindGap(const StatePosition& at);
  void Finish(const absl::Status& status);

  storage::PartitionLog& log_;
  DerivedState state_;
  const LogEnd end_;
  const AskOthers ask_others_;
  Done done_;
  Index next_;
  // After a failed read, so many bytes are read entry by entry to find the first unreadable one.
  size_t single_bytes_ = 0;
  uint64_t stride_ = 0;  // entries that the last failed read skipped; 0 outside a gap
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_PRODUCERS_STATE_REBUILDER_H_
