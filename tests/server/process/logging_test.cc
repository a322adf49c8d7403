#include "server/process/logging.h"

#include <gtest/gtest.h>

namespace varve::server {
namespace {

TEST(Logging, TextLinesAreWordsAndFields) {
  EXPECT_EQ(FormatTextLine(LogLevel::kInfo, "varved", "ready", {{"port", 9640}, {"dir", "/a b"}}),
            "info varved ready port=9640 dir=\"/a b\"");
  EXPECT_EQ(FormatTextLine(LogLevel::kWarn, "storage", "x", {{"empty", ""}, {"q", "a\"b"}}),
            "warn storage x empty=\"\" q=\"a\\\"b\"");
}

TEST(Logging, NothingBreaksOutOfItsLine) {
  EXPECT_EQ(FormatTextLine(LogLevel::kError, "m", "a\nb", {{"v", "c\r\x1b[31m\n"}}),
            "error m a\\nb v=c\\r\\x1b[31m\\n");
  EXPECT_EQ(FormatTextLine(LogLevel::kInfo, "m", "\xc2\x9b", {{"v", "\xe2\x80\xa8"}}),
            "info m \\u009b v=\\u2028");
  const std::string json =
      FormatJsonLine("T", LogLevel::kError, "m", "a\nb\xff", {{"v", "\n\"\\"}});
  EXPECT_EQ(json.find('\n'), std::string::npos);
  EXPECT_EQ(json,
            "{\"ts\":\"T\",\"level\":\"error\",\"module\":\"m\",\"msg\":\"a\\nb\xef\xbf\xbd\","
            "\"v\":\"\\n\\\"\\\\\"}");
}

TEST(Logging, CountsWhatItWritesByLevel) {
  const auto before = CountMessages();
  ConfigureLogging("text", "info");
  Log(LogLevel::kDebug, "test", "not written");
  Log(LogLevel::kWarn, "test", "counted");
  auto expected = before;
  ++expected[2].second;
  EXPECT_EQ(expected[2].first, "warn");
  EXPECT_EQ(CountMessages(), expected);
}

}  // namespace
}  // namespace varve::server
