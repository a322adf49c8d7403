// RabbitMQ's permissions as ACLs, and back.
#include "common/definitions/permissions.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <re2/re2.h>

#include <random>

#include "common/definitions/name_patterns.h"

namespace varve::definitions {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

// The covered names as an expression, with a "?" if more may match.
std::string Translated(std::string_view expression) {
  const TranslatedExpression translated = TranslateExpression(expression);
  return ToExpression(translated.patterns) + (translated.exact ? "" : " ?");
}

TEST(NamePatternsTest, NamesAndPrefixesAreExact) {
  for (const char* all : {".*", "^.*$", ".+", "^", "a|", "(?:.*)", "[a-z]+|.*"})
    EXPECT_EQ(Translated(all), ".*") << all;
  EXPECT_EQ(Translated(""), "");
  EXPECT_EQ(Translated("^$"), "");
  EXPECT_EQ(Translated(R"(^(amq\.gen.*|amq\.default)$)"), R"(^amq\.default$|^amq\.gen.*)");
  EXPECT_EQ(Translated("^(a|b)[.]jobs?$"), R"(^a\.job$|^a\.jobs$|^b\.job$|^b\.jobs$)");
}

TEST(NamePatternsTest, OtherExpressionsAreNarrowed) {
  EXPECT_EQ(Translated("log"), "^log.* ?");
  EXPECT_EQ(Translated("^a.b$"), R"(^a\.b$ ?)");
  EXPECT_EQ(Translated(R"(^a$|^b\d+$)"), "^a$ ?");
  for (const char* none : {"^app.+", R"(^\*$)", "^(?!amq).*", "(?i)a|b", "^a{2}", "(", "a)",
                           "^a.*b$", R"(\Qa|b)", "[]|a]", "(*COMMIT)x|y"})
    EXPECT_EQ(Translated(none), " ?") << none;
  std::string doubling;
  for (int i = 0; i < 40; ++i) doubling += "(a|b)";
  EXPECT_EQ(Translated(doubling), " ?");
}

TEST(NamePatternsTest, RandomExpressionsCoverOnlyNamesThatTheyMatch) {
  const std::vector<std::string> parts = {"a", "b", "a", ".",  "\\.", "*",  "+",   "?",   "|",
                                          "(", ")", "^", "^a", "$",   ".*", "[a]", "[^a]"};
  std::vector<std::string> names = {"a", "b", "."};
  for (size_t i = 0; names[i].size() < 3; ++i)
    for (const char c : {'a', 'b', '.'}) names.push_back(names[i] + c);
  std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): The test must repeat.
  size_t compared = 0;
  for (int round = 0; round < 10'000; ++round) {
    std::string expression;
    for (size_t left = 1 + random() % 7; left > 0; --left)
      expression += parts[random() % parts.size()];
    const RE2 reference(expression, RE2::Quiet);
    if (!reference.ok()) continue;
    ++compared;
    const TranslatedExpression translated = TranslateExpression(expression);
    for (const std::string& name : names) {
      const bool covered = Covers(translated.patterns, {name, false});
      const bool matches = RE2::PartialMatch(name, reference);
      ASSERT_TRUE(translated.exact ? covered == matches : !covered || matches)
          << expression << " on " << name;
    }
  }
  EXPECT_GT(compared, 3000U);
}

std::vector<std::string> Shown(const std::vector<v1::Acl>& acls) {
  std::vector<std::string> shown;
  shown.reserve(acls.size());
  for (const v1::Acl& acl : acls)
    shown.push_back(StrCat(acl.deny() ? "deny " : "",
                           acl.resource() == v1::ACL_RESOURCE_QUEUE ? "queue " : "exchange ",
                           acl.name(), acl.prefixed() ? "..." : ""));
  return shown;
}

TEST(PermissionsTest, QueuesAreWritableOnlyTogetherWithTheDefaultExchange) {
  const PermissionAcls without = ToAcls({.user = "ann", .virtual_host = "/", .write = "^app"});
  EXPECT_THAT(Shown(without.acls), ElementsAre("exchange app..."));
  EXPECT_THAT(without.narrower, ElementsAre(HasSubstr("cannot bind")));
  EXPECT_THAT(Shown(ToAcls({.user = "ann", .virtual_host = "/", .write = "^a"}).acls),
              ElementsAre("exchange a...", "queue a..."));
}

TEST(PermissionsTest, ATopicPermissionDeniesItsExchangeFirst) {
  const TopicPermission topics[] = {{"orders", "^eu", ".*"}, {"open", ".*", ".*"}};
  EXPECT_THAT(Shown(ToAcls({.user = "ann", .virtual_host = "/", .write = ".*"}, topics).acls),
              ElementsAre("deny exchange orders", "exchange *", "queue *"));
}

TEST(PermissionsTest, AnExportAllowsNoMoreThanTheAcls) {
  const Permission original{"ann", "/", "^app.*", ".*", "^jobs$"};
  std::vector<v1::Acl> acls = ToAcls(original).acls;
  EXPECT_EQ(ToJson(PermissionWithinAcls({"ann", "/"}, acls)), ToJson(original));

  acls.back().set_name("jobs");  // Write on one queue must not become write on amq.default.
  EXPECT_EQ(PermissionWithinAcls({"ann", "/"}, acls).write, "^jobs$");
  acls.back().set_name("a");
  acls.back().set_prefixed(true);
  EXPECT_EQ(PermissionWithinAcls({"ann", "/"}, acls).write, "");
  acls.front().set_host("192.0.2.1");
  EXPECT_EQ(PermissionWithinAcls({"ann", "/"}, acls).configure, "");
  acls.back().set_operation(v1::ACL_OPERATION_READ);
  acls.back().set_deny(true);
  EXPECT_EQ(PermissionWithinAcls({"ann", "/"}, acls).read, "");
}

}  // namespace
}  // namespace varve::definitions
