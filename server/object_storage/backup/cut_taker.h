// The cut of a restore point: where every log ended at one instant (docs/internals/backup.md).
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_CUT_TAKER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_CUT_TAKER_H_

#include <map>
#include <optional>

#include "server/api/broker_service.h"
#include "server/object_storage/backup/backup_parts.h"
#include "server/object_storage/backup/manifest.h"
#include "server/partition/log/archive.h"
#include "server/partition/log/shard_timer.h"

namespace varve::server {

// One broker's share in a cut. Confined to the backup's executor.
class CutTaker {
 public:
  static constexpr Nanos kLongestHold = 800 * kMillisecond;

  explicit CutTaker(const BackupParts& parts) : parts_(parts), timer_(parts.home, parts.clock) {}

  // Holds proposals until Release, or for `limit`. It replaces a hold of another round.
  void Hold(RoundId round, Nanos limit);
  // Notes the terms of all replicas and the commit indexes of the leaders, and then ends the hold.
  // Fails if the hold did not last until then.
  void Release(RoundId round, Reply<stored::BackupAnswer> reply);
  void EndHold();
  // The archived segments of the logs that this broker led at the round's cut.
  [[nodiscard]] absl::StatusOr<std::vector<ArchivedRange>> ArchivesAt(RoundId round) const;

 private:
  const BackupParts& parts_;
  RoundId noted_round_;
  std::vector<ArchivedRange> archives_;
  ShardTimer timer_;
  std::optional<RoundId> round_;
  MonoTime began_;
  uint64_t holds_ = 0;
  Lifetime lifetime_;
};

struct ConfirmedCut {
  NodeId leader;
  stored::LedCut led;
};
// The cuts of those leaders that no other can have replaced before the instant of the cut, because
// a majority of their voters noted no later term after it.
std::map<GroupId, ConfirmedCut> ConfirmCuts(const std::map<NodeId, stored::NotedCuts>& noted);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_CUT_TAKER_H_
