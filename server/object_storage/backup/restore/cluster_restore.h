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
  // Wraps the next step so that an error ends the restore instead.
  template <class Step>
  auto Then(Step step);
  absl::Status CheckDirectory(const std::optional<RestoreMarker>& marker, bool joins) const;
  void ReadPoint(const PointName& point, Task next);

  // The steps of the first broker.
  void Lead(const PointName& point);
  [[nodiscard]] absl::Status CheckPoint() const;
  void ReserveTerms();
  void GatherShares();
  absl::Status AssignShares();
  void LoadFirstShare();
  void LoadMetadata();

  // The steps of the others.
  void Follow();
  // Returns whether this broker has something to do.
  bool TakeAnswers(const ShareExchange::Answers& answers);
  void LoadShare();

  void Finish(WallTime point_time);
  void ApplyPause(const RestoreMarker& marker);

  const RestoreParts parts_;
  const RestoreOptions options_;
  ObjectStore::Done done_;
  std::vector<NodeId> with_restore_;  // the other seeds, on the first broker
  std::optional<SourceStore> source_;
  std::optional<SourceStore> own_store_;
  std::optional<PointFinder> finder_;
  std::optional<StoreCalls> calls_;
  Manifest point_;
  WallTime point_time_;  // only on the other brokers, which may finish without the manifest
  std::optional<TermReservation> terms_;  // only on the first broker
  RestorePlan plan_;
  stored::RestoreShare share_;
  ShareExchange exchange_{parts_, options_};
  std::optional<ShareLoader> loader_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_CLUSTER_RESTORE_H_
