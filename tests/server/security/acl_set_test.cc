#include "server/security/acl_set.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <initializer_list>
#include <string>
#include <vector>

#include "common/env/random.h"
#include "tests/server/security/security_fixture.h"

namespace varve::server {
namespace {

AclVerdict NaiveVerdict(const std::set<Acl>& acls, const AccessRequest& request) {
  using enum Operation;
  const std::set<std::pair<Operation, Operation>> implied = {{kRead, kDescribe},
                                                             {kWrite, kDescribe},
                                                             {kDelete, kDescribe},
                                                             {kAlter, kDescribe},
                                                             {kAlterConfigs, kDescribeConfigs}};
  bool allowed = false;
  for (const Acl& acl : acls) {
    const bool named = acl.pattern == PatternType::kPrefixed
                           ? request.resource.name.starts_with(acl.name)
                           : acl.name == "*" || acl.name == request.resource.name;
    if (!named || acl.kind != request.resource.kind) continue;
    if (acl.user != "*" && acl.user != request.user) continue;
    if (acl.host != "*" && acl.host != request.address) continue;
    const bool direct = acl.operation == kAll || acl.operation == request.operation;
    if (direct && !acl.allow) return AclVerdict::kDeny;
    if (acl.allow && (direct || implied.contains({acl.operation, request.operation})))
      allowed = true;
  }
  return allowed ? AclVerdict::kAllow : AclVerdict::kNone;
}

template <class T>
T OneOf(Random& random, std::initializer_list<T> values) {
  return values.begin()[random.Below(values.size())];
}

Acl RandomAcl(Random& random) {
  std::string name;
  for (uint64_t left = 1 + random.Below(3); left > 0; --left) name += OneOf(random, {'a', 'b'});
  return {OneOf(random, {Resource::Kind::kTopic, Resource::Kind::kGroup}),
          OneOf(random, {PatternType::kLiteral, PatternType::kPrefixed}),
          random.OneIn(8) ? "*" : name,
          OneOf<const char*>(random, {"ann", "anna", "*"}),
          OneOf<const char*>(random, {"10.0.0.1", "10.0.0.2", "*", "*"}),
          static_cast<Operation>(random.OneIn(3) ? 2 : 3 + random.Below(10)),
          !random.OneIn(4)};
}

// Every name of up to four letters. No ACL has a "c", so each pattern has a name of its own.
std::vector<std::string> AllShortNames() {
  std::vector<std::string> names = {""};
  for (size_t i = 0; names[i].size() < 4; ++i)
    for (const char letter : {'a', 'b', 'c'}) names.push_back(names[i] + letter);
  names.front() = "*c";
  return names;
}

TEST(AclSetTest, AgreesWithANaiveScan) {
  const std::vector<std::string> names = AllShortNames();
  std::set<AclVerdict> seen;
  for (uint64_t seed = 1; seed <= 400; ++seed) {
    const auto random = SeededRandom(seed);
    AclSet indexed;
    std::set<Acl> plain;
    for (uint64_t left = random->Below(80); left > 0; --left) {
      const Acl acl = RandomAcl(*random);
      indexed.Insert(acl);
      plain.insert(acl);
      if (!random->OneIn(5)) continue;
      indexed.Erase(*plain.begin());
      plain.erase(plain.begin());
    }
    ASSERT_EQ(indexed.Find({}), std::vector<Acl>(plain.begin(), plain.end())) << seed;
    AccessRequest request{"ann",
                          "10.0.0.1",
                          static_cast<Operation>(3 + random->Below(10)),
                          {Resource::Kind::kTopic, ""}};
    bool any = false;
    for (const std::string& name : names) {
      request.resource.name = name;
      const AclVerdict expected = NaiveVerdict(plain, request);
      ASSERT_EQ(indexed.Decide(request), expected) << "seed " << seed << ", name " << name;
      any = any || expected == AclVerdict::kAllow;
      seen.insert(expected);
    }
    ASSERT_EQ(indexed.AllowsAny(request), any) << seed;
  }
  EXPECT_EQ(seen.size(), 3u);
}

TEST(AclSetTest, AnAclThatCanMatchNothingIsRefusedWithTheCause) {
  using enum Resource::Kind;
  const auto cause = [](Resource::Kind kind, const std::string& name, bool prefixed = false,
                        Operation operation = Operation::kDescribe, bool allow = false) {
    Acl acl = AclFor("ann", operation, kind, name, allow);
    if (prefixed) acl.pattern = PatternType::kPrefixed;
    EXPECT_EQ(CheckAcl(acl), absl::OkStatus()) << "a stored one must still load";
    return std::string(MessageOf(CheckAclCanMatch(acl)));
  };
  for (const Resource::Kind kind : {kTopic, kGroup, kTransactionalId, kQueue, kExchange}) {
    EXPECT_THAT(cause(kind, "sec*"), testing::HasSubstr("prefixed pattern \"sec\""));
    EXPECT_THAT(cause(kind, "sec*", true), testing::HasSubstr("prefixed pattern \"sec\""));
    EXPECT_THAT(cause(kind, "*", true), testing::HasSubstr("literal name \"*\""));
    EXPECT_EQ(cause(kind, "*") + cause(kind, "sec", true) + cause(kind, "a.b_c-1"), "");
  }
  for (const std::string& name :
       std::vector<std::string>{"a,b", "*.eu", "a b", "..", "@groups", std::string(250, 'a'),
                                "__redrive.0123456789abcdef.orders"})
    EXPECT_NE(cause(kTopic, name), "") << name;
  EXPECT_EQ(cause(kGroup, "a,b *c") + cause(kTopic, ".", true), "");
  EXPECT_THAT(cause(kCluster, "", false, Operation::kRead),
              testing::HasSubstr("no operation read"));
  EXPECT_NE(cause(kGroup, "g", false, Operation::kCreate, true), "");
  EXPECT_EQ(cause(kGroup, "g", false, Operation::kWrite, true), "") << "it allows Describe";
}

TEST(AclSetTest, AnIpv6HostMatchesInAnySpelling) {
  Acl acl = AclFor("ann", Operation::kRead, Resource::Kind::kTopic, "t");
  acl.host = "0:0:0:0:0:0:0:1";
  AclSet acls;
  acls.Insert(acl);
  EXPECT_EQ(acls.Decide({"ann", "::1", Operation::kRead, {acl.kind, "t"}}), AclVerdict::kAllow);
  EXPECT_EQ(acls.Decide({"ann", "::2", Operation::kRead, {acl.kind, "t"}}), AclVerdict::kNone);
  for (const char* host : {"db1", "10.0.0.0/8", "10.0.0.256", ""}) {
    acl.host = host;
    EXPECT_EQ(ReasonOf(CheckAcl(acl)), Reason::INVALID_REQUEST) << host;
  }
}

TEST(AclSetTest, AMatchFilterFindsWhatAppliesToAName) {
  AclSet acls;
  for (const char* name : {"orders", "*", "other"})
    acls.Insert(AclFor("ann", Operation::kRead, Resource::Kind::kTopic, name));
  acls.Insert({Resource::Kind::kTopic, PatternType::kPrefixed, "ord", "bob", "*", Operation::kAll});
  EXPECT_EQ(acls.Find({.name = "orders"}).size(), 1u);
  EXPECT_EQ(acls.Find({.name = "orders", .match = true}).size(), 3u);
  EXPECT_EQ(acls.Find({.name = "orders", .match = true, .user = "ann"}).size(), 2u);
}

}  // namespace
}  // namespace varve::server
