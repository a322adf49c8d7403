// The coordinators of share groups on three brokers, reached from each of them.
#include <gtest/gtest.h>

#include "server/api/share_group_service.h"
#include "tests/support/server/group_cluster.h"

namespace varve::server::share_cluster_test {

class ShareClusterTest : public GroupCluster {
 protected:
  // `call(service, context, reply)` runs on the node.
  template <class T, class Call>
  absl::StatusOr<T> On(size_t node, Call call) {
    RequestContext context;
    context.listener = "sim";
    context.deadline = cluster.scheduler.Now() + 20 * kSecond;
    context.cancellation = std::make_shared<Cancellation>();
    std::optional<absl::StatusOr<T>> answer;
    call(cluster.node(node).broker().groups().share(), context,
         Reply<T>([&](absl::StatusOr<T> got) { answer = std::move(got); }));
    EXPECT_FALSE(answer.has_value()) << "answered from within the call";
    EXPECT_TRUE(cluster.scheduler.RunUntil([&] { return answer.has_value(); }, 30 * kSecond));
    return answer.value();
  }
  absl::StatusOr<GroupSettingsReply> Set(size_t node, const std::string& name,
                                         const std::string& value) {
    return On<GroupSettingsReply>(node, [&](auto& service, auto context, auto reply) {
      service.AlterSettings(context, {"g", {{{name, value}}}}, std::move(reply));
    });
  }
  ConsumerHeartbeatReply Join(const std::string& topic) {
    ConsumerHeartbeatRequest request;
    request.group = "g";
    request.id.member = "m";
    request.topics = {topic};
    return On<ConsumerHeartbeatReply>(Coordinator(),
                                      [&](auto& service, auto context, auto reply) {
                                        service.Heartbeat(context, request, std::move(reply));
                                      })
        .value();
  }
  ReadShareStateReply Read(size_t node, TopicPartition partition, uint64_t leader_epoch) {
    return On<ReadShareStateReply>(
               node,
               [&](auto& service, auto /*context*/, auto reply) {
                 service.ReadState({"g", {{partition, Term(leader_epoch)}}}, std::move(reply));
               })
        .value();
  }
  absl::Status Write(size_t node, const WriteShareStateRequest::Item& item) {
    const auto got = On<WriteShareStateReply>(node, [&](auto& service, auto, auto reply) {
      service.WriteState({"g", {item}}, std::move(reply));
    });
    return got.ok() ? got->results.at(0) : got.status();
  }
};

TEST_F(ShareClusterTest, EachBrokerTakesSettingsBeforeAnyGroupExists) {
  for (size_t node = 0; node < 3; ++node) {
    const std::string limit = std::to_string(6 + node);
    ASSERT_EQ(Set(node, "share.delivery.count.limit", limit).status(), absl::OkStatus());
    cluster.scheduler.RunFor(kSecond);
    const auto got =
        On<GroupSettingsReply>((node + 1) % 3, [](auto& service, auto context, auto reply) {
          service.GetSettings(context, {"g"}, std::move(reply));
        });
    EXPECT_EQ(got.value().overrides, (GroupOverrides{{"share.delivery.count.limit", limit}}));
  }
  EXPECT_EQ(ReasonOf(Set(0, "share.session.timeout.ms", "1000").status()), Reason::INVALID_CONFIG);
  cluster.node(Coordinator()).Crash(true);
  const size_t live = cluster.node(0).has_broker() ? 0 : 1;
  const auto listed = On<ConfiguredGroupsReply>(live, [](auto& service, auto context, auto reply) {
    service.ListConfiguredGroups(context, std::move(reply));
  });
  EXPECT_EQ(listed.value().groups, std::vector<std::string>{"g"});
}

TEST_F(ShareClusterTest, TheJoinFixesTheStartOffsets) {
  ASSERT_TRUE(Set(0, "share.assignment.interval.ms", "0").ok());
  for (const auto& [policy, start] : std::map<std::string, int64_t>{
           {"latest", 1}, {"earliest", 0}, {"by_duration:P99999D", 0}, {"by_duration:PT0S", 1}}) {
    const std::string topic = "t" + std::to_string(policy.size());
    ASSERT_TRUE(cluster.CreateTopic(topic, 1, 3).ok());
    ASSERT_TRUE(cluster.Append(topic, 0, "before").ok());
    ASSERT_TRUE(Set(0, "share.auto.offset.reset", policy).ok());
    cluster.scheduler.RunFor(kSecond);
    const ConsumerHeartbeatReply joined = Join(topic);
    ASSERT_EQ(joined.assignment.value().size(), 1u) << policy;
    ASSERT_TRUE(cluster.Append(topic, 0, "after").ok());
    EXPECT_EQ(Read(1, joined.assignment->front(), 1).results.at(0).progress.start, Offset(start))
        << policy;
  }
}

TEST_F(ShareClusterTest, AConfirmedWriteSurvivesItsCoordinator) {
  ASSERT_TRUE(Set(0, "share.partition.max.record.locks", "100").ok());
  cluster.scheduler.RunFor(kSecond);
  const TopicPartition partition = Join("orders").assignment.value().at(0);
  ShareProgress progress{Offset(0)};
  for (uint64_t round = 1; round <= 3; ++round) {
    const size_t victim = Coordinator();
    const size_t leader = (victim + 1) % 3;
    const ReadShareStateReply read = Read(leader, partition, round);
    EXPECT_EQ(read.settings.max_record_locks, 100u);
    EXPECT_EQ(read.results.at(0).progress, progress);
    const Offset start = progress.start + 5;
    progress = {start, {{start + 1, start + 3, StoredRecordState::kAcknowledged, 1}}};
    ASSERT_EQ(Write(leader, {partition, read.results[0].state_epoch, 1, progress}),
              absl::OkStatus());
    cluster.node(victim).Crash(true);
    cluster.scheduler.RunFor(5 * kSecond);
    EXPECT_EQ(Read(leader, partition, round).results.at(0).progress, progress);
    EXPECT_EQ(ReasonOf(Write(leader, {partition, read.results[0].state_epoch, 2, progress})),
              Reason::SHARE_STATE_FENCED);
    cluster.node(victim).Start();
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(kSecond);
  }
}

}  // namespace varve::server::share_cluster_test
