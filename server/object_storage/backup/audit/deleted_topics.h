// DeletedTopicAudit: looks for the archived segments of deleted topics, which no leader audits.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_DELETED_TOPICS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_DELETED_TOPICS_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "server/object_storage/archive/archive_check.h"
#include "server/object_storage/backup/image_reader.h"
#include "server/object_storage/backup/store_memory.h"

namespace varve::server {

// Exists on the controller, confined to the backup's executor. It learns the segments of a topic
// once, from the last point that has the topic. What it cannot read, it tries again the next time.
class DeletedTopicAudit {
 public:
  DeletedTopicAudit(const BackupParts& parts, StoreMemory& memory);

  // Notes the faults in the memory. A call during an audit only waits for its end. `done` may run
  // within the call.
  void Run(const Manifest& head, const std::vector<PointName>& points, Task done);

 private:
  struct LastPoint {
    PointName name;
    std::set<std::string> topics;
  };
  using Lists = std::vector<ArchivedRange>;

  void ReadNextPoint();
  void ReadNextImage();
  void ReadEntries();
  void Check();
  void Finish();

  const BackupParts& parts_;
  StoreMemory& memory_;
  ArchiveMetrics unused_metrics_;
  const ArchiveParts archive_;
  StoreCalls calls_;
  std::map<WallTime, Lists> known_;  // by the time of the last point
  std::map<WallTime, LastPoint> unread_;
  // Of the point that is being read.
  WallTime time_;
  std::vector<stored::LogImage> images_;
  Lists lists_;
  std::unique_ptr<ImageReader> reader_;
  std::unique_ptr<ArchiveCheck> check_;
  std::vector<Task> waiting_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_DELETED_TOPICS_H_
