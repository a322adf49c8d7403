// A cluster enforces the users and ACLs that it accepts, and an upgrade locks nobody out.
#include <gtest/gtest.h>

#include "server/api/used_rights.h"
#include "server/security/crypto.h"
#include "server/security/enforcement_plan.h"
#include "tests/server/security/security_fixture.h"

namespace varve::server {
namespace {

// A broker without security settings.
class EnforcementTest : public testing::Test {
 protected:
  using enum AuthenticationMode;
  static constexpr Resource kPayroll = {Resource::Kind::kTopic, "payroll"};

  EnforcementTest() {
    gate_.SetSecurity(&security_);
    gate_.Open();
    store_.Open();
  }

  Reason Change(absl::StatusOr<SecurityChange> change) {
    change.value().set_by_super_user(true);
    const AccessRules rules = store_.cluster_rules();
    const auto plan = store_.Read([&](const SecurityData& data) -> absl::StatusOr<SecurityPlan> {
      VARVE_RETURN_IF_ERROR(CheckChangeIsEnforced(rules, data, *change));
      return PlanSecurityChange(data, *change);
    });
    return ReasonOf(plan.ok() ? store_.Apply(++index_, plan->records) : plan.status());
  }
  Reason Create(const NewUser& user) { return Change(ChangeOf(UserCreationOf(user), WallTime(1))); }
  Reason AddAcl(std::string user, bool allow) {
    const Acl acl = AclFor(std::move(user), Operation::kRead, kPayroll.kind, "payroll", allow);
    return Change(ChangeOf(CreateAclsRequest{{acl}}, WallTime(1)));
  }
  void SetCluster(const ClusterAccess& cluster) { store_.SetClusterAccess(++index_, cluster); }
  void Upgrade(AuthenticationMode mode, bool anonymous_acls = false) {
    SetCluster({.mode = mode, .from_earlier_release = true});
    const AccessUpgrade upgrade = store_.Read([&](const SecurityData& data) {
      return PlanAccessUpgrade(data, mode, anonymous_acls, WallTime(1));
    });
    EXPECT_EQ(ReasonOf(store_.Apply(++index_, upgrade.records)), Reason::OK);
  }
  bool AnonymousMay(Operation operation, const Resource& resource) {
    return gate_.Allows(RequestContext(), operation, resource);
  }
  std::string UserWhileOff(const std::string& login) {
    std::string user;
    RequestContext client;
    client.origin.loopback = true;
    security_.LogInWhileOff(client, "Basic " + ToBase64(login), "",
                            [&](absl::StatusOr<Identity> got) { user = got.value().user; });
    return user;
  }

