// TransactionCore: decides for the transactional ids of one coordinator.
// docs/internals/transactions.md has its rules.
//
//   core.Attach(state), or core.Load(key, value) for each entity; core.Begin(now)
//   core.Open(now, ...), core.Enlist(now, ...), ...   answers are kept back
//   core.TakeChanges()                                one batch: append it
//   committed and folded: send the answers. Lost or refused: drop this core, load another one.
#ifndef VARVE_SERVER_TRANSACTIONS_TRANSACTION_CORE_H_
#define VARVE_SERVER_TRANSACTIONS_TRANSACTION_CORE_H_

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/transactions/transaction_limits.h"
#include "server/transactions/transactional_id.h"
#include "storage/state_store/applied_state.h"
#include "storage/state_store/state_store.h"

namespace varve::server {

struct TransactionTimes {
  MonoTime now;
  WallTime wall;
};

struct EnlistRequest {
  std::string id;
  ProducerPair pair;
  TopicPartition partition;
  Index metadata;            // the partition exists as of this entry
  bool verify_only = false;  // the producer must have added the partition itself
};

// A marker that a partition lacks.
struct MissingMarker {
  std::string id;
  TransactionMarker marker;
  TopicPartition partition;
  Index metadata;  // who knows the topics as of this entry and not this one: it was deleted
};

// Transactions that were decided.
struct TransactionCounts {
  // A producer lost its epoch without having asked for that.
  struct Interruption {
    std::string id;
    TransactionDecider by;
    ProducerPair pair;
    Nanos timeout = 0;
    size_t partitions = 0;  // of the aborted transaction; 0: none was open
  };
  std::vector<Interruption> interruptions;
  uint64_t committed = 0;
  std::array<uint64_t, kTransactionDeciders> aborted{};  // by TransactionDecider
};

// A pure state machine: no clock, thread or I/O; time is an argument. Copyable; not thread-safe.
//
// What is decided counts here at once, so that the next decision builds on it; it counts for others
// when the batch of TakeChanges is committed. Whoever answers earlier, sends a marker earlier, or
// goes on with a core whose batch was not committed, tears transactions apart.
//
// For ever: a transaction has one outcome, and only EndClassic lets two share a pair. Between two
// calls, of each id: a transaction has enlisted partitions only if the one before has all its
// markers.
class TransactionCore {
 public:
  using Times = TransactionTimes;
  // `last_epoch`: after it a producer gets another producer id.
  explicit TransactionCore(int16_t last_epoch = kLastTransactionEpoch) : last_epoch_(last_epoch) {}

  // One entity of the fold, before Begin. DATA_LOSS, UNSUPPORTED_FEATURE.
  absl::Status Load(std::string_view key, std::string_view value);
  // Instead of Load: loads only the ids with an unfinished transaction, and reads the others from
  // `stored` when they are used.
  absl::Status Attach(std::shared_ptr<storage::AppliedState> stored);
  [[nodiscard]] absl::Status read_failure() const {
    return stored_ ? stored_->failure() : absl::OkStatus();
  }
  // Open transactions get their whole timeout from now on. DATA_LOSS when entities contradict each
  // other.
  absl::Status Begin(MonoTime now);

  // Ids that nobody had before. Whenever there is none, new transactional ids and producers at
  // their last epoch have to wait.
  void AddProducerId(int64_t producer) { producer_ids_.push_back(producer); }
  [[nodiscard]] bool needs_producer_id() const { return producer_ids_.empty(); }
  [[nodiscard]] size_t spare_producer_ids() const { return producer_ids_.size(); }

