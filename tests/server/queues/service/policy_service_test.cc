// Policies on three simulated brokers.
#include <optional>

#include "common/base/error.h"
#include "tests/server/queues/service/queue_service_fixture.h"

namespace varve::server::policy_service_test {
namespace {

using PolicyServiceTest = QueueServiceTest;

SetPolicyRequest LengthPolicy(int64_t length) {
  SetPolicyRequest request;
  request.policy.set_name("p");
  request.policy.set_pattern("^q");
  queues::SetField(request.policy.mutable_definition(), "max-length")->set_integer(length);
  return request;
}

// -1 without a policy.
int64_t LimitOf(SimQueueClient& client, const std::string& queue) {
  const state::v1::QueueInfo info = client.Call(&QueueChannel::DescribeQueue, queue).value().info;
  return info.has_policy() ? info.policy().definition().entries(0).value().integer() : -1;
}

TEST_F(PolicyServiceTest, AnAnsweredChangeHoldsOnEveryBrokerAndAfterAFailover) {
  SimQueueClient admin(cluster_, 0);
  SimQueueClient client(cluster_, 1);
  for (int64_t round = 0; round < 40; ++round) {
    ASSERT_EQ(admin.Call(&QueueChannel::SetPolicy, LengthPolicy(round)).value(), round == 0);
    client.Declare(StrCat("q", round));
    ASSERT_EQ(LimitOf(client, StrCat("q", round)), round);
  }
  cluster_.node(2).Crash();
  for (int i = 0; i < 40; ++i) ASSERT_EQ(LimitOf(client, StrCat("q", i)), 39);
  ASSERT_EQ(client.Call(&QueueChannel::DeletePolicy, "p").status(), absl::OkStatus());
  for (int i = 0; i < 40; ++i) ASSERT_EQ(LimitOf(admin, StrCat("q", i)), -1);
  EXPECT_EQ(ReasonOf(admin.Call(&QueueChannel::DeletePolicy, "p").status()),
            Reason::UNKNOWN_POLICY);
}

// The broker that fails has the client too, so nobody repeats the request.
TEST_F(PolicyServiceTest, TheNextLeaderOfTheRoutesFinishesAChange) {
  for (int i = 0; i < 40; ++i) SimQueueClient(cluster_, 0).Declare(StrCat("q", i));
  int committed = 0;
  for (int64_t round = 0; round < 8; ++round) {
    cluster_.scheduler.RunFor(5 * kSecond);
    const size_t leader = cluster_.LeaderOf(std::string(kRoutesTopic), 0).value();
    std::optional<SimQueueClient> admin(std::in_place, cluster_, leader);
    admin->Call(&QueueChannel::ListPolicies, {}).IgnoreError();
    admin->channel().SetPolicy(LengthPolicy(round), [](const absl::StatusOr<bool>&) {});
    cluster_.scheduler.RunFor(round * round * 200 * kMicrosecond);
    admin.reset();
    cluster_.node(leader).Crash();
    cluster_.scheduler.RunFor(10 * kSecond);
    SimQueueClient client(cluster_, (leader + 1) % 3);
    const auto listed = client.Call(&QueueChannel::ListPolicies, {}).value();
    const int64_t limit = listed.empty() ? -1 : listed[0].definition().entries(0).value().integer();
    committed += limit == round ? 1 : 0;
    for (int i = 0; i < 40; ++i) ASSERT_EQ(LimitOf(client, StrCat("q", i)), limit) << round;
    cluster_.node(leader).Start();
    ASSERT_TRUE(cluster_.AwaitReady());
  }
  EXPECT_GT(committed, 0);
}

TEST_F(PolicyServiceTest, ALengthLimitPacesATopicFeedUntilItIsLifted) {
  ASSERT_TRUE(cluster_.CreateTopic("t", 1, 3).ok());
  SimQueueClient client(cluster_, 0);
  client.Declare("q", {{"x-varve-topic", "t"}});
  ASSERT_TRUE(client.Call(&QueueChannel::SetPolicy, LengthPolicy(2)).ok());
  cluster_.scheduler.RunFor(2 * kSecond);
  for (const std::string& value : Numbers(5)) ASSERT_TRUE(cluster_.Append("t", 0, value).ok());
  cluster_.scheduler.RunFor(3 * kSecond);
  EXPECT_EQ(StatisticsOf(client, "q").ready(), 2U);
  ASSERT_TRUE(client.Call(&QueueChannel::DeletePolicy, "p").ok());
  cluster_.scheduler.RunFor(3 * kSecond);
  EXPECT_EQ(StatisticsOf(client, "q").ready(), 5U);
}

TEST(PolicyBatchTest, SeveralPoliciesChangeAtOnce) {
  SimCluster cluster(7, 1);
  ASSERT_TRUE(cluster.AwaitReady());
  SimQueueClient client(cluster, 0);
  client.Declare("q");
  SetPolicyRequest request = LengthPolicy(1);
  request.together.push_back(LengthPolicy(9).policy);
  EXPECT_EQ(ReasonOf(client.Call(&QueueChannel::SetPolicy, request).status()),
            Reason::INVALID_POLICY);
  request.together[0].set_name("higher");
  request.together[0].set_priority(1);
  EXPECT_EQ(ReasonOf(client.Call(&QueueChannel::SetPolicy, request).status()), Reason::OK);
  EXPECT_EQ(LimitOf(client, "q"), 9);
}

}  // namespace
}  // namespace varve::server::policy_service_test
