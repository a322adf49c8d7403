#include "server/object_storage/backup/restore/used_terms.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"

namespace varve::server {

Term HighestTermIn(const Manifest& point) {
  uint64_t highest = point.term();
  for (const stored::LogImage& image : point.logs())
    highest = std::max(highest, image.cut().last_term());
  return Term(std::min(highest, kMaxTerm.value()));
}

void UsedTerms::Read(ObjectStore::Done done) {
  done_ = std::move(done);
  calls_.ListGenerations([this](const absl::StatusOr<std::vector<DirectoryId>>& generations) {
    if (generations.ok()) generations_ = *generations;
    ContinueAfter(generations.status());
  });
}

void UsedTerms::ContinueAfter(const absl::Status& status) {
  if (ReasonOf(status) == Reason::UNAVAILABLE || (branches_.empty() && generations_.empty()))
    return std::exchange(
        done_, nullptr)(ReasonOf(status) == Reason::UNAVAILABLE ? status : absl::OkStatus());
  branches_.empty() ? ListNextGeneration() : ReadNextBranch();
}

void UsedTerms::ListNextGeneration() {
  calls_.ListPoints(
      generations_.back(), [this](const absl::StatusOr<std::vector<PointName>>& points) {
        generations_.pop_back();
        if (!points.ok() || points->empty()) return ContinueAfter(points.status());
        // A key names the controller's term, even if its manifest cannot be read.
        highest_ = std::max(highest_, Term(std::min(points->back().round.term, kMaxTerm.value())));
        finder_.Run(*points, *points, [this](const absl::StatusOr<std::vector<Branch>>& branches) {
          if (branches.ok()) branches_ = *branches;
          ContinueAfter(branches.status());
        });
      });
}

void UsedTerms::ReadNextBranch() {
  calls_.ReadManifest(branches_.back().points.back(),
                      [this](const absl::StatusOr<Manifest>& point) {
                        branches_.back().points.pop_back();
                        if (point.ok()) highest_ = std::max(highest_, HighestTermIn(*point));
                        if (point.ok() || branches_.back().points.empty()) branches_.pop_back();
                        ContinueAfter(point.status());
                      });
}

}  // namespace varve::server
