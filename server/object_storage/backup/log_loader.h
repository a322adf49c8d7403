// LogLoader: fills a new replica in a data directory from the image of a log.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_LOG_LOADER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_LOG_LOADER_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/log/derived_state.h"
#include "server/object_storage/backup/image_reader.h"
#include "server/object_storage/backup/log_tail.h"
#include "server/object_storage/backup/partition_jobs.h"
#include "storage/data_directory.h"
#include "storage/log/staged_log.h"

namespace varve::server {

struct LogLoad {
  GroupId group;  // of the new replica; it may differ from the image's
  ReplicaId replica;
  const stored::LogImage* image = nullptr;  // it must outlive the loader
  bool copies_entries = true;               // false: the log consists of the tail alone
  // May add entries behind the image. If the group differs, it gets the derived state at that
  // point.
  std::function<absl::Status(LogTail& tail, const StateItems& state)> add_tail = {};
  std::function<void(uint64_t bytes)> on_loaded = {};  // called for each piece
};

struct LoaderParts {
  ObjectStore& store;
  DirectoryId generation;
  storage::DataDirectory& directory;
  Executor& home;
  // Where the running cluster keeps its archived segments. Null: it has no object store.
  ObjectStore* own_store = nullptr;
  DirectoryId own_generation = {};
};

// The error of a load that has archived segments and no `own_store`.
absl::Status NoStoreForArchive();

// The replica becomes the only voter, in a much later term, so that readers who had got beyond the
// restore point notice it. After a crash the log is either complete or empty, and a loader leaves a
// complete one as it is. Confined to `home`; the log is closed when the loader is destroyed.
class LogLoader {
 public:
  LogLoader(const LoaderParts& parts, LogLoad load);
  static PartitionJobs::Job AsJob(const LoaderParts& parts, LogLoad load);

  // The log is durable when `done` gets OK.
  void Run(ObjectStore::Done done);

 private:
  void OnLog(absl::StatusOr<std::unique_ptr<storage::PartitionLog>> log);
  absl::Status TakeState(std::string state);
  void CopyOn();
  void CopyArchive();
  absl::Status Regroup(std::vector<Entry>* entries);
  void AppendTail();
  void Install(Index config_index);
  // Wraps the next step so that an error ends the load instead.
  template <class Step>
  auto Then(Step step);
  [[nodiscard]] bool regroups() const {
    return load_.group != GroupId(load_.image->cut().group_id());
  }

  const LoaderParts parts_;
  const LogLoad load_;
  const Term term_;
  ImageReader reader_;
  std::unique_ptr<ArchiveCopy> archive_;
  std::optional<DerivedState> state_;  // only if it regroups
  std::unique_ptr<storage::PartitionLog> log_;
  std::unique_ptr<storage::StagedLog> staged_;
  ObjectStore::Done done_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_LOG_LOADER_H_
