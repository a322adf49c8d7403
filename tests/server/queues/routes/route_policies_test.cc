// Policies in @routes, and their alternate exchanges.
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"
#include "common/base/error.h"
#include "common/base/strings.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/routes/route_core.h"
#include "server/queues/routes/router.h"

namespace varve::server::routes::policies_test {
namespace {

class RoutePoliciesTest : public ::testing::Test {
 protected:
  static pb::RouteRequest Setting(const std::string& name, const std::string& pattern) {
    pb::RouteRequest request;
    pb::QueuePolicy& policy = *request.mutable_set_policy();
    policy.set_name(name);
    policy.set_pattern(pattern);
    queues::SetField(policy.mutable_definition(), "alternate-exchange")->set_text("varve.topic.p");
    return request;
  }
  void Declare(const std::string& name, const std::string& alternate = "") {
    pb::RouteRequest request;
    request.mutable_declare()->set_name(name);
    if (!alternate.empty()) request.mutable_declare()->set_alternate(alternate);
    ASSERT_EQ(Try(request), Reason::OK);
  }
  static std::string TopicReached(const RouteTable& table, const std::string& exchange) {
    pb::QueueMessage message;
    message.set_exchange(exchange);
    const Targets targets = Route(table, message).value();
    return targets.topics.empty() ? "" : targets.topics.front();
  }
  Reason Try(const pb::RouteRequest& request) { return ReasonOf(core_.Execute(request)); }

  RouteCore core_;
};

TEST_F(RoutePoliciesTest, GivesAnAlternateToExchangesWithoutOneInEveryCopy) {
  Declare("x.before");
  Declare("x.own", "varve.topic.own");
  ASSERT_EQ(Try(Setting("p", "^x|direct")), Reason::OK);
  Declare("x.after");
  RouteTable copy;
  const pb::RouteUpdate everything = core_.UpdateFrom(UINT64_MAX);
  for (const pb::RouteChange& change : everything.changes()) copy.Apply(change);
  for (const char* exchange : {"x.before", "x.after", "amq.direct"}) {
    EXPECT_EQ(TopicReached(core_.table(), exchange), "p") << exchange;
    EXPECT_EQ(TopicReached(copy, exchange), "p") << exchange;
  }
  EXPECT_EQ(TopicReached(copy, "x.own"), "own");
  EXPECT_EQ(TopicReached(copy, "amq.fanout"), "");
  pb::RouteRequest remove;
  remove.set_delete_policy("p");
  *remove.mutable_replaced_policy() = Setting("p", "^x|direct").set_policy();
  ASSERT_EQ(Try(remove), Reason::OK);
  EXPECT_EQ(TopicReached(core_.table(), "x.before"), "");
}

TEST_F(RoutePoliciesTest, ReachesThePredeclaredExchangesOfItsVirtualHost) {
  const queues::VirtualHost host("shop", 7);
  pb::RouteChange change;
  *change.mutable_policy() = Setting(host.Qualify("p"), "direct").set_policy();
  RouteTable table;
  table.Apply(change);
  EXPECT_NE(table.PolicyOf(host.Qualify("amq.direct")), nullptr);
  EXPECT_EQ(table.PolicyOf(host.Qualify("amq.fanout")), nullptr);
  EXPECT_EQ(table.PolicyOf("amq.direct"), nullptr);
  change.set_removed(true);
  table.Apply(change);
  EXPECT_EQ(table.PolicyOf(host.Qualify("amq.direct")), nullptr);
}

TEST_F(RoutePoliciesTest, ReplacesOnlyThePolicyThatWasAuthorised) {
  ASSERT_EQ(Try(Setting("p", "^theirs")), Reason::OK);
  pb::RouteRequest mine = Setting("p", "^mine");
  EXPECT_EQ(Try(mine), Reason::QUEUE_PRECONDITION_FAILED);
  *mine.mutable_replaced_policy() = Setting("p", "^theirs").set_policy();
  EXPECT_EQ(Try(mine), Reason::OK);
  EXPECT_EQ(Try(mine), Reason::OK);
  EXPECT_EQ(core_.policy_version(), 2U);
}

TEST_F(RoutePoliciesTest, SetsSeveralInOneBatchOrNone) {
  ASSERT_EQ(Try(Setting("b", "^theirs")), Reason::OK);
  pb::RouteRequest both = Setting("a", "^a");
  *both.add_together() = Setting("b", "^mine");
  EXPECT_EQ(Try(both), Reason::QUEUE_PRECONDITION_FAILED);
  EXPECT_EQ(core_.table().policies().Find("a"), nullptr);
  *both.mutable_together(0)->mutable_replaced_policy() = Setting("b", "^theirs").set_policy();
  EXPECT_EQ(Try(both), Reason::OK);
  EXPECT_EQ(Try(both), Reason::OK);
  // Each batch ends with the record of the version.
  EXPECT_EQ(core_.TakeChanges(1).size(), 2U);
  EXPECT_EQ(core_.TakeChanges(1).size(), 3U);
  EXPECT_TRUE(core_.TakeChanges(1).empty());
}

TEST_F(RoutePoliciesTest, LimitsTheirSize) {
  Reason last = Reason::OK;
  for (int i = 0; i < 1'000 && last == Reason::OK; ++i)
    last = Try(Setting(StrCat(i), "^" + std::string(4'000, 'x')));
  EXPECT_EQ(last, Reason::QUEUE_LIMIT);
  EXPECT_LE(core_.table().policies().bytes(), queues::kMaxPolicyBytes);
}

TEST_F(RoutePoliciesTest, ReadsTheStoredSample) {
  ASSERT_EQ(
      core_.Load(
          "bp",
          absl::HexStringToBytes(
              "b20e250a017012025e782a1c0a1a0a12616c7465726e6174652d65786368616e676512040a026165")),
      absl::OkStatus());
  ASSERT_EQ(core_.Load("v", absl::HexStringToBytes("0809b00e07")), absl::OkStatus());
  EXPECT_EQ(core_.policy_version(), 7U);
  Declare("x");
  Declare("ae", "varve.topic.t");
  EXPECT_EQ(TopicReached(core_.table(), "x"), "t");
}

}  // namespace
}  // namespace varve::server::routes::policies_test
