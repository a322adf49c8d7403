// PointState: the metadata and the transaction outcomes of a restore point.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_POINT_STATE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_POINT_STATE_H_

#include <string>
#include <vector>

#include "server/controller/entity_key.h"
#include "server/object_storage/backup/partition_jobs.h"
#include "server/object_storage/backup/restore/lost_records.h"
#include "server/object_storage/backup/restore/restored_state.h"

namespace varve::server {

// Confined to the store's executor. The point must outlive it. With a `report`, it reads on behind
// lost extents, and takes from the manifest what the metadata then lacks.
class PointState {
 public:
  PointState(AsyncStore store, const Manifest& point, LossReport report)
      : store_(store), point_(point), report_(std::move(report)) {}

  // The other methods require that this has succeeded.
  AsyncStatus Read();

  [[nodiscard]] const KeyedValues& metadata() const { return metadata_; }
  KeyedValues* mutable_metadata() { return &metadata_; }
  // All topics, or only the one of that name.
  [[nodiscard]] absl::StatusOr<std::vector<TopicEntry>> Topics(const std::string& only = "") const;
  // Empty if a part of @transactions is lost, because the outcomes may then be outdated.
  [[nodiscard]] const PendingMarkers& markers() const { return markers_; }
  // Whether a partition may have an open transaction that its coordinator will never end.
  [[nodiscard]] bool strands_transactions() const {
    return transactions_damaged_ || !point_.stale().empty();
  }

 private:
  AsyncStatus ReadMetadata();
  AsyncStatus ReadTransactions(const stored::LogImage& image);
  absl::Status Complete();
  // Whether the key was written behind the last lost extent of the metadata.
  [[nodiscard]] bool IsCurrent(const EntityKey& key) const;
  absl::Status SuspendDeletionInDefaults();
  [[nodiscard]] absl::StatusOr<std::vector<TopicEntry>> RecoverTopics(
      const std::string& only) const;
  [[nodiscard]] TopicEntry UndefinedTopic(const stored::ManifestTopic& listed) const;
  [[nodiscard]] bool HasRemoteSegments(const stored::ManifestTopic& listed) const;

  const AsyncStore store_;
  const Manifest& point_;
  const LossReport report_;
  KeyedValues metadata_;
  KeyedValues metadata_before_loss_;
  KeyedValues transactions_;
  PendingMarkers markers_;
  bool metadata_damaged_ = false;
  bool defaults_current_ = true;
  bool transactions_damaged_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_POINT_STATE_H_
