#include "common/base/text_file.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace varve {
namespace {

TEST(TextFile, LosesOnlyTheMarkAtItsStart) {
  EXPECT_EQ(DecodeText("").value(), "");
  EXPECT_EQ(DecodeText("\ufeff").value(), "");
  EXPECT_EQ(DecodeText("\ufeffzo\u00eb\r\n\ufeff").value(), "zo\u00eb\r\n\ufeff");
}

TEST(TextFile, AnotherEncodingIsRefusedByLineAndNotQuoted) {
  const std::pair<std::string, std::string> cases[] = {{std::string("\xff\xfes\0", 4), "f:1: "},
                                                       {std::string("s\0e\0", 4), "f:1: "},
                                                       {"a\r\n\r\nsecret\xe9\r\n", "f:3: "},
                                                       {"a\nsecret\xc3", "f:2: "}};
  for (const auto& [bytes, start] : cases) {
    const std::string message(MessageOf(DecodeText(bytes, "f:").status()));
    EXPECT_THAT(message, testing::StartsWith(start + "the text is not UTF-8"));
    EXPECT_THAT(message, testing::Not(testing::HasSubstr("secret")));
  }
}

}  // namespace
}  // namespace varve
