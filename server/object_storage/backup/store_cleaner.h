// StoreCleaner: runs the collectors of restore points and of archived segments.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_CLEANER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_CLEANER_H_

#include <functional>
#include <optional>
#include <set>
#include <string>

#include "server/object_storage/backup/archive_collector.h"
#include "server/object_storage/backup/collector.h"
#include "server/partition/log/shard_timer.h"

namespace varve::server {

// Exists for one term of the metadata log. Confined to the backup's executor.
class StoreCleaner {
 public:
  struct Hooks {
    // The options of a pass over the archived segments; none if there must be no pass now.
    std::function<std::optional<ArchiveCollector::Options>()> archive_options;
    // These points are gone, or one of the failures has changed.
    std::function<void(const std::set<RoundId>& expired)> changed;
  };

  StoreCleaner(const BackupParts& parts, CallBroker call, Term term, Hooks hooks);

  // Call when the retention or the interval of the archive's collector has changed.
  void Reschedule();
  // `urgent`: the store may be full.
  [[nodiscard]] bool IsDue(bool urgent) const;
  void CollectPoints(Collector::Plan plan);

  // Empty if the latest pass succeeded.
  [[nodiscard]] const std::string& point_failure() const { return point_failure_; }
  [[nodiscard]] const std::string& archive_failure() const {
    return guard_.failure().empty() ? archive_failure_ : guard_.failure();
  }

 private:
  Async<void> RunCollector(Collector::Plan plan);
  void CollectArchives();
  Async<void> RunArchiveCollector(ArchiveCollector::Options options);

  const BackupParts& parts_;
  const CallBroker call_;
  const Hooks hooks_;
  MonoTime next_collection_;
  std::string point_failure_;
  ArchiveGuard guard_;
  std::string archive_failure_;
  ShardTimer archive_timer_;
  Async<void> point_pass_;
  Async<void> archive_pass_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_CLEANER_H_
