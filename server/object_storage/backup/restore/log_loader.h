// LogLoader: fills a new replica in a data directory from the image of a log.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOG_LOADER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOG_LOADER_H_

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "common/log/derived_state.h"
#include "server/object_storage/backup/image_reader.h"
#include "server/object_storage/backup/partition_jobs.h"
#include "server/object_storage/backup/restore/archive_copy.h"
#include "server/object_storage/backup/restore/log_patcher.h"
#include "server/object_storage/backup/restore/log_tail.h"
#include "storage/data_directory.h"
#include "storage/log/staged_log.h"

namespace varve::server {

// What a log holds behind its image.
struct LoadedImage {
  const StateItems& state;    // requires LogLoad::needs_state
  const KeyedValues& values;  // those that LogLoad::keeps_key chooses
  bool damaged = false;
};

struct LogLoad {
  GroupId group;  // of the new replica; it may differ from the image's
  ReplicaId replica;
  const stored::LogImage* image = nullptr;  // it must outlive the loader
  bool copies_entries = true;               // false: the log consists of the tail alone
  bool needs_state = false;
  std::function<bool(std::string_view key)> keeps_key = {};
  // May add entries behind the image.
  std::function<absl::Status(LogTail& tail, const LoadedImage& loaded)> add_tail = {};
  // Accepts the loss of objects. A topic's log then has no records in their place. An internal log
  // ends before the first of them, since its later entries build on the lost ones.
  LossReport report_loss = {};
  LossReport report_placeholder = {};  // gets the batches that the log had lost before the point
  std::function<void(uint64_t bytes)> on_loaded = {};  // called for each piece
  // Gets the append time of the tail, which is after that of every entry of the image.
  std::function<void(WallTime)> on_complete = {};
  // Runs after the last report of a loss, unless the log was complete already.
  std::function<absl::Status()> before_install = {};
  int64_t offset_gap = 0;  // unused offsets behind the tail
};

// For a partition that the point has no image of. Its log consists of the offset gap.
LogLoad LoadOfGapAlone(GroupId group, ReplicaId replica, int64_t offset_gap);

struct LoaderParts {
  ObjectStore& store;
  PointName point;
  storage::DataDirectory& directory;
  Executor& home;
  Term term;  // in which the logs continue; it must exceed that of every image
  // Where the running cluster keeps its archived segments. Null: it has no object store.
  ObjectStore* own_store = nullptr;
  DirectoryId own_generation = {};
  bool defers_archive = false;  // Archived segments are only looked for; HistoryCopy copies them.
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

  // With OK the log is durable.
  AsyncStatus Run();

 private:
  AsyncStatus OpenLog();
  void OnDamage(const stored::LogExtent* extent, const absl::Status& why);
  AsyncStatus CopyImage();
  AsyncStatus Append(std::vector<Entry> entries);
  void ReportPlaceholders(const std::vector<Entry>& entries) const;
  void ReportTruncation();
  AsyncStatus CopyArchive();
  void ReportUnlistedArchive(const std::optional<ArchiveList>& list) const;
  void ReportArchiveLosses(const std::set<SegmentLoss>& losses) const;
  AsyncStatus AppendTail();
  absl::StatusOr<std::vector<Entry>> MakeTail();
  absl::Status StageState(const std::vector<Entry>& tail);
  AsyncStatus Install();
  [[nodiscard]] bool patched() const { return state_lost_ || patcher_.has_gaps(); }
  [[nodiscard]] bool has_offset_gap() const { return load_.offset_gap > 0; }
  [[nodiscard]] ArchiveList RestoredList(ArchiveList list) const;

  const LoaderParts parts_;
  const LogLoad load_;
  Term term_;
  ImageReader reader_;
  LogPatcher patcher_;
  std::optional<ArchiveList> archived_;  // the segments that the new log names
  KeyedValues values_;
  absl::Status truncation_;  // why an internal log ends early
  bool state_lost_ = false;
  bool has_image_entries_ = false;
  std::unique_ptr<storage::PartitionLog> log_;
  std::unique_ptr<storage::StagedLog> staged_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LOG_LOADER_H_
