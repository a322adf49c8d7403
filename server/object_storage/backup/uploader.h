// Uploader: writes what this broker's logs gained up to a cut into packs.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOADER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOADER_H_

#include <optional>
#include <vector>

#include "server/api/broker_service.h"
#include "server/object_storage/backup/pack_writer.h"
#include "server/object_storage/backup/upload_plan.h"

namespace varve::server {

// Serves one call, one log after another. Confined to the backup's executor. What the answer names
// is durable in the store. A log that cannot be read fails alone, and an error of the store fails
// the call. The logs are pinned meanwhile; the pins of an uploader that is destroyed lapse.
class Uploader {
 public:
  Uploader(const BackupParts& parts, DirectoryId generation, stored::BackupCall call);

  AsyncOr<stored::BackupAnswer> Run();

 private:
  using Outcome = stored::UploadResult::Outcome;
  // Runs `work(pin, answer)` on the current log's shard, and returns what it passes to `answer`.
  template <class T, class Work>
  AsyncOr<T> AskLog(Work work);
  AsyncStatus UploadLogs();
  // An error of these steps fails the current log, unless it is `store_failure_`.
  AsyncOr<Outcome> UploadLog();
  // Returns false if the log was being compacted until the time ran out.
  AsyncOr<bool> PlanLog();
  AsyncStatus LoadState();
  AsyncStatus CheckNoStateIsNeeded();
  // Returns none if the log must be planned again.
  AsyncOr<std::optional<Outcome>> CopyEntries();
  AsyncOr<storage::ReadResult> ReadEntries();
  void AddEntries(const std::vector<Entry>& entries);
  AsyncStatus AwaitRoom();
  void EndLog(const absl::StatusOr<Outcome>& end);
  void Unpin(int task);
  [[nodiscard]] const stored::UploadTask& task() const { return call_.tasks(current_); }
  [[nodiscard]] bool out_of_time() const { return parts_.clock.Now() >= deadline_; }

  const BackupParts& parts_;
  const DirectoryId generation_;
  stored::BackupCall call_;
  const MonoTime deadline_;
  PackWriter packs_;
  absl::Status store_failure_;
  stored::BackupAnswer answer_;
  int current_ = 0;
  UploadPlan plan_;  // of the current log; `from` and the image advance
  Term last_term_;   // of the last entry that was added
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOADER_H_
