// The closed list of conditions, and its documentation.
#include "common/base/condition.h"

#include <gtest/gtest.h>

#include <fstream>
#include <set>
#include <sstream>

#include "common/base/strings.h"
#include "tests/support/source_path.h"

namespace varve {
namespace {

TEST(ConditionTest, EachHasARowOfItsOwn) {
  std::set<std::string_view> names;
  for (const ConditionInfo& info : AllConditions()) {
    EXPECT_TRUE(names.insert(info.name).second) << info.name;
    EXPECT_EQ(&InfoOf(info.code), &info);
    EXPECT_EQ(ConditionNamed(info.name), info.code);
    EXPECT_FALSE(info.advice.empty());
  }
  EXPECT_EQ(ConditionNamed("fine"), std::nullopt);
}

// docs/reference/conditions.md has the same rows, in the same order.
TEST(ConditionTest, TheDocumentHasTheTable) {
  std::ifstream file(SourcePath("docs/reference/conditions.md"));
  std::stringstream text;
  text << file.rdbuf();
  std::string table;
  for (const ConditionInfo& info : AllConditions())
    table += StrCat("| `", info.name, "` | ", NameOf(info.severity), " | ", info.meaning, " | ",
                    info.advice, " |\n");
  EXPECT_NE(text.str().find("|---|---|---|---|\n" + table + "\n"), std::string::npos)
      << "docs/reference/conditions.md should have these rows:\n"
      << table;
}

}  // namespace
}  // namespace varve
