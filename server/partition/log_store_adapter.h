// LogStoreAdapter: joins a Raft group to its PartitionLog; raft and storage do not know each other.
#ifndef VARVE_SERVER_PARTITION_LOG_STORE_ADAPTER_H_
#define VARVE_SERVER_PARTITION_LOG_STORE_ADAPTER_H_

#include <deque>
#include <memory>
#include <utility>
#include <vector>

#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "raft/log_store.h"
#include "server/cluster/replication_throttle.h"
#include "server/partition/recovery_pace.h"
#include "storage/data_directory.h"
#include "storage/log/staged_log.h"
#include "storage/partition_log.h"

namespace varve::server {

// Shard-confined like the log, which must outlive it.
//
// What a leader sent takes its room from the dirty budget here, as what was appended here did
// before it was proposed. Without room it waits, and what follows it waits too: so a replica
// acknowledges no faster than its segments are written. What takes the place of entries does not
// wait, nor does what came before it: whoever reads this log up to the commit index finds no entry
// there that others have replaced.
class LogStoreAdapter final : public raft::LogStore {
 public:
  // `pace`: of what replicas that are being filled get; null: as fast as they take it.
  LogStoreAdapter(storage::PartitionLog& log, storage::DataDirectory& directory, Executor& shard,
                  RecoveryPace* pace = nullptr, ReplicationThrottle* throttle = nullptr);
  [[nodiscard]] LogEnd end() const override { return log_.end(); }
  [[nodiscard]] LogStart start() const override { return log_.start(); }
  [[nodiscard]] HardState hard_state() const override { return log_.hard_state(); }
  [[nodiscard]] Index commit_index() const override { return log_.commit_index(); }
  [[nodiscard]] Configurations configurations() const override { return log_.configurations(); }
  [[nodiscard]] std::vector<LogEnd> ends() const override { return log_.ends(); }
  [[nodiscard]] std::vector<EpochStart> epochs() const override { return log_.epochs(); }
  [[nodiscard]] Index compacted() const override { return log_.consistent_from(); }
  void Write(LogWrite write, Done done) override;
  void Install(const raft::InstallPoint& point, LogWrite write, Done done) override;
  void Read(ReplicaId reader, Index from, size_t max_bytes, Entries done) override;

  // Whether something waits for room in the dirty budget, and holds up what came behind it.
  [[nodiscard]] bool waits() const { return !waiting_.empty(); }
  // Called when an install has replaced the log.
  void SetInstallListener(Task installed) { installed_ = std::move(installed); }
  // The files for the next Install; those of an install that never came go.
  void SetStaged(std::unique_ptr<storage::StagedLog> staged) { staged_ = std::move(staged); }

 private:
  struct Waiting {
    std::optional<raft::InstallPoint> install;
    std::unique_ptr<storage::StagedLog> staged;  // of `install`
    LogWrite write;
    Done done;
  };
  void Submit(Waiting next);
  void WriteNow(Waiting next);
  void WriteWaiting();
  bool HasRoomFor(size_t bytes);
  void InstallNow(Waiting next);
  // Delays the entries for a learner as the replication throttle demands.
  Entries Throttled(NodeId learner, Entries done);

  storage::PartitionLog& log_;
  storage::DataDirectory& directory_;
  Executor& shard_;
  Task installed_;
  RecoveryPace* const pace_;
  ReplicationThrottle* const throttle_;
  std::unique_ptr<storage::StagedLog> staged_;
  std::deque<Waiting> waiting_;
  bool room_requested_ = false;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_STORE_ADAPTER_H_
