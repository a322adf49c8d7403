// PointChain: what a controller knows of its cluster's restore points, and how the next follows.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_CHAIN_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_CHAIN_H_

#include <optional>
#include <set>
#include <vector>

#include "server/object_storage/backup/backup_round.h"
#include "server/object_storage/backup/manifest.h"

namespace varve::server {

// Plain bookkeeping; not thread-safe.
class PointChain {
 public:
  // `newest`: the manifest of the last of the points; empty if it cannot be built on.
  PointChain(std::vector<PointName> points, Manifest newest);

  [[nodiscard]] const std::vector<PointName>& points() const { return points_; }
  [[nodiscard]] std::optional<WallTime> newest_complete() const;
  // The manifest that the next one is derived from. It may have failed to reach the store.
  [[nodiscard]] const Manifest& head() const { return head_; }
  // The images of the head, and what unfinished rounds have added. Call it between rounds.
  LogImages& BeginRound();
  // The next round uploads this log anew, because its image is damaged.
  void Distrust(GroupId group) { distrusted_.insert(group); }

  // Makes the round's result the head. `header` has the generation, cluster, term and round. Topics
  // that were deleted before `horizon` are forgotten.
  void Advance(Manifest header, const RoundResult& result, WallTime horizon);
  void NoteStored() { points_.push_back(NameOf(head_)); }
  void NoteExpired(const std::set<RoundId>& rounds);

 private:
  void AddLogs(const RoundResult& result, Manifest* next) const;
  void AddDeletedTopics(WallTime horizon, Manifest* next) const;
  void ResetImages();

  std::vector<PointName> points_;
  Manifest head_;
  LogImages images_;
  std::set<GroupId> distrusted_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_CHAIN_H_
