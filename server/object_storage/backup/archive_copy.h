// ArchiveCopy: verifies the archived segments of a log, and copies them to another place.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_COPY_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_COPY_H_

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/object_storage/backup/archive_walk.h"
#include "server/object_storage/backup/restore/archive_patcher.h"

namespace varve::server {

// Confined to `home`. It leaves out the parts that the target has already, so a copy that was
// interrupted continues where it stopped. Destroying it abandons the work.
class ArchiveCopy {
 public:
  using Progress = std::function<void(uint64_t bytes)>;

  // If the target has no store, the objects are only verified.
  ArchiveCopy(Executor& home, const ArchiveList& list, const ArchiveSite& source,
              const ArchiveSite& target, Progress progress = {})
      : home_(home),
        source_(source),
        target_(target),
        progress_(std::move(progress)),
        list_(list),
        walk_(home, list, source) {}

  // Makes the copy go on without objects that are missing or damaged. Requires a target.
  void AcceptLoss(LossReport report) { patcher_.emplace(list_, target_.place, std::move(report)); }
  // Names the objects at the target, once the copy is complete.
  [[nodiscard]] const ArchiveList& list() const { return list_; }

  // DATA_LOSS names an object that is missing or damaged. `done` may destroy this object.
  void Run(ObjectStore::Done done);

 private:
  struct Part {
    ArchiveId id;
    std::vector<ArchiveBlock> blocks;
    std::shared_ptr<const SegmentIndex> index;
    [[nodiscard]] uint32_t number() const { return blocks.front().part; }
    [[nodiscard]] size_t bytes() const {
      return size_t{blocks.back().position} + blocks.back().bytes;
    }
  };

  void Advance();
  void StorePatches();
  [[nodiscard]] bool Accepts(const absl::Status& status) const;
  // Ends the call for a page or an index that could not be read.
  void FailRow(const ArchiveRow& row, const absl::Status& status);
  void OnStep(const ArchiveRow& row, const absl::StatusOr<std::optional<ArchiveWalk::Step>>& step);
  absl::Status OnIndex(const ArchiveRow& row, absl::StatusOr<ObjectPart> object);
  void BeginPart(const Part& part);
  void ReadPart(const Part& part);
  // Ends a call that holds `held` bytes, after storing the object if there is a target.
  void Store(std::string key, SharedBytes bytes, size_t held);
  void EndCall(const absl::Status& status, size_t held);

  Executor& home_;
  const ArchiveSite source_;
  const ArchiveSite target_;
  const Progress progress_;
  ArchiveList list_;
  ArchiveWalk walk_;
  std::optional<ArchivePatcher> patcher_;
  ArchivePatcher::Objects patches_;  // that are still to be stored
  ObjectStore::Done done_;
  std::deque<Part> parts_;
  bool walking_ = false;
  bool walked_ = false;
  size_t calls_ = 0;
  size_t held_bytes_ = 0;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_COPY_H_
