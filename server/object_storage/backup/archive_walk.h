// ArchiveWalk: visits every row that a log's list of archived segments names, also within pages.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_WALK_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_WALK_H_

#include <optional>
#include <vector>

#include "server/api/broker_service.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/partition/lifetime.h"

namespace varve::server {

struct ArchiveSite {
  ObjectStore* store = nullptr;
  ArchivePlace place = {};
};

// Confined to `home`, where the callbacks run, never from within a call. One call at a time.
class ArchiveWalk {
 public:
  struct Step {
    ArchiveRow row;
    SharedBytes page;  // the verified object, if the row is a page
  };

  ArchiveWalk(Executor& home, const ArchiveList& list, const ArchiveSite& site)
      : home_(home), site_(site), start_(list.start), left_(list.rows.rbegin(), list.rows.rend()) {}

  // The next row in the order of offsets, a page before its rows; none at the end. DATA_LOSS names
  // a page that is missing or damaged.
  void Next(Reply<std::optional<Step>> reply);
  // The row that Next will return or fail at. After a failure, the walk goes on behind that page.
  [[nodiscard]] ArchiveRow upcoming() const { return left_.empty() ? ArchiveRow{} : left_.back(); }

 private:
  absl::StatusOr<std::optional<Step>> Open(const ArchiveRow& page, absl::StatusOr<ObjectPart> part);

  Executor& home_;
  const ArchiveSite site_;
  const Offset start_;
  std::vector<ArchiveRow> left_;  // the next one last
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_WALK_H_
