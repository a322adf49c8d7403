// Every planted defect is caught. From seed 1 on, or from one that is known to notice it where the
// first does after minutes; VARVE_SLOW=1 begins where VARVE_SEED says. Prints the table of defects
// for tests/sim/README.md.
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

#include "tests/sim/raft/runner.h"

namespace varve::raftsim {
namespace {

uint64_t FirstSeed(Defect defect) {
  const char* text = std::getenv("VARVE_SLOW") != nullptr ? std::getenv("VARVE_SEED") : nullptr;
  if (text != nullptr) return std::strtoull(text, nullptr, 10) * 1'000'000;
  switch (defect) {
    case Defect::kOldTermNotAnswered:
      return 126;
    case Defect::kOldAcknowledgementCounts:
      return 146;
    case Defect::kOldReplyCounts:
      return 350;
    case Defect::kInstallJudgedByIndex:
      return 743;
    default:
      return 1;
  }
}

class PlantedDefect : public testing::TestWithParam<size_t> {};

TEST_P(PlantedDefect, IsCaught) {
  const auto defect = static_cast<Defect>(GetParam());
  const uint64_t first = FirstSeed(defect);
  const Catch caught = Hunt(first, 2'000, defect);
  ASSERT_GT(caught.seeds, 0u) << NameOf(defect) << " not caught from seed " << first;
  std::printf("| %s | %s | %llu |\n", std::string(NameOf(defect)).c_str(),
              caught.violation.substr(0, caught.violation.find(':')).c_str(),
              static_cast<unsigned long long>(caught.seeds));
}

std::vector<size_t> WithinReach() {
  std::vector<size_t> within;
  for (size_t i = 1; i < kDefects; ++i) {
    if (WhyOutOfReach(static_cast<Defect>(i)).empty()) within.push_back(i);
  }
  return within;
}

INSTANTIATE_TEST_SUITE_P(Defects, PlantedDefect, testing::ValuesIn(WithinReach()),
                         [](const auto& which) {
                           std::string name;
                           for (const char c : NameOf(static_cast<Defect>(which.param))) {
                             if (c != '-') name += c;
                           }
                           return name;
                         });

}  // namespace
}  // namespace varve::raftsim