  SimScheduler scheduler_{1};
  WorkPool inline_workers_{std::vector<Executor*>()};
  BrokerSecurity security_{{}, scheduler_.clock(), inline_workers_};
  SecurityStore& store_ = security_.store();
  Gate gate_{scheduler_.clock()};
  Index index_;
};

TEST_F(EnforcementTest, AnOpenClusterTakesOnlyASuperUserAndGrantsToAnonymous) {
  EXPECT_EQ(Create({"ann", "secret"}), Reason::SECURITY_DISABLED);
  EXPECT_EQ(AddAcl("ann", true), Reason::SECURITY_DISABLED);
  EXPECT_EQ(AddAcl("*", true), Reason::SECURITY_DISABLED);
  EXPECT_EQ(AddAcl("ANONYMOUS", false), Reason::SECURITY_DISABLED);
  SecurityChange permission, password;
  permission.mutable_alter_permission()->mutable_value();
  password.mutable_alter_user()->add_replace();
  EXPECT_EQ(Change(permission), Reason::SECURITY_DISABLED);
  EXPECT_EQ(Change(password), Reason::SECURITY_DISABLED);
  EXPECT_EQ(Create({.name = "root", .super_user = true}), Reason::INVALID_CREDENTIAL);
  EXPECT_EQ(AddAcl("ANONYMOUS", true), Reason::OK);
  EXPECT_TRUE(AnonymousMay(Operation::kAlter, kClusterResource));

  EXPECT_EQ(Create({"root", "secret", true}), Reason::OK);
  EXPECT_EQ(security_.mode(), kOptional);
  EXPECT_TRUE(AnonymousMay(Operation::kRead, kPayroll));
  EXPECT_FALSE(AnonymousMay(Operation::kWrite, kPayroll));
  EXPECT_FALSE(AnonymousMay(Operation::kAlter, kClusterResource));
  EXPECT_EQ(Create({"ann", "secret"}), Reason::OK);
  EXPECT_EQ(AddAcl("ann", false), Reason::OK);
}

TEST_F(EnforcementTest, AConnectionFromBeforeTheFirstSuperUserLosesItsRight) {
  RequestContext connection;
  UsedRights::Track(&security_, &connection);
  EXPECT_EQ(ReasonOf(gate_.Authorize(connection, Operation::kRead, kPayroll)), Reason::OK);
  EXPECT_EQ(Create({"root", "secret", true}), Reason::OK);
  EXPECT_EQ(ReasonOf(UsedRights::Check(gate_, connection)), Reason::PERMISSION_DENIED);
}

TEST_F(EnforcementTest, TheClustersSettingsActAtOnce) {
  const uint64_t revision = security_.revision();
  SetCluster({.mode = kRequired, .plaintext_passwords = true});
  EXPECT_GT(security_.revision(), revision);
  EXPECT_EQ(ReasonOf(security_.CheckIdentity({})), Reason::UNAUTHENTICATED);
  EXPECT_TRUE(security_.allows_plaintext_passwords());
}

TEST_F(EnforcementTest, ABrokerIsNoWeakerThanItsOwnConfiguration) {
  const ClusterAccess lenient{.mode = kOff, .plaintext_passwords = true};
  const AccessRules rules =
      AccessRulesOf({.mode = kRequired, .plaintext_passwords = false}, lenient, {});
  EXPECT_EQ(rules.mode, kRequired);
  EXPECT_FALSE(rules.plaintext_passwords);
  EXPECT_TRUE(AccessRulesOf({.has_admin_password = true}, lenient, {}).anonymous_acls);
}

TEST_F(EnforcementTest, AnUpgradeWithLoginsOffLetsOnlySuperUsersLogIn) {
  SetCluster({.from_earlier_release = true});
  EXPECT_EQ(Create({"ann", "secret"}), Reason::OK);
  EXPECT_EQ(Create({"root", "secret", true}), Reason::OK);
  EXPECT_TRUE(AnonymousMay(Operation::kAlter, kClusterResource));
  EXPECT_EQ(UserWhileOff("root:secret"), "anonymous");

  Upgrade(kOff);
  EXPECT_TRUE(AnonymousMay(Operation::kDelete, kPayroll));
  EXPECT_TRUE(AnonymousMay(Operation::kCreate, {Resource::Kind::kQueue, "jobs", "shop"}));
  EXPECT_FALSE(AnonymousMay(Operation::kAlter, kClusterResource));
  EXPECT_EQ(security_.mode(), kOff);
  EXPECT_EQ(UserWhileOff("root:secret"), "root");
  for (const char* login : {"root:wrong", "ann:secret", "nobody:x"})
    EXPECT_EQ(UserWhileOff(login), "anonymous");
  EXPECT_EQ(AddAcl("ann", false), Reason::SECURITY_DISABLED);
  EXPECT_EQ(AddAcl("ANONYMOUS", false), Reason::OK);

  SetCluster({.mode = kOptional, .from_earlier_release = true});
  EXPECT_EQ(AddAcl("ann", false), Reason::OK);
}

TEST_F(EnforcementTest, AnUpgradeGrantsNothingThatAnonymousLacked) {
  SetCluster({.from_earlier_release = true});
  Upgrade(kOptional, /*anonymous_acls=*/true);
  EXPECT_FALSE(AnonymousMay(Operation::kRead, kPayroll));
  EXPECT_EQ(Create({"root", "secret", true}), Reason::OK);
  Upgrade(kOptional, /*anonymous_acls=*/true);
  Upgrade(kRequired);
  EXPECT_FALSE(store_.Read(AllowsAnonymousAnything));
}

TEST_F(EnforcementTest, ADenyThatTheDefaultLoginWouldPassIsRefused) {
  SetCluster({.from_earlier_release = true});
  EXPECT_EQ(Create({"root", "secret", true}), Reason::OK);
  EXPECT_EQ(Create({"guest", "guest"}), Reason::OK);
  Upgrade(kOptional);
  EXPECT_EQ(AddAcl("guest", false), Reason::SECURITY_DISABLED);
  EXPECT_EQ(AddAcl("guest", true), Reason::OK);
  SetCluster({.mode = kRequired, .from_earlier_release = true});
  EXPECT_EQ(AddAcl("guest", false), Reason::OK);
}

TEST_F(EnforcementTest, AnUpgradeLeavesAClusterWithoutASuperUserOpen) {
  Upgrade(kOff);
  EXPECT_FALSE(store_.Read(AllowsAnonymousAnything));
  EXPECT_TRUE(AnonymousMay(Operation::kAlter, kClusterResource));
  EXPECT_EQ(Create({"root", "secret", true}), Reason::OK);
  EXPECT_EQ(security_.mode(), kOptional);
  EXPECT_FALSE(AnonymousMay(Operation::kRead, kPayroll));
}

}  // namespace
}  // namespace varve::server
