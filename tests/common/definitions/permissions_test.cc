// ACLs as RabbitMQ's permissions, and users in RabbitMQ's JSON.
#include "common/definitions/permissions.h"

#include <gtest/gtest.h>

#include <vector>

#include "common/definitions/users.h"

namespace varve::definitions {
namespace {

void AllowOnBoth(std::vector<v1::Acl>& acls, v1::AclOperation operation, const std::string& name,
                 bool prefixed = false) {
  for (const v1::AclResource resource : {v1::ACL_RESOURCE_EXCHANGE, v1::ACL_RESOURCE_QUEUE}) {
    v1::Acl& acl = acls.emplace_back();
    acl.set_resource(resource);
    acl.set_operation(operation);
    acl.set_name(name);
    acl.set_prefixed(prefixed);
  }
}

TEST(PermissionsTest, AnExportAllowsNoMoreThanTheAcls) {
  std::vector<v1::Acl> acls;
  AllowOnBoth(acls, v1::ACL_OPERATION_CREATE, "app.", true);
  AllowOnBoth(acls, v1::ACL_OPERATION_DELETE, "app.", true);
  AllowOnBoth(acls, v1::ACL_OPERATION_READ, "jobs");
  AllowOnBoth(acls, v1::ACL_OPERATION_WRITE, "*");
  const auto exported = [&acls] { return PermissionWithinAcls(v1::Permission(), acls); };
  EXPECT_EQ(exported().configure(), "^app\\..*");
  EXPECT_EQ(exported().write(), ".*");
  EXPECT_EQ(exported().read(), "^jobs$");

  acls.back().set_name("jobs");  // Write on one queue must not become write on amq.default.
  EXPECT_EQ(exported().write(), "^jobs$");
  acls.back().set_name("a");
  acls.back().set_prefixed(true);
  EXPECT_EQ(exported().write(), "");
  acls.front().set_host("192.0.2.1");
  EXPECT_EQ(exported().configure(), "");
  acls.back().set_operation(v1::ACL_OPERATION_READ);
  acls.back().set_deny(true);
  EXPECT_EQ(exported().read(), "");
}

TEST(PermissionsTest, OnlyAWellFormedHashOfAKnownAlgorithmIsTaken) {
  const auto read = [](const std::string& hash, const std::string& algorithm) {
    const Json entry = {{"password_hash", hash}, {"hashing_algorithm", algorithm}};
    Fields fields(entry);
    return ReadUser("ann", fields);
  };
  const std::string of_36_bytes(48, 'A');
  EXPECT_EQ(read(of_36_bytes, "").request.password_hash().algorithm(), "sha256");
  for (const UserDefinition& bad :
       {read(of_36_bytes, "rabbit_password_hashing_sha512"),
        read(of_36_bytes, "rabbit_password_hashing_md5"), read("${HASH}", "")}) {
    EXPECT_FALSE(bad.request.has_password_hash());
    EXPECT_NE(bad.hash_problem, "");
  }
}

}  // namespace
}  // namespace varve::definitions
