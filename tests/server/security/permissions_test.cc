// RabbitMQ's password hashes, permissions, tags and limits.
#include <gtest/gtest.h>

#include "server/security/crypto.h"
#include "server/security/permission_plan.h"
#include "tests/server/security/security_fixture.h"

namespace varve::server {
namespace {

class PermissionsTest : public SecurityFixture {
 protected:
  using enum Operation;
  static constexpr Resource::Kind kQueue = Resource::Kind::kQueue,
                                  kExchange = Resource::Kind::kExchange;

  static v1::PasswordHash HashOf(const std::string& password, const std::string& salt = "salt",
                                 ScramMechanism digest = ScramMechanism::kSha256) {
    v1::PasswordHash hash;
    hash.set_algorithm(digest == ScramMechanism::kSha256 ? "sha256" : "sha512");
    hash.set_hash(salt + Digest(digest, salt + password));
    return hash;
  }
  void ConvertHashesAtLogin() {
    security_.authenticator().SetHashConverter(
        [this](const PasswordLogin& login, const UserValue& user, Task) {
          EXPECT_EQ(Apply(ConversionOfHash(login, user, WallTime(4))), Reason::OK);
        });
  }
  UserValue Stored(const std::string& name) {
    return security_.store().Read([&](const SecurityData& data) { return *data.FindUser(name); });
  }
  Reason Permit(const Permission& permission) {
    v1::AlterPermissionRequest request;
    v1::Permission& given = *request.mutable_permission();
    given.set_user(permission.key.user);
    given.set_virtual_host(permission.key.virtual_host);
    if (permission.key.exchange) given.set_exchange(*permission.key.exchange);
    given.set_configure(permission.configure);
    given.set_write(permission.write);
    given.set_read(permission.read);
    return Apply(ChangeOf(request));
  }
  void Tag(std::vector<std::string> tags) {
    EXPECT_EQ(Alter({.name = "ann", .set_tags = std::move(tags)}), Reason::OK);
  }
  bool May(Operation operation, Resource::Kind kind, std::string_view name) {
    return gate_.Allows(ann_, operation, {kind, name});
  }
  bool MayOnCluster(Operation operation) { return gate_.Allows(ann_, operation, kClusterResource); }

