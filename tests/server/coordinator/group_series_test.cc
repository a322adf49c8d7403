// Which groups keep their metric series when there are too many.
#include "server/coordinator/group_series.h"

#include <gtest/gtest.h>

namespace varve::server {
namespace {

class GroupSeriesTest : public testing::Test {
 protected:
  void Add(const std::string& name, bool has_members, int64_t last_use_minute) {
    claims.push_back({&*names.insert(name).first, has_members, WallTime(last_use_minute * 60'000)});
    AssignGroupSeries(claims, cells);
  }
  [[nodiscard]] std::string Holders() const {
    std::string out;
    for (const std::string& name : names)
      if (cells.HasOwn(name)) out += name;
    return out;
  }

  NamedCells<GroupMetrics> cells{2};
  std::set<std::string> names;
  std::vector<SeriesClaim> claims;
};

TEST_F(GroupSeriesTest, AGroupWithMembersDisplacesTheOneUnusedForLongest) {
  Add("a", false, 2);
  Add("b", false, 1);
  Add("c", true, 0);
  EXPECT_EQ(Holders(), "ac");
  Add("d", true, 0);
  Add("e", true, 0);
  EXPECT_EQ(Holders(), "cd");
}

TEST_F(GroupSeriesTest, AGroupWithoutMembersDisplacesOnlyAClearlyOlderOne) {
  Add("a", false, 1);
  Add("b", false, 2);
  Add("c", false, 3);
  EXPECT_EQ(Holders(), "ab");
  Add("d", false, 60);
  EXPECT_EQ(Holders(), "bd");
}

TEST_F(GroupSeriesTest, ANameThatCannotHaveSeriesDisplacesNobody) {
  Add("a", false, 1);
  Add("b", false, 2);
  Add(kOtherSeries, true, 3);
  EXPECT_EQ(Holders(), "ab");
}

}  // namespace
}  // namespace varve::server
