#include "common/value/value_format.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "common/base/error.h"

namespace varve {
namespace {

// The rendered value, or the error's message.
std::string ShownValue(ValueFormat format, std::string_view bytes,
                       ValueLayout layout = ValueLayout::kOneLine) {
  const auto text = RenderValue(format, bytes, layout);
  EXPECT_EQ(CheckValue(format, bytes), text.status());
  return text.ok() ? *text : std::string(MessageOf(text.status()));
}

std::string ShownMsgpack(const char* hex) {
  return ShownValue(ValueFormat::kMsgpack, absl::HexStringToBytes(hex));
}

TEST(ValueFormatTest, JsonKeepsItsOrderAndDigitsAndEscapesControls) {
  EXPECT_EQ(
      ShownValue(ValueFormat::kJson,
                 " {\"b\": 1.10, \"a\": [123456789012345678901234, \"\\u001b\x7f\xc2\x9b\"]}\n"),
      R"({"b":1.10,"a":[123456789012345678901234,"\u001b\u007f\u009b"]})");
  EXPECT_EQ(ShownValue(ValueFormat::kJson, R"({"a":[1,{}],"b":null})", ValueLayout::kIndented),
            "{\n  \"a\": [\n    1,\n    {}\n  ],\n  \"b\": null\n}");
}

TEST(ValueFormatTest, MalformedJsonNamesTheCause) {
  const std::pair<std::string, std::string> cases[] = {
      {"", "it is empty"},
      {R"({"a":1,})", "unexpected '}' at byte 7"},
      {R"({"a":)", "unexpected end after 5 bytes"},
      {"{} {}", "unexpected '{' at byte 3"},
      {std::string("{}\0x", 4), "a NUL byte at byte 2"},
      {"\xef\xbb\xbf{}", "it begins with a byte order mark"},
      {"\"\xff\"", "invalid string: ill-formed UTF-8 byte at byte 1"},
      {"[1e999]", "a number is too large at byte 5"},
      {"secret", "invalid literal at byte 0"}};
  for (const auto& [bytes, cause] : cases)
    EXPECT_EQ(ShownValue(ValueFormat::kJson, bytes), "not valid JSON: " + cause);
}

TEST(ValueFormatTest, MsgpackShowsEveryType) {
  EXPECT_EQ(ShownMsgpack("97c0c3ffcfffffffffffffffffca3dcccccdcb4000000000000000ca7fc00000"),
            R"([null,true,-1,18446744073709551615,0.1,2.0,"NaN"])");
  EXPECT_EQ(ShownMsgpack("8301a1619201a162c402ff00a0d40561"),
            R"({"1":"a","[1,\"b\"]":{"$binary":"/wA="},"":{"$ext":5,"data":"YQ=="}})");
  EXPECT_EQ(ShownMsgpack("d6ff66322ec0"), R"({"$timestamp":"2024-05-01T12:00:00Z"})");
  EXPECT_EQ(ShownMsgpack("d7ff0000001466322ec0"),
            R"({"$timestamp":"2024-05-01T12:00:00.000000005Z"})");
  EXPECT_EQ(ShownMsgpack("c70cff00000000ffffffffffffffff"),
            R"({"$timestamp":"1969-12-31T23:59:59Z"})");
}

TEST(ValueFormatTest, MalformedMsgpackNamesTheCause) {
  const std::pair<const char*, std::string> cases[] = {
      {"", "it is empty"},
      {"ddffffffff01", "unexpected end after 6 bytes"},
      {"d9", "unexpected end after 1 bytes"},
      {"9201c1", "the unused type 0xc1 at byte 2"},
      {"8001", "more data follows the value at byte 1"},
      {"a1ff", "a string is not UTF-8"}};
  for (const auto& [hex, cause] : cases)
    EXPECT_EQ(ShownMsgpack(hex), "not valid MessagePack: " + cause);
}

TEST(ValueFormatTest, NestingIsLimited) {
  for (const size_t depth : {kMaxValueDepth, kMaxValueDepth + 1, size_t{1'000'000}}) {
    const std::string json = std::string(depth, '[') + std::string(depth, ']');
    const std::string msgpack = std::string(depth - 1, '\x91') + '\x90';
    const bool allowed = depth == kMaxValueDepth;
    EXPECT_EQ(ShownValue(ValueFormat::kJson, json),
              allowed ? json : "not valid JSON: nested more than 128 levels deep");
    EXPECT_EQ(ShownValue(ValueFormat::kMsgpack, msgpack),
              allowed ? json : "not valid MessagePack: nested more than 128 levels deep");
  }
}

TEST(ValueFormatTest, KeysWithinKeysAreQuotedOnce) {
  const std::string bytes = std::string(100, '\x81') + "\xa1\"" + std::string(100, '\x01');
  EXPECT_LT(ShownValue(ValueFormat::kMsgpack, bytes).size(), 500u);
}

TEST(ValueFormatTest, GuessesOnlyContainers) {
  for (const char* json : {" {}", "[1]", "{\"a\":", "[{"})
    EXPECT_EQ(GuessValueFormat(json), ValueFormat::kJson) << json;
  EXPECT_EQ(GuessValueFormat("\x81\x01\x02"), ValueFormat::kMsgpack);
  for (const char* other : {"", "7", "[INFO] started", "{name}", "\x89PNG"})
    EXPECT_EQ(GuessValueFormat(other), std::nullopt) << other;
}

TEST(ValueFormatTest, HexDumpAlignsItsLastLine) {
  EXPECT_EQ(HexDump("0123456789abcdef\x1b"),
            "00000000  30 31 32 33 34 35 36 37 38 39 61 62 63 64 65 66  |0123456789abcdef|\n"
            "00000010  1b                                               |.|");
}

}  // namespace
}  // namespace varve
