// TermReservation: chooses the term in which restored logs continue, and reserves it in the stores.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TERM_RESERVATION_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TERM_RESERVATION_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "server/object_storage/backup/restore/restored_ids.h"
#include "server/object_storage/backup/restore/used_terms.h"

namespace varve::server {

// How many elections a restored partition may hold before it reaches the terms of the next restore.
inline constexpr uint64_t kTermsOfRestoredCluster = uint64_t{1} << 16;
inline constexpr uint64_t kTermsOfRestoredTopic = uint64_t{1} << 12;

// The store is all that two restores share, so each leaves a claim there. It then lists the claims
// again: of two restores that chose at the same time, at least one sees the other and moves on.
// Confined to `home`.
class TermReservation {
 public:
  struct Site {
    ObjectStore* reads = nullptr;
    ObjectStore* writes = nullptr;  // the same store, without retries; null: it gets no claim
    bool required = true;           // else a failure to read it is ignored
  };
  struct Options {
    std::vector<Site> sites;
    Term used;  // the highest term of the point
    uint64_t terms = 0;
    DirectoryId owner;
    WallTime point_time = {};  // A clock that is behind it is wrong.
  };

  TermReservation(Executor& home, const Clock& clock, Options options)
      : home_(home), clock_(clock), options_(std::move(options)) {}

  void Run(ObjectStore::Done done);
  // These require that `done` has got OK.
  [[nodiscard]] Term term() const { return Term(claim_.first); }
  // The logs must not serve sooner.
  [[nodiscard]] MonoTime serves_from() const { return serves_from_; }
  // Why the first site has not taken the claim.
  [[nodiscard]] const absl::Status& unrecorded() const { return unrecorded_; }

 private:
  void ReadTerms(size_t site);
  void ReadClaims(size_t site);
  // Whether the reservation goes on after this outcome of a read.
  bool Survives(size_t site, const absl::Status& status);
  void Choose();
  void WriteClaim(size_t site);

  Executor& home_;
  const Clock& clock_;
  Options options_;
  std::optional<UsedTerms> used_;
  std::optional<StoreCalls> calls_;
  std::vector<TermClaim> claims_;
  TermClaim claim_;
  size_t attempts_ = 0;
  MonoTime serves_from_;
  absl::Status unrecorded_;
  ObjectStore::Done done_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TERM_RESERVATION_H_
