#include "tests/sim/cluster/step.h"

#include "common/base/strings.h"

namespace varve::clustersim {

uint64_t OperatorCounts::Of(std::string_view what) const {
  const auto at = counts_.find(what);
  return at == counts_.end() ? 0 : at->second;
}

void OperatorCounts::Add(const OperatorCounts& other) {
  for (const auto& [what, times] : other.counts_) Count(what, times);
}

std::string OperatorCounts::Summary() const {
  std::string out;
  for (const auto& [what, times] : counts_)
    out += StrCat(out.empty() ? " none; operator: " : ", ", what, " ", times);
  return out;
}

}  // namespace varve::clustersim
