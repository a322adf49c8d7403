// Uploader: writes what this broker's logs gained up to a cut into packs.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOADER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOADER_H_

#include <vector>

#include "server/api/broker_service.h"
#include "server/object_storage/backup/pack_writer.h"
#include "server/object_storage/backup/upload_plan.h"
#include "server/partition/log/shard_timer.h"

namespace varve::server {

// Serves one call, one log after another. Confined to the backup's executor. What the answer names
// is durable in the store. A log that cannot be read fails alone, and an error of the store fails
// the call. The logs are pinned meanwhile; the pins of an uploader that is destroyed lapse.
class Uploader {
 public:
  Uploader(const BackupParts& parts, DirectoryId generation, stored::BackupCall call);

  // `reply` may destroy the uploader.
  void Run(Reply<stored::BackupAnswer> reply);

 private:
  using Outcome = stored::UploadResult::Outcome;
  // Runs `work(partition, answer)` on the current log's shard, and then `next` with what it passed
  // to `answer`. The log fails if that is an error, or never comes.
  template <class T, class Work, class Next>
  void AskLog(Work work, Next next);
  void BeginLog();
  void PlanLog();
  void LoadState();
  void CheckNoStateIsNeeded();
  void ReadOn();
  void AddEntries(std::vector<Entry> entries);
  void AwaitRoomAndRead();
  void EndLog(Outcome outcome, const absl::Status& cause = {});
  void Unpin(int task);
  void Finish(const absl::Status& status);
  [[nodiscard]] const stored::UploadTask& task() const { return call_.tasks(current_); }
  [[nodiscard]] bool out_of_time() const { return parts_.clock.Now() >= deadline_; }

  const BackupParts& parts_;
  const DirectoryId generation_;
  stored::BackupCall call_;
  const MonoTime deadline_;
  PackWriter packs_;
  Reply<stored::BackupAnswer> reply_;
  stored::BackupAnswer answer_;
  int current_ = 0;
  UploadPlan plan_;  // of the current log; `from` and the image advance
  Term last_term_;   // of the last entry that was added
  ShardTimer timer_;
  Lifetime step_;  // renewed when a log ends
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOADER_H_
