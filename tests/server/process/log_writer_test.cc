#include "server/process/log_writer.h"

#include <gtest/gtest.h>

#include <future>
#include <vector>

#include "common/base/strings.h"

namespace varve::server {
namespace {

std::string DescribeTestGap(const DroppedLines& gap) {
  return StrCat("lost ", gap.all, "/", gap.audit);
}

TEST(LogWriter, WritesBeforeItReturnsAndReportsFailedLines) {
  std::vector<std::string> lines;
  const auto output = [&](std::string_view line) {
    if (line != "fails") lines.emplace_back(line);
    return line != "fails";
  };
  LogWriter writer({output, DescribeTestGap, std::chrono::minutes(1)});
  writer.Write("first");
  EXPECT_EQ(lines.size(), 1u);
  writer.Write("fails", /*audit=*/true);
  writer.Write("last");
  EXPECT_EQ(lines, (std::vector<std::string>{"first", "last", "lost 1/1"}));
}

TEST(LogWriter, ABlockedOutputDropsAuditLinesLast) {
  std::vector<std::string> lines;
  std::promise<void> unblock;
  const auto output = [&, open = unblock.get_future().share()](std::string_view line) {
    open.wait();
    lines.emplace_back(line);
    return true;
  };
  LogWriter writer({output, DescribeTestGap, std::chrono::milliseconds(1), 2, 3});
  for (const char* line : {"a", "b", "c", "d"}) writer.Write(line);
  for (const char* line : {"X", "Y"}) writer.Write(line, /*audit=*/true);
  EXPECT_FALSE(writer.Flush(std::chrono::milliseconds(1)));
  EXPECT_EQ(writer.dropped(), 3u);
  unblock.set_value();
  ASSERT_TRUE(writer.Flush(std::chrono::minutes(1)));
  EXPECT_EQ(lines, (std::vector<std::string>{"a", "b", "lost 2/0", "X", "lost 1/1"}));
}

}  // namespace
}  // namespace varve::server
