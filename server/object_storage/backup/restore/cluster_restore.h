// ClusterRestore: fills the data directory of a new cluster's broker from a restore point.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_CLUSTER_RESTORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_CLUSTER_RESTORE_H_

#include <optional>
#include <vector>

#include "server/object_storage/backup/restore/restore_options.h"
#include "server/object_storage/backup/restore/share_exchange.h"
#include "server/object_storage/backup/restore/share_loader.h"
#include "server/object_storage/backup/restore/source_store.h"
#include "server/object_storage/backup/restore/term_reservation.h"
#include "server/object_storage/backup/restore_marker.h"

namespace varve::server {

struct Formed;

// Runs at every start of a broker, after its directory is open and before any partition is. It does
// nothing for a directory that is complete. The first broker chooses the point and gives each
// broker a share of the logs. It writes the metadata when all shares are loaded, and only then does
// any broker start. Confined to `home`.
class ClusterRestore {
 public:
  ClusterRestore(RestoreParts parts, RestoreOptions options);

  // `formed` is null unless this start has looked for a cluster. With OK everything is durable, and
  // all logs are closed. After an error or a crash, the next run continues with the same point.
  void Run(const Formed* formed, ObjectStore::Done done);
  // Whether this run has loaded a share of the point.
  [[nodiscard]] bool loaded() const { return loader_.has_value(); }

 private:
  AsyncStatus Restore(const Formed* formed);
  absl::Status CheckDirectory(const std::optional<RestoreMarker>& marker, bool joins) const;
  AsyncStatus ReadPoint(PointName point);

  // The steps of the first broker. `others` are the other seeds that restore.
  AsyncStatus Lead(std::optional<PointName> point, std::vector<NodeId> others);
  [[nodiscard]] absl::Status CheckPoint() const;
  [[nodiscard]] TermRequest WantedTerms();
  AsyncStatus GatherShares(Term term, const std::vector<NodeId>& others);
  absl::Status AssignShares();
  Async<void> MarkNewStore();

  // The steps of the others.
  AsyncStatus Follow(WallTime point_time);
  [[nodiscard]] absl::StatusOr<bool> HasClusterStarted(const ShareExchange::Answers& answers) const;
  // Returns whether the first broker has made a new assignment.
  absl::StatusOr<bool> TakePlan(const ShareExchange::Answers& answers);
  AsyncStatus LoadShare(PointName point);

  absl::Status Finish(WallTime point_time);
  void ApplyPause(const RestoreMarker& marker);

  const RestoreParts parts_;
  const RestoreOptions options_;
  std::optional<SourceStore> source_;
  std::optional<SourceStore> own_store_;
  Manifest point_;
  RestorePlan plan_;
  stored::RestoreShare share_;
  ShareExchange exchange_{parts_, options_};
  std::optional<ShareLoader> loader_;
  AsyncScope scope_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_CLUSTER_RESTORE_H_
