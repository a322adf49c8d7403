// ArchiveCopy: verifies the archived segments of a log, and copies them to another place.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ARCHIVE_COPY_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ARCHIVE_COPY_H_

#include <functional>
#include <map>
#include <set>
#include <string>

#include "server/object_storage/archive/archive_check.h"
#include "server/object_storage/backup/restore/lost_records.h"

namespace varve::server {

struct ArchiveSite {
  AsyncStore store;
  ArchivePlace place;
};

// A check that stores what it reads. It leaves out the parts that the target has already, so a copy
// that was interrupted continues where it stopped.
class ArchiveCopy final : private ArchiveCheck {
 public:
  using Progress = std::function<void(uint64_t bytes)>;

  // With `accept_loss`, objects without records replace those that are missing or damaged. Readers
  // then pass the loss, and the backup of the restored log is sound.
  ArchiveCopy(const ArchiveList& list, const ArchiveSite& source, const ArchiveSite& target,
              Progress progress = {}, LossReport accept_loss = {});

  // DATA_LOSS names an object that is missing or damaged.
  AsyncStatus Copy();
  // Names the objects at the target, once the copy is complete.
  [[nodiscard]] const ArchiveList& list() const { return list_; }
  using ArchiveCheck::losses;

 private:
  void Read(const Object& object) override;
  void OnChecked(const Object& object, const SharedBytes& bytes,
                 const absl::Status& status) override;
  [[nodiscard]] std::string TargetKey(const Object& object) const;
  void ReportLoss(OffsetRange lost, const absl::Status& why) const;
  // Returns the part with its sound blocks, and fillers for the others. `bytes` is the damaged
  // part, or empty.
  std::string PatchPart(const Object& part, std::string_view bytes, const absl::Status& why);
  // Also makes `block` describe the result.
  std::string FillerOf(ArchiveBlock* block) const;
  // These two add the objects that the new row requires to the patches.
  void Rewrite(ArchiveRow* row);
  ArchiveRow ReplaceLost(const ArchiveRow& lost);

  const GroupId source_;
  const ArchiveSite target_;
  const Progress progress_;
  const LossReport accept_loss_;
  ArchiveList list_;
  std::set<ArchiveId> lost_;  // their page or index cannot be read
  std::map<ArchiveId, SegmentIndex> patched_;
  std::map<std::string, std::string> patches_;  // that are still to be stored, by key
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ARCHIVE_COPY_H_
