// KeyedLog: a keyed partition at work: folds its committed entries, and appends decisions.
#ifndef VARVE_SERVER_PARTITION_STATE_MACHINE_KEYED_LOG_H_
#define VARVE_SERVER_PARTITION_STATE_MACHINE_KEYED_LOG_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/env/lifetime.h"
#include "server/partition/applied_values.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/partition.h"
#include "storage/state_store/state_store.h"

namespace varve::server {

// One record: the newest full value of one entity; no value: a tombstone.
using KeyedChange = storage::StateBatch::Change;
// One record batch with these changes, in order: they take effect together or not at all.
absl::StatusOr<std::string> EncodeKeyedBatch(const std::vector<KeyedChange>& changes,
                                             WallTime timestamp);
// The changes of an entry; none but for Data. DATA_LOSS when it is no such batch.
absl::StatusOr<std::vector<KeyedChange>> DecodeKeyedEntry(const Entry& entry);

// What a keyed log stands for, and who acts on it. Called on the partition's shard.
class KeyedState : public ValueMapping {
 public:
  // Opens the fold, or begins an empty one; again after an error of Apply or Store, and FailState.
  virtual absl::Status Load() = 0;
  // Throws the fold away and begins an empty one at index 0.
  virtual absl::Status Restart() = 0;
  [[nodiscard]] virtual storage::FoldPosition position() const = 0;
  // The next entry, of any kind. With NO_SPACE it is given again; after every other error the fold
  // is opened again.
  virtual absl::Status Apply(const Entry& entry) = 0;
  // Puts into the store what was applied and is not there yet: some time after it was applied, and
  // before the store is flushed.
  virtual absl::Status Store() { return absl::OkStatus(); }
  // Some entries were applied; there may be more.
  virtual void OnApplied() {}
  // This replica leads, and everything that was committed before is in the fold: it may decide.
  // Once in a term, and again when the fold had failed.
  virtual void OnDeciding() {}
  // Nothing more is to be folded now, or nothing can be because of failure().
  virtual void OnCurrent() {}
};

// Confined to the partition's shard; the partition, the state and the store must outlive it.
//
// A decision is a batch of the partition. It is proposed under the term in which it was checked and
// takes effect when the fold applies it, on every replica alike. Only the leader decides, and only
// after it has folded all that was committed before it led.
//
// A fold that fails tries again, every second: damage is repaired from other replicas. Until it has
// everything that is committed nobody decides here, and the partition knows that another replica is
// to lead.
class KeyedLog {
 public:
  using Done = absl::AnyInvocable<void(absl::Status)>;
  // `what` names the log in messages ("the metadata"). The fold is written to disk so long after a
  // change, on `flusher`, which may block.
  KeyedLog(std::string what, Partition& partition, storage::StateStore& store, KeyedState& state,
           const Clock& clock, Executor& flusher, Nanos flush_interval);

  // Opens the fold: a cache of the log; where it does not fit, the log decides. DATA_LOSS when it
  // is ahead of the log.
  absl::Status Open();
  // Folds from now on what is committed, also when Open has failed: it is tried again.
  void Start();
  // Looks whether there is something to fold, or to begin with.
  void Pump();
  // Of what the state shows nothing is sure: it is opened again, and nobody decides here before.
  void FailState(absl::Status why);
  // Waiting decisions are answered OUTCOME_UNKNOWN; nothing is called afterwards.
  void Stop();

  // Why nothing can be decided here now, if so: SHUTTING_DOWN, STARTING, NOT_LEADER and the like;
  // LEADER_UNKNOWN while the fold fails. All are retryable.
  [[nodiscard]] absl::Status CheckDeciding() const;
  // Term in which this replica may decide; 0: none yet. Another one than before: what was known of
  // the state beside the fold is void.
  [[nodiscard]] Term deciding_in() const { return deciding_in_; }
  // Whether this replica decides by itself what is committed.
  [[nodiscard]] bool alone() const;
  // Why the fold lacks something that is committed, if it could not go on.
  [[nodiscard]] const absl::Status& failure() const { return failure_; }

  // Answered as Partition::Append. `decided_in`: the term in which it was decided; a leader of
  // another one refuses it.
  void Propose(const std::vector<KeyedChange>& changes, Term decided_in, Done done);
  // The same; OK when the fold has applied it.
  void ProposeAndFold(const std::vector<KeyedChange>& changes, Term decided_in, Done done);

 private:
  class Values;

  absl::Status OpenFold();
  absl::Status BeginAnewIfBehind();
  absl::Status BeginAnew();
  void ApplyRun(const std::vector<Entry>& entries);
  void AwaitRoom();
  void AfterRun();
  void BeginDeciding();
  void Fail(absl::Status why);
  void ArmRetry();
  void TryAgain();
  [[nodiscard]] absl::Status Unfolded() const;
  void ResolveFolded();
  void ArmStore();
  bool Store();
  void ArmFlush();

  const std::string what_;
  Partition& partition_;
  storage::StateStore& store_;
  KeyedState& state_;
  const Clock& clock_;
  Executor& flusher_;
  const Nanos flush_interval_;

  bool pumping_ = false;
  bool stopped_ = false;
  bool was_current_ = false;
  bool open_ = false;     // what the state shows is the fold up to its position
  absl::Status failure_;  // of the fold, until it has all that is committed
  ShardTimer retry_timer_{partition_.shard(), clock_};  // of a fold that failed: it stands still
  ShardTimer room_timer_{partition_.shard(), clock_};   // of one that found no room
  Term deciding_in_;
  uint64_t begun_in_ = 0;              // edition of the compacted log that the fold was begun with
  std::multimap<Index, Done> folded_;  // waits until the fold has applied so much
  ShardTimer store_timer_{partition_.shard(), clock_};
  ShardTimer flush_timer_{partition_.shard(), clock_};
  std::shared_ptr<AppliedValues> values_;  // for the partition's repairs, while this runs
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_STATE_MACHINE_KEYED_LOG_H_
