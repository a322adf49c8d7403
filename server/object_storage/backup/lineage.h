// Which restore points belong to which history of a cluster (docs/internals/backup.md,
// "Branches").
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_LINEAGE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_LINEAGE_H_

#include <optional>
#include <string>
#include <vector>

#include "server/object_storage/backup/store_calls.h"

namespace varve::server {

using Lineage = stored::BackupLineage;

// The random number of the controller that made the round; 0 below feature level 9.
inline uint32_t SaltOf(RoundId round) { return static_cast<uint32_t>(round.number >> 32); }
// Whether one controller made both rounds.
inline bool SameWriter(RoundId a, RoundId b) { return a.term == b.term && SaltOf(a) == SaltOf(b); }
inline RoundId RoundOf(const stored::BackupRoundId& id) { return {id.term(), id.round()}; }
inline stored::BackupRoundId StoredRound(RoundId round) {
  stored::BackupRoundId id;
  id.set_term(round.term);
  id.set_round(round.number);
  return id;
}

bool InLineage(const Lineage& lineage, RoundId round);
// Adds the round, and the earlier ones of its controller.
void ExtendLineage(RoundId round, Lineage* lineage);

// One history: a newest point and its ancestors.
struct Branch {
  std::string id;
  std::vector<PointName> points;   // ascending, and not empty
  std::optional<Lineage> lineage;  // none if no manifest of the branch can be read
};

// The branch of the newest point that the controller with this id made, so an id stays valid while
// its branch grows. Null if there is none.
const Branch* FindBranch(const std::vector<Branch>& branches, std::string_view id);
// "1a2b3c4d (up to 2026-03-01T12:00:00.000Z)", for each branch.
std::string DescribeBranches(const std::vector<Branch>& branches);

// Sorts the ascending `points` into branches, and reads one manifest for each. The branches cover
// `wanted`, which is a part of the points.
AsyncOr<std::vector<Branch>> ReadBranches(AsyncStore store, std::vector<PointName> points,
                                          std::vector<PointName> wanted);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_LINEAGE_H_
