#include "server/object_storage/backup/restore/term_reservation.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/cluster/new_history.h"

namespace varve::server {
namespace {

// A site that is not required is left out from its first failure on.
AsyncOr<std::vector<TermClaim>> ReadTermClaims(Executor& home,
                                               std::vector<TermRequest::Site>* sites) {
  std::vector<TermClaim> claims;
  for (TermRequest::Site& site : *sites) {
    if (site.reads == nullptr) continue;
    const auto keys =
        co_await ListKeys(AsyncStore(*site.reads, home), std::string(kTermClaimsPrefix), "");
    for (const std::string& key : keys.value_or(std::vector<std::string>()))
      if (const auto claim = ParseTermClaimKey(key)) claims.push_back(*claim);
    // A policy may grant access to the backup's prefix alone.
    if (keys.ok() || StoreFaultOf(keys.status()) == StoreFault::kAccess) continue;
    if (site.required) co_return keys.status();
    site = {};
  }
  co_return claims;
}

TermReservation ChooseTerms(const TermRequest& request, const std::vector<TermClaim>& claims,
                            size_t attempt, const Clock& clock) {
  TermClaim top;
  for (const TermClaim& claim : claims)
    if (claim.end > top.end) top = claim;
  const RestoredTerm next = ChooseRestoredTerm(request.used, top, clock.Wall());
  // Two restores that have seen each other must not make the same choice again.
  uint64_t skipped = attempt == 0 ? 0 : request.terms * (request.owner.bytes[attempt] % 8);
  // A clock that may be right gets no random part, because that could give a later restore the
  // lower term. A clock that is plainly wrong may show the same time after each boot.
  constexpr int64_t kMostSkewMs = 60'000;
  if (ClockInTerms(clock.Wall()) == 0 || clock.Wall() < request.point_time - kMostSkewMs)
    skipped += RandomWordOf(request.owner, 1) >> 44;
  const uint64_t first = std::min(next.term.value() + skipped, kMaxTerm.value() - request.terms);
  return {{first, first + request.terms, ClockInTerms(clock.Wall()), request.owner},
          clock.Now() + next.wait};
}

}  // namespace

AsyncOr<TermReservation> ReserveTerms(Executor& home, const Clock& clock, TermRequest request) {
  for (TermRequest::Site& site : request.sites) {
    const absl::Status read =
        co_await RaiseToUsedTerms(AsyncStore(*site.reads, home), &request.used);
    if (!read.ok() && site.required) co_return read;
    if (!read.ok()) site = {};
  }
  VARVE_CO_ASSIGN_OR_RETURN(auto claims, co_await ReadTermClaims(home, &request.sites));
  for (size_t attempt = 0;; ++attempt) {
    TermReservation own = ChooseTerms(request, claims, attempt, clock);
    for (const TermRequest::Site& site : request.sites) {
      if (site.writes == nullptr) continue;
      const AsyncStore store(*site.writes, home);
      const absl::Status put =
          co_await store.Put(TermClaimKey(own.claim), SharedBytes::Copy("varve restore\n"));
      if (&site == &request.sites.front()) own.unrecorded = put;
    }
    VARVE_CO_ASSIGN_OR_RETURN(claims, co_await ReadTermClaims(home, &request.sites));
    const auto overlaps = [&own](const TermClaim& other) {
      return other != own.claim && other.first < own.claim.end && own.claim.first < other.end;
    };
    if (attempt + 1 == request.owner.bytes.size() || std::ranges::none_of(claims, overlaps))
      co_return own;
  }
}

}  // namespace varve::server
