#include "common/value/fast_json.h"

#include <gtest/gtest.h>

#include <random>
#include <string>
#include <vector>

#include "common/base/text.h"
#include "common/value/json_string.h"
#include "common/value/value_format.h"

namespace varve {
namespace {

std::string OneLineOrRefusal(const std::string& json) {
  const auto text = RenderValue(ValueFormat::kJson, json, ValueLayout::kOneLine);
  EXPECT_EQ(CheckValue(ValueFormat::kJson, json), text.status());
  // An optional escape makes the writer take every token, instead of only removing white space.
  const auto by_token =
      RenderValue(ValueFormat::kJson, R"(["\/",)" + json + "]", ValueLayout::kOneLine);
  if (text.ok()) EXPECT_EQ(by_token.value_or(""), R"(["/",)" + *text + "]");
  return text.value_or("refused");
}

TEST(FastJsonTest, TakesOrdinaryValuesAndLeavesTheOthersToTheSecondParser) {
  const auto text_of_size = [](size_t size) { return '"' + std::string(size - 2, 'x') + '"'; };
  for (const std::string& json : std::vector<std::string>{
           "1", "-0", "1.10", "null", "\"\xc3\xa9\"", R"({"a":1,"a":[2E+3]})",
           "18446744073709551615", text_of_size(internal::kMaxFastJsonBytes)}) {
    EXPECT_TRUE(internal::TryFastJson(json, nullptr)) << json.substr(0, 80);
    EXPECT_EQ(OneLineOrRefusal(json), json);
  }
  for (const std::string& json :
       std::vector<std::string>{"18446744073709551616", "[-9223372036854775809]",
                                std::string(100, '[') + std::string(100, ']'),
                                text_of_size(internal::kMaxFastJsonBytes + 1)}) {
    EXPECT_FALSE(internal::TryFastJson(json, nullptr)) << json.substr(0, 80);
    EXPECT_EQ(OneLineOrRefusal(json), json);
  }
}

// An integer beyond 64 bits sends the whole text to the second parser.
TEST(FastJsonTest, BothParsersAgree) {
  const std::vector<std::string> parts = {
      "[",     "]",        "{\"k\":", "}",       ",",       " ",       "\n",   "\"",
      "\"a\"", "\\",       "0",       "17",      "-",       ".5",      "e308", "e9",
      "E-400", "true",     "null",    "x",       "\t",      ":",       "\\/",  "\\b",
      "\x7f",  "\xc2\x9b", "\xff",    "\\ud83d", "\\ude00", "\\u0000", "\\u12"};
  const std::string big = "[99999999999999999999,";
  std::mt19937 random(1);
  int accepted = 0;
  for (int round = 0; round < 20'000; ++round) {
    std::string json;
    for (size_t count = 1 + random() % 4; count > 0; --count)
      json += parts[random() % parts.size()];
    if (round % 2 == 0) json = '"' + json + '"';
    const std::string fast = OneLineOrRefusal("[0," + json + "]");
    const std::string slow = OneLineOrRefusal(big + json + "]");
    accepted += fast == "refused" ? 0 : 1;
    ASSERT_EQ(fast == "refused" ? fast : big + fast.substr(3), slow) << EscapeText(json);
  }
  EXPECT_GT(accepted, 2'000);
}

TEST(JsonStringTest, EscapesAcrossChunks) {
  std::string text, expected = "x\"";
  for (int i = 0; i < 3'000; ++i) {
    text += "\xe2\x82\xac\"\\\n\x01";
    expected += "\xe2\x82\xac\\\"\\\\\\n\\u0001";
  }
  std::string out = "x";
  AppendJsonString(text, out);
  AppendJsonString("", out);
  EXPECT_EQ(out, expected + "\"\"\"");
  EXPECT_TRUE(FitsJsonString(text));
  EXPECT_TRUE(FitsJsonString({}));
  for (const char* bad : {"\xff", "\xc0\x80", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xe2\x82"})
    EXPECT_FALSE(FitsJsonString(text + bad));
}

}  // namespace
}  // namespace varve
