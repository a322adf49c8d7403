#include "common/base/text.h"

#include <gtest/gtest.h>

#include <string>
#include <string_view>

namespace varve {
namespace {

TEST(TextTest, Utf8IsWhatRfc3629Allows) {
  for (const std::string_view good : {"", "plain", "m\xc3\xbcller", "\xe0\xa0\x80", "\xed\x9f\xbf",
                                      "\xf0\x90\x80\x80", "\xf4\x8f\xbf\xbf"})
    EXPECT_TRUE(IsUtf8(good)) << EscapeText(good);
  for (const std::string_view bad :
       {"m\xfcller", "\x80", "\xc0\xaf", "\xc3", "\xc3z", "\xe0\x9f\xbf", "\xed\xa0\x80",
        "\xf0\x8f\xbf\xbf", "\xf4\x90\x80\x80", "\xf5\x80\x80\x80", "\xe2\x82"})
    EXPECT_FALSE(IsUtf8(bad)) << EscapeText(bad);
}

TEST(TextTest, ACharacterMaySpanChunks) {
  Utf8Checker checker;
  checker.Add("a\xf0\x9f");
  EXPECT_FALSE(checker.ok());
  checker.Add("\x98\x80z");
  EXPECT_TRUE(checker.ok());
}

TEST(TextTest, RepairKeepsWholeCharactersWithinTheLimit) {
  EXPECT_EQ(ToValidUtf8("m\xfcller"), "m\xef\xbf\xbdller");
  EXPECT_EQ(ToValidUtf8("m\xc3\xbcller"), "m\xc3\xbcller");
  EXPECT_EQ(ToValidUtf8("m\xfcller", 3), "m");
}

TEST(TextTest, EscapedTextHasNoControlOrDirectionCharacters) {
  const std::string override = {'\xe2', '\x80', '\xae'};
  const std::string escaped = EscapeText("a\n\x1b[2J\x7f\xfc\xc2\x9b" + override + "\xc3\xbc");
  EXPECT_EQ(escaped, "a\\n\\x1b[2J\\x7f\\xfc\\u009b\\u202e\xc3\xbc");
  EXPECT_EQ(EscapeText(escaped), escaped);
  EXPECT_EQ(EscapeText(std::string(1, '\0')), "\\x00");
}

TEST(TextTest, LongNamesAreCut) {
  EXPECT_EQ(QuoteText("abcdef", 4), "\"abcd...\"");
  EXPECT_EQ(QuoteText("abcd", 4), "\"abcd\"");
  EXPECT_EQ(QuoteText("abc\xc3\xbc", 4), "\"abc...\"");
}

}  // namespace
}  // namespace varve
