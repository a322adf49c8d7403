#include "server/security/virtual_host_plan.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/security/security_changes.h"
#include "varve/v1/queue_admin.pb.h"

namespace varve::server {
namespace {

using namespace std::string_literals;
using queues::VirtualHost;

TEST(VirtualHostTest, ReadsAStoredName) {
  const std::string stored = "\xffshop\0\0\0\0\0\0\0\x01\x02jobs"s;
  EXPECT_EQ(VirtualHost("shop", 0x102).Qualify("jobs"), stored);
  EXPECT_EQ(VirtualHost::Of(stored), VirtualHost("shop", 0x102));
  EXPECT_EQ(queues::NameInMessage(stored), "'jobs' in vhost 'shop'");
  EXPECT_EQ(VirtualHost().Qualify("jobs"), "jobs");
}

TEST(VirtualHostTest, NoNameLeadsOutOfItsVirtualHost) {
  const std::vector<VirtualHost> hosts = {
      {}, {"a", 1}, {"a", 2}, {"a.b", 3}, {std::string(255, 'z'), 4}};
  std::vector<std::string> names = {"", "q", "\xff", "\xff\0"s, "\xff/\0\0\0\0\0\0\0\0\0q"s};
  for (const VirtualHost& host : hosts)
    for (size_t bytes = 1; bytes <= host.prefix().size(); ++bytes)
      names.push_back(host.prefix().substr(0, bytes) + "q");
  for (const VirtualHost& host : hosts) {
    for (const std::string& name : names) {
      const std::string stored = host.Qualify(name);
      ASSERT_EQ(queues::PlainName(stored), name);
      ASSERT_EQ(VirtualHost::Of(stored), host);
      for (const VirtualHost& other : hosts) ASSERT_EQ(other.Owns(stored), other == host);
    }
  }
}

class VirtualHostPlanTest : public ::testing::Test {
 protected:
  absl::StatusOr<SecurityResult> Do(const absl::StatusOr<SecurityChange>& change) {
    VARVE_RETURN_IF_ERROR(change.status());
    VARVE_ASSIGN_OR_RETURN(const SecurityPlan plan, PlanSecurityChange(data_, *change));
    for (const SecurityRecord& record : plan.records) VARVE_RETURN_IF_ERROR(data_.Apply(record));
    return plan.result;
  }
  static SecurityChange Creation(const std::string& name, const std::string& settings = "") {
    v1::CreateVirtualHostRequest request;
    request.set_virtual_host(name);
    EXPECT_TRUE(
        google::protobuf::TextFormat::ParseFromString(settings, request.mutable_settings()));
    return ChangeOf(request, WallTime(1)).value();
  }
  absl::Status Grant(const std::string& host, const std::string& name, bool allow = true) {
    const PatternType pattern =
        name.ends_with('.') ? PatternType::kPrefixed : PatternType::kLiteral;
    const Acl acl{Resource::Kind::kQueue, pattern, name, "ann", "*", Operation::kRead, allow, host};
    return Do(ChangeOf(CreateAclsRequest{{acl}}, WallTime(1))).status();
  }
  [[nodiscard]] AclVerdict Verdict(std::string_view host, std::string_view name) const {
    return data_.acls.Decide(
        {"ann", "::1", Operation::kRead, {Resource::Kind::kQueue, name, host}});
  }
  [[nodiscard]] bool AllowsAny(std::string_view host) const {
    return data_.acls.AllowsAny(
        {"ann", "::1", Operation::kRead, {Resource::Kind::kQueue, "", host}});
  }

