// BrokerArchive: the Archive of a broker with an object store.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_BROKER_ARCHIVE_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_BROKER_ARCHIVE_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>

#include "common/env/file_system.h"
#include "server/object_storage/archive/archive_auditor.h"
#include "server/object_storage/archive/archive_parts.h"
#include "server/partition/log/archive.h"

namespace varve::server {

// Passes every call to the archive's executor, and its reply to the group's shard.
class BrokerArchive final : public Archive {
 public:
  // Tells the total and the free bytes of the data directory's file system. It may block.
  using DiskSpace = std::function<absl::StatusOr<SpaceInfo>()>;

  BrokerArchive(const ArchiveParts& parts, DiskSpace space);
  // After Stop, or when the archive's executor runs no more.
  ~BrokerArchive() override;

  void Start();
  // When `done` runs, the archive touches neither the partitions nor the store any more.
  void Stop(Task done);

  void Read(ArchivedRange range, size_t max_bytes, Reply<ArchivedEntries> reply) override;
  void Prefetch(ArchivedRange range) override;
  void Find(ArchivedRange range, ArchiveQuery query,
            Reply<std::optional<OffsetMatch>> reply) override;
  void ReadPage(GroupId group, ArchiveRow page, Reply<std::vector<ArchiveRow>> reply) override;
  void Upload(SegmentUpload upload, Reply<ArchiveRow> reply) override;
  void WritePage(GroupId group, ArchiveId id, std::vector<ArchiveRow> rows,
                 Reply<ArchiveRow> reply) override;
  [[nodiscard]] bool disk_low() const override { return disk_low_.load(); }
  void Check(ArchivedRange range, Reply<std::optional<SegmentFault>> reply) override;
  std::optional<SegmentFault> TakeFault(GroupId group) override;

  // As ArchiveAuditor::Audit; `reply` runs on the archive's executor. The leaders then upload again
  // what they still have.
  void Audit(std::vector<ArchivedRange> ranges, std::set<std::string> unreadable,
             Reply<ArchiveFindings> reply);

 private:
  struct Engine;

  // Runs `work(engine)` on the archive's executor, unless the archive has stopped.
  template <class Work>
  void Post(Work work);
  // `failures` counts the errors.
  template <class T>
  Reply<T> OnShard(GroupId group, Reply<T> reply, Counter& failures);
  void NoteFailure(GroupId group, const absl::Status& why, Counter& failures);
  void Poll(Engine& engine);
  void OnFault(const SegmentFault& fault);

  const ArchiveParts parts_;
  const DiskSpace space_;
  std::atomic<bool> disk_low_{false};
  std::mutex mutex_;
  std::map<GroupId, SegmentFault> faults_;  // guarded by the mutex
  MonoTime next_report_;                    // on the archive's executor
  std::shared_ptr<Engine> owned_;           // reset on the archive's executor
  const std::weak_ptr<Engine> engine_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_BROKER_ARCHIVE_H_
