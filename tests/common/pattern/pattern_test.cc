#include "common/pattern/pattern.h"

#include <gtest/gtest.h>

#include <string>

#include "common/base/error.h"

namespace varve {
namespace {

bool PatternFinds(std::string_view expression, std::string_view name) {
  return Pattern::Compile(expression).value().Matches(name);
}

TEST(Pattern, SearchesAnyPartOfAName) {
  EXPECT_TRUE(PatternFinds("der", "orders"));
  EXPECT_FALSE(PatternFinds("^der", "orders"));
  EXPECT_TRUE(PatternFinds({}, "orders"));
  EXPECT_TRUE(PatternFinds("^$", {}));
  EXPECT_FALSE(PatternFinds("^$", "orders"));
}

TEST(Pattern, HasLookaroundsAndBackreferences) {
  EXPECT_TRUE(PatternFinds(R"(^(?!amq\.).*(?<!\.dlq)$)", "orders"));
  EXPECT_FALSE(PatternFinds(R"(^(?!amq\.).*(?<!\.dlq)$)", "orders.dlq"));
  EXPECT_TRUE(PatternFinds(R"(^(\w+)-\1$)", "a-a"));
}

TEST(Pattern, AcceptsWhatOnlyTheOlderPcreAccepts) {
  EXPECT_TRUE(PatternFinds(R"(^[\w-.]+/[[:digit:]-_]+$)", "a-b.c/1-_"));
  EXPECT_FALSE(PatternFinds(R"(^[\d-z]$)", "a"));
  EXPECT_TRUE(PatternFinds(R"(^\my\.queue$)", "my.queue"));
  EXPECT_FALSE(Pattern::Compile(R"([a-\d-x])").ok());
}

TEST(Pattern, MatchesBytes) {
  EXPECT_TRUE(PatternFinds("^..$", "\xc3\xa9"));
  EXPECT_TRUE(PatternFinds("^a.b$", std::string_view("a\0b", 3)));
}

TEST(Pattern, IgnoresCaseOnRequest) {
  EXPECT_FALSE(PatternFinds("orders", "ORDERS"));
  EXPECT_TRUE(Pattern::Compile("orders", Pattern::Case::kIgnored)->Matches("ORDERS"));
}

TEST(Pattern, NamesTheCauseOfAnError) {
  const absl::Status status = Pattern::Compile("a(b").status();
  EXPECT_EQ(ReasonOf(status), Reason::INVALID_PATTERN);
  EXPECT_NE(status.message().find("offset 3: missing closing parenthesis"), std::string::npos);
  EXPECT_FALSE(Pattern::Compile(std::string(Pattern::kMaxBytes + 1, 'a')).ok());
}

TEST(Pattern, StopsAtTheMatchLimit) {
  const std::string name = std::string(200, 'a') + "!";
  for (const char* expression : {"^(a+)+$", "(a+)+$", "(*LIMIT_MATCH=4000000000)^(a+)+$"}) {
    const Pattern pattern = Pattern::Compile(expression).value();
    EXPECT_EQ(pattern.Search(name), Pattern::Result::kLimitExceeded) << expression;
    EXPECT_FALSE(pattern.Matches(name));
  }
}

}  // namespace
}  // namespace varve
