// How many seeds a campaign runs. The short form decides a landing, so it must reach every kind of
// fault and find every planted defect. The stage seeds of scripts/test --deep runs the full form.
#ifndef VARVE_TESTS_SUPPORT_CAMPAIGN_H_
#define VARVE_TESTS_SUPPORT_CAMPAIGN_H_

#include <cstdint>
#include <cstdlib>

namespace varve {

struct CampaignSize {
  uint64_t landing;
  uint64_t full;
  uint64_t slow;
};

inline uint64_t CampaignRuns(CampaignSize size) {
  // NOLINTBEGIN(concurrency-mt-unsafe): no test changes these variables
  if (std::getenv("VARVE_SLOW") != nullptr) return size.slow;
  return std::getenv("FULL_CAMPAIGNS") != nullptr ? size.full : size.landing;
  // NOLINTEND(concurrency-mt-unsafe)
}

}  // namespace varve

#endif  // VARVE_TESTS_SUPPORT_CAMPAIGN_H_
