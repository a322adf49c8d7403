#include "server/api/slow_requests.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "server/api/throttle.h"
#include "tests/server/security/security_fixture.h"
#include "tests/support/recorded_events.h"

namespace varve::server::slow_requests_test {
namespace {

using Values = std::vector<std::string>;

class SlowRequestsTest : public SecurityFixture {
 protected:
  SlowRequestsTest() { gate_.SetEvents(recorded_); }

  static Requester Named(const std::string& id) {
    Requester client;
    client.client_id = id;
    return client;
  }
  // The values of a field in all events that have it.
  [[nodiscard]] Values Reported(std::string_view name) const {
    Values values;
    for (const Event& event : recorded_.Named("slow_request"))
      for (const EventField& field : event.fields)
        if (field.name == name) values.push_back(field.value);
    return values;
  }
  size_t CountThrottled() { return slow_.Throttled(security_.quotas()).size(); }

  RecordedEvents recorded_;
  SlowRequests& slow_ = gate_.slow_requests();
};

TEST_F(SlowRequestsTest, NeitherOneClientNorOneCauseHidesTheOthers) {
  const SlowRequest on_disk{"produce", {.queue = kSecond, .disk = 2 * kSecond}};
  for (int i = 0; i < 100; ++i) slow_.Report(Named("busy"), on_disk);
  EXPECT_EQ(Reported("cause"), Values{"disk"});
  EXPECT_EQ(Reported("queue_ms"), Values{"1000"});
  for (int i = 0; i < 100; ++i) slow_.Report(Named(StrCat(i)), on_disk);
  EXPECT_EQ(Reported("cause").size(), 10U);
  slow_.Report(Named("busy"), {"produce", {.queue = kSecond}});
  EXPECT_EQ(Reported("cause").back(), "queue");
  scheduler_.RunFor(SlowRequests::kReportInterval);
  slow_.Report(Named("busy"), on_disk);
  EXPECT_EQ(Reported("omitted"), (Values{"99", "91"}));
}

TEST_F(SlowRequestsTest, ACommitBlamesOnlyTheLeadersDisk) {
  slow_.Configure(kSecond, NodeId(1), [] { return kMillisecond; });
  slow_.NoteDiskLatency(NodeId(2), 2 * kSecond);
  slow_.ReportCommit(Named("a"), {.name = "publish", .broker = NodeId(1)}, 3 * kSecond);
  slow_.ReportCommit(Named("b"), {.name = "publish", .broker = NodeId(2)}, 3 * kSecond);
  scheduler_.RunFor(10 * kSecond);  // Broker 2 has died.
  slow_.ReportCommit(Named("c"), {.name = "publish"}, 3 * kSecond);
  EXPECT_EQ(Reported("cause"), (Values{"replication", "disk", "replication"}));
}

TEST_F(SlowRequestsTest, ARequestThatWaitsForSeveralSyncsBlamesTheDisk) {
  slow_.Configure(kSecond, NodeId(1), [] { return kSecond; });
  slow_.NoteDiskLatency(NodeId(2), kMillisecond);
  for (int syncs = 1; syncs <= 6; ++syncs)
    slow_.ReportCommit(Named(StrCat(syncs)), {.name = "get"}, syncs * kSecond + kMillisecond);
  EXPECT_EQ(Reported("cause"), Values(6, "disk"));
}

TEST_F(SlowRequestsTest, ASingleBrokerDoesNotBlameOtherReplicas) {
  slow_.Configure(kSecond, NodeId(1), [] { return kMillisecond; });
  slow_.ReportCommit(Named("a"), {.name = "get"}, 3 * kSecond);
  EXPECT_EQ(Reported("cause"), Values{"queue"});
}

TEST_F(SlowRequestsTest, ShortQuotaDelaysAddUpAndAreForgotten) {
  const Throttle throttle(gate_, NewUser("ann"), Traffic::kProduce);
  ASSERT_EQ(Apply(ChangeOf(QuotaRequestOf({"ann", 1000}))), Reason::OK);
  ASSERT_EQ(throttle.Charge(1000), 0);
  EXPECT_EQ(CountThrottled(), 0U);
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(Reported("cause"), Values{});
    throttle.Charge(100);
    scheduler_.RunFor(throttle.Pause());
  }
  EXPECT_EQ(Reported("quota_ms"), Values{"1000"});
  EXPECT_EQ(CountThrottled(), 1U);
  scheduler_.RunFor(SlowRequests::kThrottleMemory);
  EXPECT_EQ(CountThrottled(), 0U);
}

TEST_F(SlowRequestsTest, TheListOfThrottledClientsIsBounded) {
  RequestContext ann = NewUser("ann");
  ASSERT_EQ(Apply(ChangeOf(QuotaRequestOf({"ann", 1000}))), Reason::OK);
  for (size_t i = 0; i <= SlowRequests::kMaxThrottledClients; ++i) {
    ann.client_id = StrCat(i);
    Throttle(gate_, ann, Traffic::kProduce).Charge(2000);
  }
  EXPECT_EQ(CountThrottled(), SlowRequests::kMaxThrottledClients);
}

}  // namespace
}  // namespace varve::server::slow_requests_test