  // The pair for the next transaction of a producer that begins now: whoever used the id before is
  // fenced, and what it left open is aborted. INVALID_REQUEST; STARTING
  // without a producer id.
  // A producer that names its `current` pair asks for a new epoch (KIP-360). It gets the same
  // answer when it asks again, and PRODUCER_FENCED when another instance has taken over.
  absl::StatusOr<ProducerPair> Open(const TransactionTimes& times, const std::string& id,
                                    Nanos timeout, const ProducerPair& current = {});
  // Makes the partition a part of the transaction; OK also when it is one. PRODUCER_FENCED,
  // TRANSACTION_ABORTED, TRANSACTION_COMMITTED; CONCURRENT_TRANSACTIONS while the one before lacks
  // markers. Under a pair that classic transactions share, the request may come from a late batch,
  // so it only verifies: INVALID_TRANSACTION_STATE unless AddPartitions has added the partition.
  absl::Status Enlist(const TransactionTimes& times, const EnlistRequest& request);
  // A classic producer adds all of these partitions to its transaction, or none. Errors as Enlist;
  // UNKNOWN_TRANSACTION for an unknown id.
  absl::Status AddPartitions(const TransactionTimes& times, const std::string& id,
                             const ProducerPair& pair, const std::set<TopicPartition>& partitions,
                             Index metadata);
  // Ends the transaction, and answers the pair of the next one; the same when it is asked again.
  // TRANSACTION_ABORTED, TRANSACTION_COMMITTED when it has ended otherwise; UNKNOWN_TRANSACTION,
  // PRODUCER_FENCED, CONCURRENT_TRANSACTIONS.
  absl::StatusOr<ProducerPair> End(const TransactionTimes& times, const std::string& id,
                                   const ProducerPair& pair, TransactionOutcome outcome);
  // Ends the transaction of a classic producer, which keeps its pair. Without an open transaction
  // the request repeats the latest decision, or gets INVALID_TRANSACTION_STATE. Other errors as
  // End.
  absl::Status EndClassic(const TransactionTimes& times, const std::string& id,
                          const ProducerPair& pair, TransactionOutcome outcome);
  // An operator's. UNKNOWN_TRANSACTION when none is open.
  absl::Status Abort(const TransactionTimes& times, const std::string& id);
  // Aborts what is open beyond its timeout.
  void EndOverdue(const TransactionTimes& times);
  // Now and then begins a pass that deletes the ids that have been idle for `expiration`, unless
  // the wall clock is in doubt. Each call does a bounded part of the pass.
  void ExpireIdle(const TransactionTimes& times, Nanos expiration,
                  absl::FunctionRef<bool()> clock_is_trusted);
  [[nodiscard]] bool expiring() const { return expired_through_.has_value(); }
  // Drops idle ids from memory if there are many. All changes taken so far must have been applied.
  void UnloadIdle();

  // What is to be sent until it is marked. Of committed decisions alone, if the core is asked after
  // its changes are.
  [[nodiscard]] std::vector<MissingMarker> MissingMarkers() const;
  // The partition has the marker, or does not exist any more.
  void Marked(const MissingMarker& missing);

  // What was decided since the last call.
  [[nodiscard]] TransactionCounts TakeCounts() { return std::exchange(counts_, {}); }

  // Null if the id does not exist.
  [[nodiscard]] const TransactionalId* Find(const std::string& id);
  // Visits the ids after `after` in order, until `visit` returns false.
  void ForEachId(const std::string& after,
                 absl::FunctionRef<bool(const std::string&, const TransactionalId&)> visit) const;
  // The ids in memory, which include all with an unfinished transaction.
  [[nodiscard]] const std::map<std::string, TransactionalId>& ids() const { return ids_; }
  // Whether time alone may change something soon.
  [[nodiscard]] bool has_open() const;

  // Adds a change that changes nothing: when it is committed, what is read now was the newest.
  void Confirm(const std::string& id);
  [[nodiscard]] bool has_changes() const { return !changed_.empty(); }
  // What changed since the last call, id by id: as many as fit into about `max_bytes`, at least
  // one. None: there is nothing more. Each batch is whole by itself.
  std::vector<storage::StateBatch::Change> TakeChanges(size_t max_bytes = SIZE_MAX);

 private:
  using Named = std::pair<const std::string, TransactionalId>;
  using Enlistment = std::pair<ProducerPair, TopicPartition>;
  struct Changed {
    std::set<Enlistment> enlistments;
  };

  // As ids_.find, after loading the id if necessary.
  std::map<std::string, TransactionalId>::iterator LookUp(const std::string& id);
  [[nodiscard]] absl::StatusOr<ProducerPair> NextPair(const ProducerPair& pair);
  absl::StatusOr<ProducerPair> Create(const TransactionTimes& times, const std::string& id,
                                      Nanos timeout);
  absl::StatusOr<ProducerPair> Decide(const TransactionTimes& times, Named& named,
                                      TransactionOutcome outcome, TransactionDecider by);
  void Record(const TransactionTimes& times, Named& named, TransactionOutcome outcome,
              TransactionDecider by, const ProducerPair& next);
  absl::Status Add(const TransactionTimes& times, Named& named,
                   const std::set<TopicPartition>& partitions, Index metadata);
  absl::StatusOr<ProducerPair> Repeat(const std::string& id, const DecidedTransaction& decided,
                                      TransactionOutcome outcome) const;
  void AddChanges(const std::string& id, const Changed& changed,
                  std::vector<storage::StateBatch::Change>* out) const;

  int16_t last_epoch_;
  std::vector<int64_t> producer_ids_;
  std::map<std::string, TransactionalId> ids_;
  std::shared_ptr<storage::AppliedState> stored_;  // null: all ids are in memory
  std::optional<std::string> expired_through_;     // the position of the current pass
  MonoTime next_expiry_;
  std::set<std::string> completing_;
  std::map<Enlistment, WallTime> loaded_;   // until Begin
  std::map<std::string, Changed> changed_;  // since TakeChanges
  TransactionCounts counts_;                // since TakeCounts
};

}  // namespace varve::server

#endif  // VARVE_SERVER_TRANSACTIONS_TRANSACTION_CORE_H_