  RequestContext ann_ = NewUser("ann");
};

TEST_F(PermissionsTest, TheFirstLoginReplacesAHashAndStaysValid) {
  ConvertHashesAtLogin();
  for (const ScramMechanism digest : kScramMechanisms) {
    const std::string name = StrCat("user", static_cast<int>(digest));
    ASSERT_EQ(Create({.name = name, .password_hash = HashOf("secret", "salt", digest)}),
              Reason::OK);
    EXPECT_EQ(ReasonOf(LogIn(name, "wrong").status()), Reason::UNAUTHENTICATED);
    EXPECT_TRUE(HasPendingHash(Stored(name)));
    const Identity identity = LogIn(name, "secret").value();
    EXPECT_FALSE(HasPendingHash(Stored(name)));
    EXPECT_EQ(Stored(name).verifiers_size(), 2);
    EXPECT_TRUE(security_.CheckIdentity(identity).ok());
    ASSERT_EQ(Alter({.name = name, .set_password_hash = HashOf("secret", "salt", digest)}),
              Reason::OK);
    EXPECT_EQ(Stored(name).verifiers_size(), 2)
        << "the same hash again must not undo the conversion";
  }
}

TEST_F(PermissionsTest, ANewHashKeepsConnectionsAndEndsTheOldPassword) {
  ASSERT_EQ(Alter({.name = "ann", .set_password = "old"}), Reason::OK);
  const Identity open = LogIn("ann", "old").value();
  ASSERT_EQ(Alter({.name = "ann", .set_password_hash = HashOf("new")}), Reason::OK);
  EXPECT_TRUE(security_.CheckIdentity(open).ok());
  EXPECT_FALSE(LogIn("ann", "old").ok());
  EXPECT_TRUE(LogIn("ann", "new").ok());
  ASSERT_EQ(Alter({.name = "ann", .remove_all_credentials = true}), Reason::OK);
  EXPECT_FALSE(security_.CheckIdentity(open).ok());
  EXPECT_FALSE(LogIn("ann", "new").ok());
}

TEST_F(PermissionsTest, ALateConversionDoesNotBringAnOldPasswordBack) {
  ASSERT_EQ(Alter({.name = "ann", .set_password_hash = HashOf("old")}), Reason::OK);
  const auto late = ConversionOfHash({"ann", "old"}, Stored("ann"), WallTime(4));
  ASSERT_EQ(Alter({.name = "ann", .set_password_hash = HashOf("new")}), Reason::OK);
  EXPECT_EQ(Apply(late), Reason::OVERLOADED);
  EXPECT_FALSE(LogIn("ann", "old").ok());
}

TEST_F(PermissionsTest, TheSamePasswordKeepsItsCredentialAndRemovesTheOther) {
  ASSERT_EQ(Alter({.name = "ann", .set_password = "one"}), Reason::OK);
  ASSERT_EQ(Alter({.name = "ann", .add_password = "two"}), Reason::OK);
  const Identity open = LogIn("ann", "one").value();
  ASSERT_EQ(Alter({.name = "ann", .set_password = "one", .keep_same_password = true}), Reason::OK);
  EXPECT_TRUE(security_.CheckIdentity(open).ok());
  EXPECT_FALSE(LogIn("ann", "two").ok());
  ASSERT_EQ(Alter({.name = "ann", .set_password = "three", .keep_same_password = true}),
            Reason::OK);
  EXPECT_FALSE(security_.CheckIdentity(open).ok());
}

TEST_F(PermissionsTest, OnlyTheSettingAllowsPasswordsWithoutTls) {
  BrokerSecurity lenient({.mode = AuthenticationMode::kRequired, .plaintext_passwords = true},
                         scheduler_.clock(), inline_workers_);
  RequestContext remote = From();
  remote.origin.tls = false;
  for (const char* listener : {"amqp", "http", "kafka", "grpc"}) {
    remote.listener = listener;
    EXPECT_FALSE(security_.authenticator().AcceptsPasswords(remote));
    EXPECT_EQ(lenient.authenticator().AcceptsPasswords(remote), remote.listener != "grpc");
  }
}

TEST_F(PermissionsTest, BindingAndTheDefaultExchangeAreSeparateRights) {
  ASSERT_EQ(Permit({{"ann", "/"}, "", "^app\\.(?!secret)", ""}), Reason::OK);
  EXPECT_TRUE(May(kWrite, kQueue, "app.inbox"));
  EXPECT_FALSE(May(kWrite, kQueue, "app.secret"));
  EXPECT_FALSE(May(kSendByName, kQueue, "app.inbox"));
  EXPECT_FALSE(May(kCreate, kQueue, "app.inbox"));
  EXPECT_TRUE(May(kDescribe, kQueue, "app.inbox"));
  EXPECT_FALSE(May(kDescribe, kQueue, "other"));
  ann_.listener = "amqp";
  EXPECT_TRUE(May(kDescribe, kQueue, "other"));
  EXPECT_TRUE(May(kRead, kQueue, "amq.rabbitmq.reply-to"));
  ASSERT_EQ(Permit({{"ann", "/"}, "", "^amq\\.default$", ""}), Reason::OK);
  EXPECT_TRUE(May(kSendByName, kQueue, "app.inbox"));
  EXPECT_FALSE(May(kWrite, kQueue, "app.inbox"));
  EXPECT_EQ(Permit({{"ann", "/"}, "(", "", ""}), Reason::INVALID_PATTERN);
  EXPECT_EQ(Permit({{"ann", "nowhere"}}), Reason::UNKNOWN_VIRTUAL_HOST);
}

TEST_F(PermissionsTest, ADenyWinsAndNoPatternReachesATopicOrAnotherVirtualHost) {
  ASSERT_EQ(Permit({{"ann", "/"}, ".*", ".*", ".*"}), Reason::OK);
  Tag({"policymaker"});
  EXPECT_EQ(security_.RightOnPolicies(ann_, "/"), PolicyRight::kChange);
  EXPECT_EQ(security_.RightOnPolicies(ann_, "other"), PolicyRight::kNone);
  Grant({AclFor("ann", kWrite, kQueue, "payroll", false)});
  EXPECT_FALSE(May(kSendByName, kQueue, "payroll"));
  EXPECT_TRUE(May(kSendByName, kQueue, "jobs"));
  EXPECT_FALSE(security_.AllowsEvery(ann_, kWrite, {kQueue, "pay"}));
  EXPECT_TRUE(security_.AllowsEvery(ann_, kWrite, {kQueue, "job"}));
  EXPECT_EQ(security_.RightOnPolicies(ann_, "/"), PolicyRight::kList);
  EXPECT_FALSE(May(kRead, Resource::Kind::kTopic, "jobs"));
  EXPECT_FALSE(gate_.Allows(ann_, kRead, {kQueue, "jobs", "other"}));
}

TEST_F(PermissionsTest, TagsGiveTheirRightsOnTheCluster) {
  Tag({"management", "custom"});
  EXPECT_FALSE(MayOnCluster(kDescribe));
  Tag({"monitoring"});
  EXPECT_TRUE(MayOnCluster(kDescribe));
  EXPECT_FALSE(May(kDescribe, kQueue, "jobs"));
  EXPECT_FALSE(MayOnCluster(kDescribeAccess) || MayOnCluster(kAlterPolicies) ||
               May(kRead, kQueue, "jobs"));
  Tag({"administrator"});
  EXPECT_TRUE(MayOnCluster(kAlter) && MayOnCluster(kDescribeAccess));
  EXPECT_FALSE(May(kRead, Resource::Kind::kTopic, "orders"));
  Grant({AclFor("ann", kDescribe, Resource::Kind::kCluster, "", false)});
  EXPECT_FALSE(MayOnCluster(kDescribeAccess));
}

TEST_F(PermissionsTest, ATopicPermissionRestrictsTheKeysOfItsExchange) {
  ASSERT_EQ(Permit({{"ann", "/", "events"}, "", "^{username}\\.", ""}), Reason::OK);
  EXPECT_TRUE(security_.AllowsRoutingKey(ann_, kWrite, "events", "ann.login"));
  EXPECT_FALSE(security_.AllowsRoutingKey(ann_, kWrite, "events", "bob.login"));
  EXPECT_FALSE(security_.AllowsRoutingKey(ann_, kRead, "events", "#"));
  EXPECT_TRUE(security_.AllowsRoutingKey(ann_, kRead, "other", "#"));
  EXPECT_FALSE(May(kWrite, kExchange, "events")) << "it allows nothing by itself";
}

TEST_F(PermissionsTest, APermissionReplacesOnlyTheAclsFromBeforeLevel9) {
  Grant({AclFor("ann", kRead, kQueue, "old"), AclFor("ann", kRead, kQueue, "never", false)});
  auto newer = ChangeOf(CreateAclsRequest{{AclFor("ann", kRead, kQueue, "new")}}, WallTime(3));
  newer->set_beside_permissions(true);
  ASSERT_EQ(Apply(newer), Reason::OK);
  EXPECT_TRUE(May(kRead, kQueue, "old"));
  ASSERT_EQ(Permit({{"ann", "/"}, "", "", "^never$"}), Reason::OK);
  EXPECT_FALSE(May(kRead, kQueue, "old") || May(kRead, kQueue, "never"));
  EXPECT_TRUE(May(kRead, kQueue, "new"));
}

TEST_F(PermissionsTest, ALimitCountsOpenChannelsAndGoesWithItsUser) {
  ann_.client = std::make_shared<ClientShare>();
  auto first = security_.OpenChannel(ann_, 1).value();
  v1::AlterLimitRequest limit;
  limit.mutable_limit()->set_user("ann");
  limit.mutable_limit()->set_name("max-channels");
  limit.mutable_limit()->set_value(1);
  ASSERT_EQ(Apply(ChangeOf(limit)), Reason::OK);
  EXPECT_EQ(ReasonOf(security_.OpenChannel(ann_, 2).status()), Reason::QUOTA_EXCEEDED);
  first.reset();
  EXPECT_TRUE(security_.OpenChannel(ann_, 2).ok());
  ASSERT_EQ(Permit({{"ann", "/"}, ".*", ".*", ".*"}), Reason::OK);
  ASSERT_EQ(Apply(ChangeOf(UserDeletionOf("ann"), WallTime(4))), Reason::OK);
  EXPECT_TRUE(security_.store().Read([](const SecurityData& data) {
    return data.limits.empty() && data.permissions.size() == 0;
  }));
}

TEST_F(PermissionsTest, PermissionsGoWithTheLastScramCredential) {
  ASSERT_EQ(Alter({.name = "ann", .set_password = "secret"}), Reason::OK);
  ASSERT_EQ(Permit({{"ann", "/"}, ".*", ".*", ".*"}), Reason::OK);
  const auto permissions = [this] {
    return security_.store().Read([](const SecurityData& data) { return data.permissions.size(); });
  };
  ASSERT_EQ(Alter({.name = "ann", .remove_scram = {ScramMechanism::kSha256}}), Reason::OK);
  EXPECT_EQ(permissions(), 1U);
  ASSERT_EQ(Alter({.name = "ann", .remove_scram = {ScramMechanism::kSha512}}), Reason::OK);
  EXPECT_EQ(permissions(), 0U);
}

// These bytes are what feature level 9 stores, and must never change.
TEST_F(PermissionsTest, StoredRecordsKeepTheirMeaning) {
  using namespace std::string_literals;
  const std::string user =
      "\x08\x01\x2a\x2a\x08\x07\x10\x01\x1a\x24"s + HashOf("secret").hash() + "\x32\x0amonitoring";
  ASSERT_TRUE(security_.store()
                  .Apply(++index_, {{"uzoe", user},
                                    {"p\x03zoe\x01/", "\x0a\x02^q\x12\x02^w\x1a\x02^r"},
                                    {"t\x03zoe\x01/x", "\x12\x02^k"},
                                    {"l\x01/", "\x08\x06"}})
                  .ok());
  ann_.identity = LogIn("zoe", "secret").value();
  EXPECT_TRUE(May(kCreate, kQueue, "q1") && May(kWrite, kExchange, "w1") &&
              May(kRead, kQueue, "r1"));
  EXPECT_FALSE(May(kRead, kQueue, "q1") || security_.AllowsRoutingKey(ann_, kWrite, "x", "other"));
  EXPECT_TRUE(MayOnCluster(kDescribe));
  EXPECT_EQ(security_.MaxQueues("/"), 3U);
}

}  // namespace
}  // namespace varve::server
