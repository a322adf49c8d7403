#include "server/object_storage/backup/restore/used_terms.h"

#include <algorithm>
#include <vector>

#include "common/base/error.h"

namespace varve::server {
namespace {

absl::Status OnlyOutage(const absl::Status& status) {
  return ReasonOf(status) == Reason::UNAVAILABLE ? status : absl::OkStatus();
}

AsyncStatus RaiseToTermsOf(AsyncStore store, DirectoryId generation, Term* highest) {
  VARVE_CO_ASSIGN_OR_RETURN(const auto points, co_await ListPoints(store, generation));
  if (points.empty()) co_return absl::OkStatus();
  // A key names the controller's term, even if its manifest cannot be read.
  *highest = std::max(*highest, Term(std::min(points.back().round.term, kMaxTerm.value())));
  VARVE_CO_ASSIGN_OR_RETURN(const auto branches, co_await ReadBranches(store, points, points));
  for (auto branch = branches.rbegin(); branch != branches.rend(); ++branch) {
    for (auto name = branch->points.rbegin(); name != branch->points.rend(); ++name) {
      const absl::StatusOr<Manifest> point = co_await ReadManifest(store, *name);
      VARVE_CO_RETURN_IF_ERROR(OnlyOutage(point.status()));
      if (!point.ok()) continue;
      *highest = std::max(*highest, HighestTermIn(*point));
      break;
    }
  }
  co_return absl::OkStatus();
}

}  // namespace

Term HighestTermIn(const Manifest& point) {
  uint64_t highest = point.term();
  for (const stored::LogImage& image : point.logs())
    highest = std::max(highest, image.cut().last_term());
  return Term(std::min(highest, kMaxTerm.value()));
}

AsyncStatus RaiseToUsedTerms(AsyncStore store, Term* highest) {
  const absl::StatusOr<std::vector<DirectoryId>> all = co_await ListGenerations(store);
  if (!all.ok()) co_return OnlyOutage(all.status());
  for (auto generation = all->rbegin(); generation != all->rend(); ++generation)
    VARVE_CO_RETURN_IF_ERROR(OnlyOutage(co_await RaiseToTermsOf(store, *generation, highest)));
  co_return absl::OkStatus();
}

}  // namespace varve::server
