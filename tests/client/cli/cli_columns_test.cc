#include <gtest/gtest.h>

#include "client/cli/core/columns.h"

namespace varve::cli {
namespace {

struct SampleFile {
  std::string name;
  uint64_t bytes = 0;
  std::string owner;
};

Row SampleFileRow(const SampleFile& file) {
  return {{"name", "NAME", file.name},
          {"owner", "OWNER", NullIfEmpty(file.owner), NeededIf{file.owner != "me"}},
          {"bytes", "SIZE", SizeCell(file.bytes)},
          {"empty", file.bytes == 0},
          {kNoKey, "LARGE", file.bytes > 1000}};
}

std::string RenderSampleFiles(const std::vector<SampleFile>& files, OutputFormat format) {
  return RenderRows(files, SampleFileRow, format, false);
}

TEST(ColumnsTest, OneRowGivesTheTableAndTheJson) {
  const std::vector<SampleFile> files = {{"a", 2048, "me"}, {"b", 0, ""}};
  EXPECT_EQ(RenderSampleFiles(files, OutputFormat::kTable),
            "NAME  OWNER      SIZE  LARGE\n"
            "a     me     2.00 KiB  yes\n"
            "b     -           0 B  no\n");
  EXPECT_EQ(RenderSampleFiles(files, OutputFormat::kJsonLines),
            "{\"name\":\"a\",\"owner\":\"me\",\"bytes\":2048,\"empty\":false}\n"
            "{\"name\":\"b\",\"owner\":null,\"bytes\":0,\"empty\":true}\n");
}

TEST(ColumnsTest, ATableLeavesOutAColumnThatNoRowNeeds) {
  EXPECT_EQ(RenderSampleFiles({{"a", 1, "me"}}, OutputFormat::kTable),
            "NAME  SIZE  LARGE\na      1 B  no\n");
  EXPECT_EQ(RenderSampleFiles({}, OutputFormat::kTable), "NAME  SIZE  LARGE\n");
  EXPECT_EQ(RenderSampleFiles({}, OutputFormat::kJson), "[]\n");
}

}  // namespace
}  // namespace varve::cli