  SecurityData data_;
};

TEST_F(VirtualHostPlanTest, ReadsStoredRecords) {
  for (const SecurityRecord& record :
       {SecurityRecord{"vshop", "\x08\x07\x10\x02\x1a\x03web\x25\x06\0\0\0"s},
        SecurityRecord{"h", "\x08\x09\x10\x01"s},
        SecurityRecord{"b\x04shop\x04\x03\x03\x01\x03\x01"s + "ann*jobs", ""}})
    ASSERT_EQ(data_.Apply(record), absl::OkStatus());
  EXPECT_EQ(data_.virtual_hosts.at("shop").id(), 7U);
  EXPECT_EQ(DescribeVirtualHosts(data_).virtual_hosts(1).description(), "web");
  EXPECT_EQ(data_.virtual_host_history.last_id(), 9U);
  EXPECT_EQ(Verdict("shop", "jobs"), AclVerdict::kAllow);
  EXPECT_EQ(Verdict("/", "jobs"), AclVerdict::kNone);
  for (const std::string& key : {"b"s, "b\0"s, "b\x09shop"s, "b\x04shop"s, "v*"s, "v"s})
    EXPECT_EQ(ReasonOf(data_.Apply({key, "\x08\x07"})), Reason::DATA_LOSS);
}

TEST_F(VirtualHostPlanTest, ReadsStoredSettings) {
  ASSERT_TRUE(data_.Apply({"vshop", "\x08\x07\xd2\x05\x01t\xd8\x05\x01\xe0\x05\x01"s}).ok());
  ASSERT_TRUE(data_.Apply({"h", "\x08\x09\xd2\x05\x03\xd8\x05\x01"s}).ok());
  const auto hosts = DescribeVirtualHosts(data_).virtual_hosts();
  EXPECT_EQ(hosts[0].default_queue_type(), "quorum");
  EXPECT_EQ(hosts[1].default_queue_type(), "quorum");
  EXPECT_TRUE(hosts[1].protected_from_deletion());
  ASSERT_EQ(hosts[1].tags_size(), 1);
  EXPECT_EQ(hosts[1].tags(0), "t");
}

TEST_F(VirtualHostPlanTest, AnUpdateChangesOnlyWhatItNames) {
  const SecurityChange plain = Creation("shop", "description: 'old' default_queue_type: 'classic'");
  EXPECT_TRUE(Do(plain)->created());
  const uint64_t id = data_.virtual_hosts.at("shop").id();
  for (const char* name : {"shop", "/"}) {
    const SecurityChange update = Creation(name, "description: 'new'");
    EXPECT_FALSE(Do(update)->created());
    EXPECT_FALSE(Do(Creation(name, "default_queue_type: 'quorum'"))->created());
    ASSERT_TRUE(Do(Creation("other")).ok());
    EXPECT_EQ(FindVirtualHostValue(data_, name)->description(), "new");
    EXPECT_TRUE(FindVirtualHostValue(data_, name)->quorum_by_default());
  }
  EXPECT_EQ(data_.virtual_hosts.at("shop").id(), id);
}

TEST_F(VirtualHostPlanTest, ALaterVirtualHostInheritsNothing) {
  const SecurityChange creation = Creation("shop");
  EXPECT_TRUE(Do(creation)->created());
  EXPECT_TRUE(Do(creation)->created()) << "the same change, sent again";
  EXPECT_FALSE(Do(Creation("shop"))->created());
  for (const char* host : {"shop", "/", "*"}) ASSERT_EQ(Grant(host, "jobs"), absl::OkStatus());
  v1::DeleteVirtualHostRequest deletion;
  deletion.set_virtual_host("shop");
  const uint64_t first = Do(ChangeOf(deletion))->virtual_host_id();
  EXPECT_EQ(data_.acls.size(), 2U);
  EXPECT_EQ(ReasonOf(Grant("shop", "jobs")), Reason::UNKNOWN_VIRTUAL_HOST);
  EXPECT_TRUE(Do(Creation("shop"))->created());
  EXPECT_GT(data_.virtual_hosts.at("shop").id(), first);
}

TEST_F(VirtualHostPlanTest, AnAclCoversOnlyItsVirtualHost) {
  for (const char* host : {"a", "ab"}) ASSERT_TRUE(Do(Creation(host)).ok());
  ASSERT_TRUE(Grant("/", "*").ok());
  ASSERT_TRUE(Grant("a", "p.").ok());
  EXPECT_EQ(Verdict("a", "p.q"), AclVerdict::kAllow);
  EXPECT_EQ(Verdict("a", "q"), AclVerdict::kNone);
  EXPECT_EQ(Verdict("ab", "p.q"), AclVerdict::kNone);
  EXPECT_TRUE(AllowsAny("a"));
  EXPECT_FALSE(AllowsAny("ab"));
  EXPECT_EQ(data_.acls.Find({.name = "p."}).size(), 0U);
  EXPECT_EQ(data_.acls.Find({.user = "ann"}).size(), 2U);

  ASSERT_TRUE(Grant("*", "every").ok());
  ASSERT_TRUE(Grant("*", "p.secret", /*allow=*/false).ok());
  EXPECT_TRUE(AllowsAny("ab"));
  EXPECT_EQ(Verdict("a", "p.secret"), AclVerdict::kDeny);
  EXPECT_TRUE(data_.acls.DeniesAnyone(Operation::kRead, {Resource::Kind::kQueue, "p.secret", "a"}));
  ASSERT_TRUE(Grant("ab", "*", /*allow=*/false).ok());
  EXPECT_FALSE(AllowsAny("ab"));
  EXPECT_EQ(Verdict("/", "every"), AclVerdict::kAllow);
}

}  // namespace
}  // namespace varve::server
