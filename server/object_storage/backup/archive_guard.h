// ArchiveGuard: stops the deletion of archived segments when the cluster's history has forked.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_GUARD_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_GUARD_H_

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "server/object_storage/backup/backup_parts.h"
#include "server/object_storage/backup/store_calls.h"

namespace varve::server {

class Partition;

// Exists for one term of the metadata log. Confined to the backup's executor.
//
// While the store has archived segments, the guard keeps a *claim* there, which says how far the
// metadata log has committed. A claim that does not fit this cluster's log comes from another
// history: a running copy, the original of a disk image, or brokers that were given up. The guard
// then writes the *hold* object, which stops the collectors of all histories until an operator
// deletes it (docs/internals/tiered-storage.md).
class ArchiveGuard {
 public:
  // `changed` is called when `failure` has changed.
  ArchiveGuard(const BackupParts& parts, Term term, std::function<void()> changed);

  // True if there was no hold at a recent look, and a running copy has had time to see the claim.
  [[nodiscard]] bool permits_deletion() const;
  // Why nothing is deleted, and what to do about it; empty if nothing is wrong.
  [[nodiscard]] const std::string& failure() const { return failure_; }
  // Writes the hold, or writes it again with its first cause. With OK it is durable.
  AsyncStatus Hold(std::string cause);

 private:
  // What the metadata log says about the listed claims.
  struct Verdict {
    std::string own_claim;
    bool current = false;            // `own_claim` is there already
    bool claimed = false;            // this controller has a claim there
    std::vector<std::string> stale;  // all claims but `own_claim`
    std::string fork;                // the cause for a hold, if there is one
  };

  Async<void> Watch();
  // NOT_LEADER if no majority confirms this controller.
  AsyncStatus Look(MonoTime begun);
  AsyncOr<Verdict> AskMetadata(std::vector<std::string> keys);
  AsyncStatus Claim(Verdict verdict, bool has_segments);
  void ShowHold();
  void Show(std::string failure);
  static Verdict Judge(const Partition& metadata, uint64_t recovery_number,
                       const std::string& prefix, const std::vector<std::string>& keys);

  const BackupParts& parts_;
  const AsyncStore store_;
  const Term term_;
  const std::function<void()> changed_;
  const std::string prefix_;
  const std::string hold_key_;
  const Nanos period_;
  MonoTime looked_at_;  // when the last look that succeeded began
  std::optional<MonoTime> claimed_at_;
  std::optional<MonoTime> held_at_;  // when the hold was last written or seen
  std::string hold_cause_;           // while there is a hold
  std::string failure_;
  const Async<void> watch_ = Watch();
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_GUARD_H_
