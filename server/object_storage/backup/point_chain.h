// PointChain: how the next restore point follows from the one before it.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_CHAIN_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_CHAIN_H_

#include <set>
#include <string>

#include "server/object_storage/backup/backup_round.h"
#include "server/object_storage/backup/manifest.h"

namespace varve::server {

// Plain bookkeeping; not thread-safe.
class PointChain {
 public:
  // `newest` is empty if there is no point to build on.
  explicit PointChain(Manifest newest);

  // The manifest that the next one is derived from. It may have failed to reach the store.
  [[nodiscard]] const Manifest& head() const { return head_; }
  // The images of the head, and what unfinished rounds have added. Call it between rounds.
  LogImages& BeginRound();
  // The next round uploads this log anew, because its image is damaged.
  void Distrust(GroupId group) { distrusted_.insert(group); }
  // Distrusts the head's logs that need one of the packs, and returns them.
  std::set<GroupId> DistrustPacks(const std::set<std::string>& packs);
  // The packs that later points may name.
  [[nodiscard]] PackSizes PacksInUse(const DirectoryId& generation) const;

  // Makes the round's result the head. `header` has the generation, cluster, term and round. Topics
  // that were deleted before `horizon` are forgotten.
  void Advance(Manifest header, const RoundResult& result, WallTime horizon);

 private:
  void AddLogs(const RoundResult& result, Manifest* next) const;
  void AddDeletedTopics(WallTime horizon, Manifest* next) const;
  void ResetImages();

  Manifest head_;
  LogImages images_;
  std::set<GroupId> distrusted_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_CHAIN_H_
