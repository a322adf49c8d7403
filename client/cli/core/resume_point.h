// ResumePoint: where to go on in an input whose sending has failed.
#ifndef VARVE_CLIENT_CLI_CORE_RESUME_POINT_H_
#define VARVE_CLIENT_CLI_CORE_RESUME_POINT_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "varve/status.h"

namespace varve::cli {

// The items of the input are numbered from 1, and may be noted in any order. Every item that was
// sent must be noted before Explain. Not thread-safe.
class ResumePoint {
 public:
  // `unit` names an item: "line", "value" or "record".
  explicit ResumePoint(std::string unit) : unit_(std::move(unit)) {}

  void NoteStored(uint64_t item) { last_stored_ = std::max(last_stored_, item); }
  void NoteFailed(uint64_t item, RequestOutcome outcome) {
    failed_[item] = outcome != RequestOutcome::kNotApplied;
  }
  // Adds to `error` the first item that is not known to be stored, and those from there on that are
  // or may be stored. The details are resume_at, stored and maybe_stored. It adds nothing if the
  // whole input can simply be sent again.
  [[nodiscard]] Status Explain(const Status& error) const;

  [[nodiscard]] const std::string& unit() const { return unit_; }

 private:
  const std::string unit_;
  uint64_t last_stored_ = 0;
  std::map<uint64_t, bool> failed_;  // The value says whether the item may be stored.
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_RESUME_POINT_H_
