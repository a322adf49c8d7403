// Every planted defect of the groups' rules is noticed by the judge of group_world.h.
#include <gtest/gtest-spi.h>
#include <gtest/gtest.h>

#include "server/groups/group_defect.h"
#include "tests/server/groups/group_world.h"

namespace varve::server {
namespace {

// What the judge says about the first of some seeds with a violation; empty: nothing.
std::string FindViolation(GroupDefect defect) {
  planted_group_defect = defect;
  testing::TestPartResultArray found;
  {
    const testing::ScopedFakeTestPartResultReporter reporter(
        testing::ScopedFakeTestPartResultReporter::INTERCEPT_ONLY_CURRENT_THREAD, &found);
    for (uint64_t seed = 1; seed <= 100 && found.size() == 0; ++seed) GroupWorld(seed).Run();
  }
  planted_group_defect = GroupDefect::kNone;
  return found.size() == 0 ? "" : found.GetTestPartResult(0).message();
}

TEST(GroupDefectsTest, EachIsNoticedAndRightGroupsAreClean) {
  EXPECT_EQ(FindViolation(GroupDefect::kNone), "");
  struct Row {
    GroupDefect defect;
    const char* name;
  };
  const Row rows[] = {
      {GroupDefect::kGivenTwice, "given twice"},
      {GroupDefect::kRevocationUnheard, "revocation unheard"},
      {GroupDefect::kCommitUnchecked, "commit unchecked"},
      {GroupDefect::kOvertakenCommit, "overtaken commit"},
      {GroupDefect::kFormerSessionLives, "former session lives"},
      {GroupDefect::kTargetsForgotten, "targets forgotten"},
      {GroupDefect::kOlderTopicsBelieved, "older topics believed"},
      {GroupDefect::kHoldingUnwritten, "holding unwritten"},
      {GroupDefect::kPendingOverruled, "pending overruled"},
      {GroupDefect::kAbortedOffsetCounts, "aborted offset counts"},
  };
  for (const Row& row : rows) {
    const std::string violation = FindViolation(row.defect);
    EXPECT_NE(violation, "") << row.name;
    RecordProperty(row.name, violation);
  }
}

}  // namespace
}  // namespace varve::server
