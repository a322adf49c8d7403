// PointSource: the backup from which a running cluster takes a topic or a queue.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_POINT_SOURCE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_POINT_SOURCE_H_

#include <functional>
#include <optional>
#include <string>

#include "server/api/backup_service.h"
#include "server/object_storage/backup/image_reader.h"
#include "server/object_storage/backup/point_finder.h"
#include "server/object_storage/backup/restore/source_store.h"

namespace varve::server {

// Confined to the backup's executor. A request can choose only among the stores that the broker's
// settings name, and never an endpoint or credentials.
class PointSource {
 public:
  PointSource(const BackupParts& parts, RestoreSource source)
      : parts_(parts), source_(std::move(source)) {}

  // The other methods require that this has succeeded.
  absl::Status Open();
  // Whether the point is neither this cluster's nor one of its ancestors'.
  [[nodiscard]] bool IsForeign(const Manifest& point) const;
  // Warns if the point belongs to another generation, and the request did not name it.
  void WarnIfForeign(const Manifest& point, const std::function<void(std::string)>& warn) const;
  [[nodiscard]] SourceStore& store() { return *store_; }
  // Reads the newest point at or before `time`, and watches it. For time 0 and a `topic` that has
  // been deleted, it reads the last point that has the topic.
  AsyncOr<Manifest> Find(WallTime time, std::string topic);

  // Makes the error of a restore fit for the client, which must not repeat the request.
  static absl::Status Explain(const absl::Status& status);

 private:
  const BackupParts& parts_;
  const RestoreSource source_;
  PointCaller caller_{Reason::INVALID_CONFIG, "--"};
  PointChoice choice_;
  std::optional<SourceStore> store_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_POINT_SOURCE_H_
