// Chooses the term in which restored logs continue, and reserves it in the stores.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TERM_RESERVATION_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TERM_RESERVATION_H_

#include <cstdint>
#include <vector>

#include "server/object_storage/backup/restore/restored_ids.h"
#include "server/object_storage/backup/restore/used_terms.h"

namespace varve::server {

// How many elections a restored partition may hold before it reaches the terms of the next restore.
inline constexpr uint64_t kTermsOfRestoredCluster = uint64_t{1} << 16;
inline constexpr uint64_t kTermsOfRestoredTopic = uint64_t{1} << 12;

struct TermRequest {
  struct Site {
    ObjectStore* reads = nullptr;
    ObjectStore* writes = nullptr;  // the same store, without retries; null: it gets no claim
    bool required = true;           // else a failure to read it is ignored
  };
  std::vector<Site> sites;
  Term used;  // the highest term of the point
  uint64_t terms = 0;
  DirectoryId owner;
  WallTime point_time = {};  // A clock that is behind it is wrong.
};

struct TermReservation {
  TermClaim claim;
  MonoTime serves_from;          // The logs must not serve sooner.
  absl::Status unrecorded = {};  // why the first site has not taken the claim

  [[nodiscard]] Term term() const { return Term(claim.first); }
};

// The store is all that two restores share, so each leaves a claim there. It then lists the claims
// again: of two restores that chose at the same time, at least one sees the other and moves on.
AsyncOr<TermReservation> ReserveTerms(Executor& home, const Clock& clock, TermRequest request);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TERM_RESERVATION_H_
