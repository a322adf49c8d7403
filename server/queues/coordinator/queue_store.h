// QueueStore: the state of one partition of @queues in the StateStore.
#ifndef VARVE_SERVER_QUEUES_COORDINATOR_QUEUE_STORE_H_
#define VARVE_SERVER_QUEUES_COORDINATOR_QUEUE_STORE_H_

#include <cstdint>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "server/partition/partition.h"
#include "server/partition/state_machine/stored_fold.h"
#include "server/queues/core/step.h"

namespace varve::server {

// Keeps the newest value of every key, but of a chunk only its offset and index: the messages stay
// in the log. Confined to the partition's shard, which never waits for a read.
class QueueStore {
 public:
  using Rows = std::vector<std::vector<queues::Row>>;  // for each read
  using ReadDone = absl::AnyInvocable<void(absl::StatusOr<Rows>)>;

  // All must outlive it.
  QueueStore(Partition& partition, storage::StateStore& store, Executor& reader)
      : partition_(partition), store_(store), reader_(reader), state_(store, partition.group()) {}

  // These are as in KeyedState.
  absl::Status Load();
  absl::Status Restart();
  [[nodiscard]] storage::FoldPosition position() const { return state_.position(); }
  absl::Status Apply(const Entry& entry);
  absl::Status Store() { return state_.Store(); }
  [[nodiscard]] absl::StatusOr<ValueMapping::Restatement> Restate(const std::string& key,
                                                                  const std::string& stored) const;

  // Makes the next Load rebuild the state from the log.
  void MarkDamaged() { damaged_ = true; }

  // Reads what has been applied so far. `done` runs on the shard, even after this is destroyed.
  void Read(const std::vector<queues::StoreRead>& reads, ReadDone done);

 private:
  void TakeTotals(std::string_view value);
  [[nodiscard]] absl::StatusOr<std::string> DescribeOwner(const std::string& chunk_key) const;

  Partition& partition_;
  storage::StateStore& store_;
  Executor& reader_;
  StoredFold state_;
  bool damaged_ = false;
  uint64_t live_bytes_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_QUEUES_COORDINATOR_QUEUE_STORE_H_
