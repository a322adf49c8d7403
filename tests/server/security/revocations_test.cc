// Revoked access stays revoked: for a new user of the same name, and in a restored state.
#include "server/security/revocations.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "common/credentials/certificate_user.h"
#include "server/security/common_access.h"
#include "server/security/crypto.h"
#include "server/security/permission_plan.h"
#include "server/security/scram.h"
#include "server/security/virtual_host_plan.h"
#include "tests/server/security/security_fixture.h"
#include "varve/v1/queue_admin.pb.h"

namespace varve::server {
namespace {

class RevocationsTest : public SecurityFixture {
 protected:
  using Kind = Resource::Kind;
  using enum Operation;

  SecurityData State() {
    return security_.store().Read([](const SecurityData& data) { return data; });
  }
  void Remove(const std::string& name, int64_t at_ms = 5'000) {
    ASSERT_EQ(Apply(ChangeOf(UserDeletionOf(name), WallTime(at_ms))), Reason::OK);
  }
  void Withdraw(const Acl& acl) {
    const AclFilter filter{.kind = acl.kind, .name = acl.name, .user = acl.user};
    ASSERT_EQ(Apply(ChangeOf(DeleteAclsRequest{{filter}})), Reason::OK);
  }
  // Without `read`, it removes the permission.
  void Permit(const std::string& user, const std::string& host, std::optional<std::string> read) {
    v1::AlterPermissionRequest request;
    request.mutable_permission()->set_user(user);
    request.mutable_permission()->set_virtual_host(host);
    request.mutable_permission()->set_read(read.value_or(""));
    request.set_remove(!read);
    ASSERT_EQ(Apply(ChangeOf(request)), Reason::OK);
  }
  bool Admits(const std::string& user, int64_t issued_ms) {
    const std::string claim = CertificateClaim{user, issued_ms}.Encode();
    const bool admitted = security_.authenticator().CheckCertificate(From(), claim).ok();
    EXPECT_EQ(security_.authenticator().KnowsCertificate(claim), admitted);
    return admitted;
  }
  static SecurityData With(SecurityData data, const absl::StatusOr<AccessRevision>& revision) {
    for (const SecurityRecord& record : revision.value().records)
      EXPECT_EQ(data.Apply(record), absl::OkStatus());
    return data;
  }
  SecurityData Restored(const SecurityData& earlier, bool level_13 = true) {
    return With(earlier, KeepCommonAccess(earlier, State(), WallTime(9'000), level_13));
  }
  absl::StatusOr<AccessRevision> Administrator(const SecurityData& earlier, const char* file) {
    return KeepAdministrator(earlier, Restored(earlier), true, file, WallTime(9'000));
  }
};

TEST_F(RevocationsTest, ACertificateFromBeforeADeletionStaysOut) {
  ASSERT_EQ(Create({"ann"}), Reason::OK);
  EXPECT_TRUE(Admits("ann", 1'000));
  Remove("ann", 5'000);
  ASSERT_EQ(Create({"ann"}), Reason::OK);
  EXPECT_FALSE(Admits("ann", 1'000));
  EXPECT_FALSE(Admits("ann", 5'000));
  EXPECT_FALSE(Admits("ann", 0));
  EXPECT_TRUE(Admits("ann", 5'001));
  ASSERT_EQ(Alter({.name = "ann", .set_password = "secret"}), Reason::OK);
  EXPECT_FALSE(Admits("ann", 1'000));
}

TEST_F(RevocationsTest, ANewUserGetsNoAclsThatAKafkaDeletionHasLeft) {
  const SaltedPassword salted{ScramMechanism::kSha256, 4096, "salt", std::string(32, 'x')};
  const Acl old = AclFor("ann", kRead, Kind::kTopic, "old");
  const Acl deny = AclFor("ann", kRead, Kind::kTopic, "hidden", false);
  const Acl meant = AclFor("ann", kRead, Kind::kTopic, "meant");
  const auto cycle = [&] {
    ASSERT_EQ(Alter({.name = "ann", .set_scram = {salted}}), Reason::OK);
    ASSERT_EQ(Alter({.name = "ann", .remove_scram = {salted.mechanism}}), Reason::OK);
  };
  Grant({old, deny, meant});
  cycle();
  cycle();
  EXPECT_EQ(State().acls.size(), 3u) << "Kafka's clients expect that";
  Grant({meant});
  ASSERT_EQ(Create({"ann", "secret"}), Reason::OK);
  EXPECT_THAT(State().acls.Find({}), testing::UnorderedElementsAre(deny, meant));
}

TEST_F(RevocationsTest, TheRecordOfLevel13StaysReadable) {
  SecurityData data;
  const std::string value = "\x08\x88\x27\x22\x0amonitoring\x2a\x06\x0a\x04shop";
  ASSERT_EQ(data.Apply({"rann", value}), absl::OkStatus());
  const v1::Revocation described = DescribeRevocation(data, "ann");
  EXPECT_TRUE(described.deleted());
  EXPECT_THAT(described.tags(), testing::ElementsAre("monitoring"));
  EXPECT_TRUE(RevokesPermission(RevocationOf(data, "ann"), {"ann", "shop"}));
  EXPECT_FALSE(RevokesPermission(RevocationOf(data, "ann"), {"ann", "/"}));
}

TEST_F(RevocationsTest, ARestoreKeepsOnlyTheUsersAndPasswordsOfBothStates) {
  for (const char* name : {"gone", "reset", "rotated", "again", "same"})
    ASSERT_EQ(Create({name, "first"}), Reason::OK);
  ASSERT_EQ(Alter({.name = "rotated", .add_password = "second"}), Reason::OK);
  ASSERT_EQ(Alter({.name = "same", .set_tags = {{"monitoring", "management"}}}), Reason::OK);
  Grant({AclFor("gone", kRead, Kind::kTopic, "t")});
  const SecurityData earlier = State();
  for (const char* name : {"gone", "again"}) Remove(name);
  for (const char* name : {"again", "intruder"}) ASSERT_EQ(Create({name, "later"}), Reason::OK);
  ASSERT_EQ(Alter({.name = "reset", .set_password = "later"}), Reason::OK);
  ASSERT_EQ(Alter({.name = "rotated", .remove_old_credentials = true}), Reason::OK);
  ASSERT_EQ(Alter({.name = "same", .super_user = true, .set_tags = {{"management"}}}), Reason::OK);

  const SecurityData restored = Restored(earlier);
  std::vector<std::string> logins;
  for (const auto& [name, user] : restored.users)
    for (const char* password : {"first", "second", "later"})
      if (IsPasswordOf(user, password)) logins.push_back(name + ":" + password);
  EXPECT_THAT(logins, testing::ElementsAre("rotated:second", "same:first"));
  EXPECT_EQ(restored.users.size(), 4u);
  EXPECT_EQ(restored.acls.size(), 0u);
  EXPECT_EQ(restored.CountSuperUsers(), 0u);
  EXPECT_THAT(restored.FindUser("same")->tags(), testing::ElementsAre("management"));
  EXPECT_FALSE(UserOfCertificate(restored, "again", WallTime(1'000)).ok());
  EXPECT_TRUE(DescribeRevocation(restored, "gone").deleted());
  EXPECT_TRUE(DescribeRevocation(restored, "reset").password());
  EXPECT_EQ(Restored(earlier, false).FindUser("again"), nullptr);
}

TEST_F(RevocationsTest, ARestoreKeepsOnlyTheRightsOfBothStates) {
  const Acl removed = AclFor("ann", kRead, Kind::kTopic, "secrets");
  const Acl widened = AclFor("ann", kRead, Kind::kTopic, "orders.eu");
  const Acl lifted = AclFor("ann", kWrite, Kind::kTopic, "a", false);
  const Acl added = AclFor("*", kWrite, Kind::kTopic, "b", false);
  Acl wider = AclFor("ann", kAll, Kind::kTopic, "orders.");
  wider.pattern = PatternType::kPrefixed;
  for (const char* name : {"ann", "bob"}) ASSERT_EQ(Create({name}), Reason::OK);
  Grant({removed, widened, lifted});
  Permit("ann", "/", "^(a|b)$");
  Permit("bob", "/", ".*");
  const SecurityData earlier = State();
  for (const Acl& acl : {removed, widened, lifted}) Withdraw(acl);
  Grant({wider, added});
  Permit("ann", "/", "^(b|c)$");
  Permit("bob", "/", std::nullopt);

  const SecurityData restored = Restored(earlier);
  EXPECT_THAT(restored.acls.Find({}), testing::UnorderedElementsAre(widened, lifted, added));
  for (const std::string queue : {"a", "b", "c"})
    EXPECT_EQ(restored.permissions.Allows("ann", kRead, {Kind::kQueue, queue}), queue == "b");
  EXPECT_FALSE(restored.permissions.Has("bob", "/"));
}

TEST_F(RevocationsTest, ARestoreUndoesTheDeletionOfAVirtualHostWithItsRights) {
  v1::CreateVirtualHostRequest creation;
  creation.set_virtual_host("shop");
  ASSERT_EQ(Apply(ChangeOf(creation, WallTime(1))), Reason::OK);
  for (const char* name : {"ann", "bob"}) {
    ASSERT_EQ(Create({name}), Reason::OK);
    Permit(name, "shop", ".*");
  }
  const SecurityData earlier = State();
  Permit("bob", "shop", std::nullopt);
  v1::DeleteVirtualHostRequest deletion;
  deletion.set_virtual_host("shop");
  ASSERT_EQ(Apply(ChangeOf(deletion)), Reason::OK);
  EXPECT_TRUE(Restored(earlier).permissions.Has("ann", "shop"));
  EXPECT_FALSE(Restored(earlier).permissions.Has("bob", "shop"));
}

TEST_F(RevocationsTest, ARestoredClusterIsNeitherLockedNorOpen) {
  const SecurityData open = State();
  ASSERT_EQ(Create({"admin", "stolen", true}), Reason::OK);
  const SecurityData earlier = State();
  EXPECT_THAT(Administrator(earlier, "other").value().records, testing::IsEmpty());
  ASSERT_EQ(Create({"intruder", "x", true}), Reason::OK);
  Remove("admin");
  for (const char* file : {"", "stolen"})
    EXPECT_EQ(ReasonOf(Administrator(earlier, file).status()), Reason::CONFIG_FILE_INVALID);
  EXPECT_FALSE(Administrator(open, "").ok());
  for (const SecurityData& point : {open, earlier}) {
    const SecurityData restored = With(Restored(point), Administrator(point, "fresh"));
    ASSERT_EQ(restored.users.size(), 1u);
    EXPECT_TRUE(restored.FindUser("admin")->super_user());
    EXPECT_TRUE(IsPasswordOf(*restored.FindUser("admin"), "fresh"));
    EXPECT_FALSE(restored.secret.empty());
  }
}

}  // namespace
}  // namespace varve::server
