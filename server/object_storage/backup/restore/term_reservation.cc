#include "server/object_storage/backup/restore/term_reservation.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/cluster/new_history.h"

namespace varve::server {

void TermReservation::Run(ObjectStore::Done done) {
  done_ = std::move(done);
  ReadTerms(0);
}

bool TermReservation::Survives(size_t site, const absl::Status& status) {
  if (status.ok()) return true;
  const bool required = options_.sites[site].required;
  options_.sites[site] = {};
  if (required) done_(status);
  return !required;
}

// Each step is a task of its own, because it replaces the object that has called back.
void TermReservation::ReadTerms(size_t site) {
  if (site == options_.sites.size()) return ReadClaims(0);
  used_.emplace(*options_.sites[site].reads, home_)
      .Read(lifetime_.GuardOn(home_, [this, site](const absl::Status& status) {
        options_.used = std::max(options_.used, used_->highest());
        if (Survives(site, status)) ReadTerms(site + 1);
      }));
}

void TermReservation::ReadClaims(size_t site) {
  if (site == options_.sites.size()) return Choose();
  if (options_.sites[site].reads == nullptr) return ReadClaims(site + 1);
  auto take = [this, site](const absl::StatusOr<std::vector<std::string>>& keys) {
    for (const std::string& key : keys.value_or(std::vector<std::string>()))
      if (const auto claim = ParseTermClaimKey(key)) claims_.push_back(*claim);
    // A policy may grant access to the backup's prefix alone.
    if (StoreFaultOf(keys.status()) == StoreFault::kAccess || Survives(site, keys.status()))
      ReadClaims(site + 1);
  };
  calls_.emplace(*options_.sites[site].reads, home_)
      .ListKeys(std::string(kTermClaimsPrefix), "", lifetime_.GuardOn(home_, take));
}

void TermReservation::Choose() {
  const auto overlaps = [this](const TermClaim& other) {
    return other != claim_ && other.first < claim_.end && claim_.first < other.end;
  };
  const DirectoryId& owner = options_.owner;
  if (attempts_ > 0 && (attempts_ == owner.bytes.size() || std::ranges::none_of(claims_, overlaps)))
    return done_(absl::OkStatus());
  TermClaim top;
  for (const TermClaim& claim : std::exchange(claims_, {}))
    if (claim.end > top.end) top = claim;
  const RestoredTerm next = ChooseRestoredTerm(options_.used, top, clock_.Wall());
  // Two restores that have seen each other must not make the same choice again.
  uint64_t skipped = attempts_ == 0 ? 0 : options_.terms * (owner.bytes[attempts_] % 8);
  // A clock that may be right gets no random part, because that could give a later restore the
  // lower term. A clock that is plainly wrong may show the same time after each boot.
  constexpr int64_t kMostSkewMs = 60'000;
  if (ClockInTerms(clock_.Wall()) == 0 || clock_.Wall() < options_.point_time - kMostSkewMs)
    skipped += RandomWordOf(owner, 1) >> 44;
  const uint64_t first = std::min(next.term.value() + skipped, kMaxTerm.value() - options_.terms);
  claim_ = {first, first + options_.terms, ClockInTerms(clock_.Wall()), owner};
  serves_from_ = clock_.Now() + next.wait;
  ++attempts_;
  WriteClaim(0);
}

void TermReservation::WriteClaim(size_t site) {
  if (site == options_.sites.size()) return ReadClaims(0);
  if (options_.sites[site].writes == nullptr) return WriteClaim(site + 1);
  options_.sites[site].writes->Put(TermClaimKey(claim_),
                                   BytesSource(SharedBytes::Copy("varve restore\n")), home_,
                                   lifetime_.Guard([this, site](const absl::Status& status) {
                                     if (site == 0) unrecorded_ = status;
                                     WriteClaim(site + 1);
                                   }));
}

}  // namespace varve::server
