#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "common/base/error_detail.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/throttle.h"
#include "server/api/used_rights.h"
#include "tests/server/security/security_fixture.h"

namespace varve::server {
namespace {

using RightsTest = SecurityFixture;

// What each RPC needs, written down apart from the table. A new RPC fails the test until it is
// here.
const std::map<std::string, std::string> kExpectedRights = {
    {"Produce", "topic:write transactional_id:write"},
    {"ProduceStream", "topic:write transactional_id:write"},
    {"Append", "topic:write"},
    {"AppendIfKeysUnchanged", "topic:write"},
    {"ProduceOnce", "topic:write"},
    {"ReadKeys", "topic:read"},
    {"ReadKeyHistory", "topic:read"},
    {"Fetch", "topic:read"},
    {"Subscribe", "topic:read"},
    {"ListOffsets", "topic:describe"},
    {"GetTopic", "topic:describe"},
    {"DescribePartitions", "topic:describe"},
    {"DescribeProducer", "topic:describe"},
    {"DeleteRecords", "topic:delete"},
    {"DeleteTopic", "topic:delete"},
    {"CreateTopic", "topic:create"},
    {"AlterTopic", "topic:alter_configs"},
    {"AddPartitions", "topic:alter"},
    {"CompactTopic", "topic:alter"},
    {"GetClusterSettings", "cluster:describe_configs"},
    {"AlterClusterSettings", "cluster:alter_configs"},
    {"GetTopicDefaults", ""},
    {"AlterTopicDefaults", "cluster:alter_configs"},
    {"PreviewTopicChange", "topic:describe"},
    {"ListTopics", ""},
    {"GetFeatures", ""},
    {"GetCluster", ""},
    {"ListGroups", ""},
    {"ListTransactions", ""},
    {"WhoAmI", ""},
    {"ListQueues", ""},
    {"ConfirmClock", "cluster:alter"},
    {"CreateRestorePoint", "cluster:alter"},
    {"ListRestorePoints", "cluster:describe"},
    {"VerifyRestorePoint", "cluster:alter"},
    {"RestoreTopic", "cluster:alter"},
    {"RestoreQueue", "cluster:alter"},
    {"CheckMirror", "cluster:alter"},
    {"CreateMirror", "cluster:alter"},
    {"ListMirrors", "cluster:describe"},
    {"DescribeMirror", "cluster:describe"},
    {"VerifyMirror", "cluster:alter"},
    {"PauseMirror", "cluster:alter"},
    {"ResumeMirror", "cluster:alter"},
    {"PromoteMirror", "cluster:alter"},
    {"DeleteMirror", "cluster:alter"},
    {"AlterMirror", "cluster:alter"},
    {"MovePartition", "cluster:alter"},
    {"TransferLeader", "cluster:alter"},
    {"SetBrokerDuty", "cluster:alter"},
    {"Rebalance", "cluster:alter"},
    {"PinPartitions", "cluster:alter"},
    {"CreateUser", "cluster:alter"},
    {"AlterUser", "cluster:alter"},
    {"DeleteUser", "cluster:alter"},
    {"CreateAcls", "cluster:alter"},
    {"DeleteAcls", "cluster:alter"},
    {"ListEvents", ""},
    {"GetBrokerReport", "cluster:describe"},
    {"DescribeBroker", "cluster:describe"},
    {"ListUsers", "cluster:describe"},
    {"ListAcls", "cluster:describe"},
    {"AlterPermission", "cluster:alter"},
    {"ListPermissions", "cluster:describe"},
    {"AlterLimit", "cluster:alter"},
    {"ListLimits", ""},
    {"AlterQuota", "cluster:alter_configs"},
    {"ListConnections", ""},
    {"CloseConnection", "cluster:alter"},
    {"ListQuotas", "cluster:describe_configs"},
    {"Heartbeat", "topic:describe group:read"},
    {"ConsumeGroup", "topic:read group:read"},
    {"LeaveGroup", "group:read"},
    {"CommitOffsets", "topic:read group:read transactional_id:write"},
    {"FetchOffsets", "topic:describe group:describe"},
    {"DescribeGroup", "group:describe"},
    {"DeleteGroup", "group:delete"},
    {"DeleteGroupOffsets", "topic:read group:delete"},
    {"GetGroupConfig", "group:describe_configs"},
    {"AlterGroupConfig", "group:alter_configs"},
    {"ResetOffsets", "topic:read group:read"},
    {"InitProducer", "transactional_id:write"},
    {"EndTransaction", "transactional_id:write"},
    {"AbortTransaction", "transactional_id:write"},
    {"DescribeTransaction", "transactional_id:describe"},
    {"CreateQueue", "queue:create"},
    {"DescribeQueue", "queue:describe"},
    {"DeleteQueue", "queue:delete"},
    {"PurgeQueue", "queue:read"},
    {"Peek", "queue:read"},
    {"Redrive", "queue:read"},
    {"Receive", "queue:read"},
    {"Settle", "queue:read"},
    {"Consume", "queue:read"},
    {"Send", "queue:write exchange:write"},
    {"CreateVirtualHost", "cluster:alter"},
    {"ListVirtualHosts", ""},
    {"DeleteVirtualHost", "cluster:alter"},
    {"CreateExchange", "exchange:create"},
    {"ListExchanges", ""},
    {"DeleteExchange", "exchange:delete"},
    {"CreateBinding", "queue:write exchange:read"},
    {"ListBindings", ""},
    {"DeleteBinding", "queue:write exchange:read"},
    {"SetPolicy", "cluster:alter_configs"},
    {"ListPolicies", ""},
    {"DeletePolicy", "cluster:alter_configs"},
    {"PreviewPolicies", "cluster:alter_configs"},
    {"ListDeadLetterSources", "queue:describe"},
    {"ListConsumers", ""},
};

// The parameter is the user of the ACLs for a client without a login, or empty for one with a
// login.
class AllRightsTest : public SecurityFixture, public testing::WithParamInterface<std::string> {
 protected:
  AllRightsTest() : SecurityFixture(!GetParam().empty()) {}
};
INSTANTIATE_TEST_SUITE_P(Callers, AllRightsTest, testing::Values("", "ANONYMOUS", "*"));

TEST_P(AllRightsTest, EveryRowRefusesAUserWhoLacksOneOfItsRights) {
  RequestScope scope;
  scope.AddTopic("x").AddGroup("x").AddTransactionalId("x").AddQueue("x").AddExchange("x");
  int users = 0;
  for (const RpcRow& row : RpcRows()) {
    const std::string method(row.method.substr(row.method.find('/') + 1));
    SCOPED_TRACE(method);
    const auto admit_with = [&](std::vector<Acl> acls) {
      ++users;
      const RequestContext user = anonymous_acls_
                                      ? From(StrCat("10.1.", users / 256, ".", users % 256))
                                      : NewUser(StrCat("user", users));
      for (Acl& acl : acls) {
        acl.user = anonymous_acls_ ? GetParam() : user.identity.user;
        acl.host = user.origin.address;
      }
      if (!acls.empty()) Grant(acls);
      return gate_.Admit(user, row.rpc, scope).status();
    };
    std::vector<Acl> needed;
    std::string text;
    for (size_t i = 0; i < kResourceKindCount; ++i) {
      const auto kind = static_cast<Resource::Kind>(i);
      if (row.rights.On(kind) == Operation::kNone) continue;
      needed.push_back(AclFor("", AclOperationOf(row.rights.On(kind)), kind,
                              kind == kClusterResource.kind ? "" : "x"));
      text += StrCat(text.empty() ? "" : " ", NameOf(kind), ":", NameOf(row.rights.On(kind)));
    }
    ASSERT_TRUE(kExpectedRights.contains(method));
    EXPECT_EQ(text, kExpectedRights.at(method));
    if (!anonymous_acls_) {
      EXPECT_EQ(ReasonOf(gate_.Admit(From(), row.rpc, scope).status()), Reason::UNAUTHENTICATED);
    }
    EXPECT_TRUE(admit_with(needed).ok());
    for (size_t i = 0; i < needed.size(); ++i) {
      std::vector<Acl> lacking = needed;
      lacking[i].operation = Operation::kClusterAction;
      const absl::Status refused = admit_with(lacking);
      EXPECT_EQ(ReasonOf(refused), Reason::PERMISSION_DENIED);
      EXPECT_EQ(DeniedKind(refused), needed[i].kind);
      EXPECT_EQ(audited_.back().action, NameOf(needed[i].operation));
    }
  }
}

TEST_F(RightsTest, TheWorkOfAnAnonymousClientStaysUnderItsAclsWhenLoginsAreRequired) {
  const Resource topic{Resource::Kind::kTopic, "t"};
  EXPECT_FALSE(security_.AllowsUser(kAnonymousUser, "10.0.0.1", Operation::kRead, topic));
  Grant({AclFor("ANONYMOUS", Operation::kRead, topic.kind, "t")});
  EXPECT_TRUE(security_.AllowsUser(kAnonymousUser, "10.0.0.1", Operation::kRead, topic));
  RequestContext forwarded = From();
  forwarded.identity.held_to_acls = true;
  EXPECT_EQ(ReasonOf(gate_.Authorize(forwarded, Operation::kRead, topic)), Reason::UNAUTHENTICATED);
}

TEST_F(RightsTest, AnAnonymousClientIsNotDeniedBeforeTheAclsAreRead) {
  BrokerSecurity starting({.mode = AuthenticationMode::kOptional, .anonymous_acls = true},
                          scheduler_.clock(), inline_workers_);
  Gate gate(scheduler_.clock());
  gate.SetSecurity(&starting);
  EXPECT_TRUE(gate.Admit(From(), Rpc::kGetFeatures, {}).ok());
  EXPECT_EQ(ReasonOf(gate.Admit(From(), Rpc::kDescribeBroker, {}).status()), Reason::STARTING);
  starting.store().Open();
  EXPECT_EQ(ReasonOf(gate.Admit(From(), Rpc::kDescribeBroker, {}).status()),
            Reason::PERMISSION_DENIED);
}

TEST_F(RightsTest, AConnectionThatHasForgottenRightsEndsWhenItsUserLosesAny) {
  constexpr Resource::Kind kGroup = Resource::Kind::kGroup;
  RequestContext ann = NewUser("ann");
  UsedRights::Track(&security_, &ann);
  Grant({AclFor("ann", Operation::kRead, kGroup, "*")});
  const auto use = [&](const std::string& name) {
    EXPECT_TRUE(gate_.Authorize(ann, Operation::kRead, {kGroup, name}).ok());
  };
  const auto deny = [&](const std::string& name) {
    Grant({AclFor("ann", Operation::kRead, kGroup, name, /*allow=*/false)});
    return ReasonOf(UsedRights::Check(gate_, ann));
  };
  use("early");
  EXPECT_EQ(deny("unused"), Reason::OK);
  constexpr size_t kMany = 2 * UsedRights::kGenerationBytes / UsedRights::kBytesPerRight;
  for (size_t i = 0; i < kMany; ++i) {
    use(StrCat("group", i));
    if (i % 1000 == 0) use("regular");
  }
  NewUser("bob");
  Grant({AclFor("ann", Operation::kWrite, kGroup, "new"),
         AclFor("bob", Operation::kRead, kGroup, "early", /*allow=*/false)});
  EXPECT_TRUE(UsedRights::Check(gate_, ann).ok());
  EXPECT_EQ(deny("early"), Reason::UNAVAILABLE);
  EXPECT_TRUE(UsedRights::Check(gate_, ann).ok());
  Grant({AclFor("*", Operation::kRead, kGroup, "group0", /*allow=*/false)});
  EXPECT_EQ(ReasonOf(UsedRights::Check(gate_, ann)), Reason::UNAVAILABLE);
  ASSERT_EQ(Alter({.name = "bob", .super_user = true}), Reason::OK);
  ASSERT_EQ(Alter({.name = "ann", .super_user = true}), Reason::OK);
  EXPECT_TRUE(UsedRights::Check(gate_, ann).ok());
  ASSERT_EQ(Alter({.name = "ann", .super_user = false}), Reason::OK);
  EXPECT_EQ(ReasonOf(UsedRights::Check(gate_, ann)), Reason::UNAVAILABLE);
  EXPECT_EQ(deny("regular"), Reason::PERMISSION_DENIED);
  EXPECT_EQ(deny(StrCat("group", kMany - 1000)), Reason::PERMISSION_DENIED);
}

// The broker creates the coordinators' topics for the first client that needs them.
TEST_F(RightsTest, WhatTheBrokerDoesForAClientIsNoRightThatItCouldLose) {
  RequestContext ann = NewUser("ann");
  UsedRights::Track(&security_, &ann);
  RequestContext broker = ann;
  broker.identity.method = LoginMethod::kInternal;
  const Resource internal{Resource::Kind::kTopic, "@transactions"};
  ASSERT_TRUE(gate_.Authorize(broker, Operation::kCreate, internal).ok());
  NewUser("bob");
  EXPECT_EQ(UsedRights::Check(gate_, ann), absl::OkStatus());
}

TEST_F(RightsTest, NoAclOpensAnInternalTopic) {
  const RequestContext ann = NewUser("ann");
  Grant({AclFor("ann", Operation::kAll, Resource::Kind::kTopic, "*")});
  EXPECT_TRUE(gate_.Allows(ann, Operation::kRead, {Resource::Kind::kTopic, "t"}));
  EXPECT_FALSE(gate_.Allows(ann, Operation::kRead, {Resource::Kind::kTopic, "@groups"}));
  ASSERT_EQ(Alter({.name = "ann", .super_user = true}), Reason::OK);
  EXPECT_TRUE(gate_.Allows(ann, Operation::kRead, {Resource::Kind::kTopic, "@groups"}));
}

TEST_F(RightsTest, CreateOnTheClusterCoversTopicsThatAreNotDenied) {
  const RequestContext ann = NewUser("ann");
  Grant({AclFor("ann", Operation::kCreate, Resource::Kind::kCluster, ""),
         AclFor("*", Operation::kCreate, Resource::Kind::kTopic, "no", false)});
  EXPECT_TRUE(gate_.Allows(ann, Operation::kCreate, {Resource::Kind::kTopic, "yes"}));
  EXPECT_FALSE(gate_.Allows(ann, Operation::kCreate, {Resource::Kind::kTopic, "no"}));
  EXPECT_FALSE(gate_.Allows(ann, Operation::kCreate, {Resource::Kind::kQueue, "yes"}));
}

TEST_F(RightsTest, QuotasBindEachUserAlone) {
  const RequestContext ann = NewUser("ann"), bob = NewUser("bob");
  ASSERT_EQ(Apply(ChangeOf(QuotaRequestOf({.user = "*", .connections = 1}))), Reason::OK);
  ASSERT_EQ(Apply(ChangeOf(QuotaRequestOf({"ann", 1000}))), Reason::OK);
  Quotas& quotas = security_.quotas();
  EXPECT_EQ(quotas.Charge(ann.identity, "", Traffic::kProduce, 1000), 0);
  EXPECT_EQ(quotas.Charge(ann.identity, "", Traffic::kProduce, 2000), 2 * kSecond);
  EXPECT_EQ(quotas.Charge(ann.identity, "", Traffic::kConsume, 9000), 0);
  EXPECT_EQ(quotas.Charge(bob.identity, "", Traffic::kProduce, 9000), 0);
  scheduler_.RunFor(kSecond);
  EXPECT_EQ(quotas.Charge(ann.identity, "", Traffic::kProduce, 0), kSecond);
  EXPECT_EQ(quotas.Charge(ann.identity, "", Traffic::kProduce, SIZE_MAX), 3600 * kSecond);

  auto connection = quotas.OpenConnection(ann);
  ASSERT_TRUE(connection.ok());
  EXPECT_EQ(ReasonOf(quotas.OpenConnection(ann).status()), Reason::QUOTA_EXCEEDED);
  EXPECT_TRUE(quotas.OpenConnection(bob).ok());
  connection->reset();
  EXPECT_TRUE(quotas.OpenConnection(ann).ok());
}

TEST_F(RightsTest, TheMostSpecificQuotaAppliesAndSaysWhoSharesIt) {
  const Identity ann = NewUser("ann").identity, bob = NewUser("bob").identity;
  Quotas& quotas = security_.quotas();
  uint64_t rate = 0;
  for (const std::string user : {"", "*", "ann"}) {
    for (const std::string id : {"", "*", "app"}) {
      if (user.empty() && id.empty()) continue;
      SCOPED_TRACE(StrCat(user, "/", id));
      scheduler_.RunFor(3 * kSecond);
      rate += 1000;
      ASSERT_EQ(Apply(ChangeOf(QuotaRequestOf(
                    {.user = user, .produce_bytes_per_second = rate, .client_id = id}))),
                Reason::OK);
      EXPECT_EQ(quotas.Rate(ann, "app", Traffic::kProduce), rate);
      EXPECT_EQ(quotas.Charge(ann, "app", Traffic::kProduce, 2 * rate), kSecond);
      EXPECT_EQ(quotas.Charge(bob, "app", Traffic::kProduce, 0), user.empty() ? kSecond : 0);
      EXPECT_EQ(quotas.Charge(ann, "other", Traffic::kProduce, 0), id.empty() ? kSecond : 0);
    }
  }
}

TEST_F(RightsTest, ClientIdsBeyondTheLimitShareOneMeter) {
  ASSERT_EQ(Apply(ChangeOf(
                QuotaRequestOf({.user = "", .produce_bytes_per_second = 1000, .client_id = "*"}))),
            Reason::OK);
  const auto charge = [&](const std::string& id) {
    return security_.quotas().Charge({}, id, Traffic::kProduce, 1000);
  };
  for (size_t i = 0; i <= UserQuotas::kMaxMeters; ++i) ASSERT_EQ(charge(StrCat(i)), 0);
  EXPECT_EQ(charge("a"), kSecond);
  EXPECT_EQ(charge("b"), 2 * kSecond);
  scheduler_.RunFor(kSecond);
  EXPECT_EQ(charge("c"), 0);
}

TEST_F(RightsTest, TransfersThatWaitedForAQuotaStartOneByOne) {
  const Throttle throttle(gate_, NewUser("ann"), Traffic::kProduce);
  ASSERT_EQ(Apply(ChangeOf(QuotaRequestOf({"ann", 1000}))), Reason::OK);
  EXPECT_EQ(throttle.Charge(2000), kSecond);
  EXPECT_EQ(ErrorDetail("quota", throttle.Refusal()), "bytes");
  // The command line of 0.3.0 waits only after these words.
  EXPECT_TRUE(MessageOf(throttle.Refusal()).ends_with(" bytes per second"));
  const auto turn = [&](MonoTime since = {}) {
    return security_.quotas().TakeTurn({"ann", LoginMethod::kPassword}, "", Traffic::kProduce,
                                       since);
  };
  EXPECT_EQ(turn(), kSecond);
  scheduler_.RunFor(kSecond);
  EXPECT_EQ(turn(), 0);
  EXPECT_GT(turn(), 0);
  throttle.Charge(2000);
  EXPECT_EQ(turn(), 2 * kSecond);
  scheduler_.RunFor(2 * kSecond - kQuotaRecheck);
  EXPECT_EQ(turn(), kQuotaRecheck);
  scheduler_.RunFor(kQuotaRecheck);
  EXPECT_GT(turn(scheduler_.Now()), 0) << "a newcomer must not overtake";
  EXPECT_EQ(turn(), 0);
}

TEST_F(RightsTest, AFloodOfDenialsIsCountedAndHidesNoChange) {
  const RequestContext ann = NewUser("ann");
  const auto burst = static_cast<size_t>(AuditLog::kRefusalLimit.burst);
  const auto deny = [&] {
    EXPECT_FALSE(gate_.Authorize(ann, Operation::kRead, {Resource::Kind::kGroup, "a\nb"}).ok());
  };
  for (size_t i = 0; i < burst + 5; ++i) deny();
  ASSERT_EQ(audited_.size(), burst);
  EXPECT_EQ(audited_.back().detail, "group \"a\\nb\"");
  EXPECT_EQ(audited_.back().address, "10.0.0.1");
  for (int i = 0; i < 20'000; ++i) security_.Audit(AuditKind::kChange, ann, "DeleteTopic", "");
  EXPECT_EQ(audited_.size(), burst + 20'000) << "changes have no limit";
  EXPECT_EQ(audited_.back().kind, AuditKind::kChange);
  scheduler_.RunFor(kSecond);
  deny();
  EXPECT_EQ(audited_.back().dropped, 5u);
}

}  // namespace
}  // namespace varve::server
