// ArchivePatcher: replaces the lost objects of a copied archive with ones that have no records.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ARCHIVE_PATCHER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ARCHIVE_PATCHER_H_

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/object_storage/archive/archive_objects.h"
#include "server/object_storage/backup/restore/lost_records.h"

namespace varve::server {

// The restored log then names only objects that exist, so readers pass the loss, and its own backup
// is sound. Pure.
class ArchivePatcher {
 public:
  using Objects = std::map<std::string, std::string>;  // by key

  ArchivePatcher(ArchiveList list, ArchivePlace target, LossReport report)
      : list_(std::move(list)), target_(target), report_(std::move(report)) {}

  // Takes each page that could be read.
  void NotePage(const ArchiveRow& page, SharedBytes bytes) { pages_[page.id] = std::move(bytes); }
  // The row's page or index cannot be read, and with it nothing that it covers.
  void NoteLostRow(const ArchiveRow& row, const absl::Status& why);
  // Returns the part with its sound blocks, and fillers for the others. `bytes` is the damaged
  // part, or empty.
  std::string PatchPart(const ArchiveId& id, const SegmentIndex& index, uint32_t part,
                        std::string_view bytes, const absl::Status& why);

  [[nodiscard]] bool has_losses() const { return !lost_.empty() || !patched_.empty(); }
  // Returns the new list, and adds the objects that it requires besides the patched parts.
  absl::StatusOr<ArchiveList> Finish(Objects* objects) const;

 private:
  absl::Status Rewrite(ArchiveRow* row, Objects* objects) const;
  ArchiveRow ReplaceLost(const ArchiveRow& lost, Objects* objects) const;
  // Also makes `block` describe the result.
  std::string FillerOf(ArchiveBlock* block) const;
  void Report(Offset from, Offset to, const absl::Status& why) const;

  const ArchiveList list_;
  const ArchivePlace target_;
  const LossReport report_;
  std::map<ArchiveId, SharedBytes> pages_;
  std::set<std::pair<ArchiveId, uint8_t>> lost_;  // with their levels
  std::map<ArchiveId, SegmentIndex> patched_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ARCHIVE_PATCHER_H_
