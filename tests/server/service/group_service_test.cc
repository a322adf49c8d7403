// Groups through the in-process service of one broker, and across its restarts.
#include <gtest/gtest.h>

#include "common/base/murmur2.h"
#include "common/base/strings.h"
#include "server/api/broker_metrics.h"
#include "tests/support/server/group_calls.h"
#include "tests/support/server/sim_broker.h"

namespace varve::server {
namespace {

class GroupServiceTest : public testing::Test {
 protected:
  GroupServiceTest() { broker.CreateTopic("orders", 4); }

  template <class Answer, class Request>
  absl::StatusOr<Answer> Ask(void (GroupService::*method)(RequestContext, Request, Reply<Answer>),
                             Request request) {
    return AskGroups(broker.scheduler, broker.broker().groups(), method, std::move(request));
  }
  absl::Status Beat(ServiceMember& member, Nanos max_wait = 0) {
    return member.Beat(
        [this](HeartbeatRequest request) {
          return Ask(&GroupService::Heartbeat, std::move(request));
        },
        max_wait);
  }
  Reason Commit(CommitOffsetsRequest request) {
    const auto reply = Ask(&GroupService::CommitOffsets, std::move(request));
    return ReasonOf(reply.ok() ? reply->results.at(0).status : reply.status());
  }
  // -1: none.
  Offset Committed(const std::string& topic, uint32_t partition) {
    const auto reply = Ask(&GroupService::FetchOffsets,
                           FetchOffsetsRequest{"g", {{topic, {}, {PartitionId(partition)}}}, {}});
    EXPECT_TRUE(reply.ok()) << reply.status();
    const FetchedOffset& got = reply->offsets.at(0);
    EXPECT_TRUE(got.status.ok()) << got.status;
    return got.committed ? got.committed->offset : Offset(-1);
  }
  SimBroker broker{1};
};

TEST_F(GroupServiceTest, AMemberReadsCommitsAndFindsItsOffsetAgain) {
  ServiceMember member("a", 1, {"orders"});
  ASSERT_TRUE(Beat(member).ok());
  EXPECT_EQ(member.assigned.size(), 4u);
  EXPECT_EQ(Committed("orders", 2), Offset(-1));
  EXPECT_EQ(Commit(member.CommitOf("orders", 2, 17)), Reason::OK);
  EXPECT_EQ(Committed("orders", 2), Offset(17));
  EXPECT_EQ(Commit(member.CommitOf("nowhere", 0, 1)), Reason::UNKNOWN_TOPIC);
  EXPECT_EQ(Commit(member.CommitOf("orders", 9, 1)), Reason::UNKNOWN_PARTITION);
  EXPECT_EQ(Commit(member.CommitOf("orders", 0, -1)), Reason::INVALID_REQUEST);
}

TEST_F(GroupServiceTest, OffsetsOfADeletedTopicAreNeitherDescribedNorFetched) {
  for (int round = 1; round <= 3; ++round) {
    CommitOffsetsRequest commit;
    commit.group = "g";
    commit.offsets.push_back({"orders", {}, PartitionId(0), Offset(round), "", 0});
    ASSERT_EQ(Commit(commit), Reason::OK);
    if (round == 3) break;
    ASSERT_TRUE(broker.Ask(kDeleteTopicCall, kDeletionOf("orders")).ok());
    broker.CreateTopic("orders", 1);
  }
  const auto described = Ask(&GroupService::DescribeGroup, DescribeGroupRequest{"g", {}});
  ASSERT_TRUE(described.ok()) << described.status();
  ASSERT_EQ(described->partitions.size(), 1u);
  EXPECT_EQ(described->partitions[0].committed.topic, "orders");
  const auto fetched = Ask(&GroupService::FetchOffsets, FetchOffsetsRequest{"g", {}, {}});
  ASSERT_TRUE(fetched.ok()) << fetched.status();
  ASSERT_EQ(fetched->offsets.size(), 1u);
  EXPECT_EQ(fetched->offsets[0].committed->offset, Offset(3));
}

TEST_F(GroupServiceTest, AfterARestartMembersGoOnAndOffsetsAreThere) {
  ServiceMember member("a", 1, {"orders"});
  ASSERT_TRUE(Beat(member).ok());
  ASSERT_EQ(Commit(member.CommitOf("orders", 2, 17)), Reason::OK);
  const GroupEpoch epoch = member.request.epoch;
  ASSERT_TRUE(broker.Restart([](SimFileSystem&) {}).ok());
  absl::Status beat;
  for (int i = 0; i < 100 && !(beat = Beat(member)).ok(); ++i)
    broker.scheduler.RunFor(10 * kMillisecond);
  EXPECT_TRUE(beat.ok()) << beat;
  EXPECT_EQ(member.request.epoch, epoch);
  EXPECT_EQ(member.assigned.size(), 4u);
  EXPECT_EQ(Committed("orders", 2), Offset(17));
}

TEST_F(GroupServiceTest, AHeartbeatWaitsUntilThereIsNews) {
  ServiceMember a("a", 1, {"orders"}), b("b", 2, {"orders"});
  ASSERT_TRUE(Beat(a).ok());
  const MonoTime began = broker.scheduler.Now();
  ASSERT_TRUE(Beat(a, 2 * kSecond).ok());
  EXPECT_GE(broker.scheduler.Now() - began, 2 * kSecond);
  EXPECT_LT(broker.scheduler.Now() - began, 3 * kSecond);

  std::optional<absl::StatusOr<HeartbeatReply>> news;
  HeartbeatRequest waiting = a.request;
  waiting.max_wait = 3 * kSecond;
  RequestContext context = broker.Context();
  broker.broker().groups().Heartbeat(std::move(context), waiting,
                                     [&](absl::StatusOr<HeartbeatReply> got) { news = got; });
  const MonoTime joined = broker.scheduler.Now();
  ASSERT_TRUE(Beat(b).ok());
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return news.has_value(); }, 10 * kSecond));
  EXPECT_LT(broker.scheduler.Now() - joined, 100 * kMillisecond);
  ASSERT_TRUE(news->ok() && (*news)->assignment) << news->status();
  EXPECT_EQ((*news)->assignment->at(0).partitions.size(), 2u);
}

TEST_F(GroupServiceTest, AHeartbeatThatWaitedBringsNoFormerSubscriptionBack) {
  ServiceMember a("a", 1, {"orders"});
  ASSERT_TRUE(Beat(a).ok());
  HeartbeatRequest waiting = a.request;
  waiting.subscription = a.wants;
  waiting.max_wait = 3 * kSecond;
  broker.broker().groups().Heartbeat(broker.Context(), waiting, [](const auto&) {});
  broker.scheduler.RunFor(100 * kMillisecond);
  a.request.subscription = a.wants;
  a.request.subscription->topics = {"none"};
  ASSERT_TRUE(Beat(a).ok());
  broker.scheduler.RunFor(100 * kMillisecond);
  ASSERT_TRUE(Beat(a).ok());
  EXPECT_TRUE(a.assigned.empty());
}

// Its session timeout is 10 s.
TEST_F(GroupServiceTest, NobodyWaitsForLongerThanTheSessionAllows) {
  ServiceMember a("a", 1, {"orders"});
  ASSERT_TRUE(Beat(a).ok());
  const MonoTime began = broker.scheduler.Now();
  for (int i = 0; i < 4; ++i) {
    const absl::Status beat = Beat(a, 60 * kSecond);
    ASSERT_TRUE(beat.ok()) << beat;
  }
  EXPECT_GT(broker.scheduler.Now() - began, 12 * kSecond);
  EXPECT_LT(broker.scheduler.Now() - began, 15 * kSecond);
}

// Together they would be more than a batch may have, and all that is in it would be refused: also
// the heartbeat of another group.
TEST_F(GroupServiceTest, ManyLargeSubscriptionsAreWrittenBatchByBatch) {
  std::string beside = "h";
  while (PartitionForKey(beside, kGroupsPartitions) != PartitionForKey("g", kGroupsPartitions))
    beside += "h";
  ServiceMember other("a", 1, {"orders"});
  other.request.group = beside;
  ASSERT_TRUE(Beat(other).ok());
  HeartbeatRequest join;
  join.group = "g";
  join.subscription = other.wants;
  for (int i = 0; i < 300; ++i)
    join.subscription->topics.insert(StrCat(i, std::string(200, 't')));  // 60 KiB
  std::vector<absl::Status> answers;
  const auto send = [&](const HeartbeatRequest& request) {
    broker.broker().groups().Heartbeat(
        broker.Context(), request,
        [&](const absl::StatusOr<HeartbeatReply>& got) { answers.push_back(got.status()); });
  };
  for (join.session = 1; join.session <= 200; ++join.session) {
    join.member = StrCat("m", join.session);
    send(join);
  }
  send(other.request);
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return answers.size() == 201; }, 60 * kSecond));
  for (const absl::Status& answer : answers) ASSERT_TRUE(answer.ok()) << answer;
}

TEST_F(GroupServiceTest, ASilentMemberGoesByItself) {
  ServiceMember a("a", 1, {"orders"}), b("b", 2, {"orders"});
  ASSERT_TRUE(Beat(a).ok());
  ASSERT_TRUE(Beat(b).ok());
  for (int i = 0; i < 12; ++i) {
    broker.scheduler.RunFor(kSecond);
    ASSERT_TRUE(Beat(b).ok());
  }
  EXPECT_EQ(b.assigned.size(), 4u);
  EXPECT_EQ(ReasonOf(Beat(a)), Reason::UNKNOWN_MEMBER);
}

// Its session timeout is 10 s.
TEST_F(GroupServiceTest, AMemberWhoseConnectionBreaksGoesSooner) {
  ServiceMember a("a", 1, {"orders"}), b("b", 2, {"orders"});
  a.wants.disconnect_timeout = 2 * kSecond;
  ASSERT_TRUE(Beat(a).ok());
  ASSERT_TRUE(Beat(b).ok());
  ASSERT_TRUE(Beat(a).ok());
  const auto wait = [&] {
    RequestContext context = broker.Context();
    const auto connection = context.cancellation;
    HeartbeatRequest waiting = a.request;
    waiting.max_wait = 3 * kSecond;
    broker.broker().groups().Heartbeat(std::move(context), waiting,
                                       [](const absl::StatusOr<HeartbeatReply>&) {});
    broker.scheduler.RunFor(100 * kMillisecond);
    return connection;
  };
  // It came back by another connection before the first one was known to be gone.
  const auto former = wait();
  const auto newer = wait();
  former->Cancel();
  broker.scheduler.RunFor(2500 * kMillisecond);
  ASSERT_TRUE(Beat(a).ok());
  newer->Cancel();  // was answered
  wait()->Cancel();
  broker.scheduler.RunFor(3 * kSecond);
  ASSERT_TRUE(Beat(b).ok());
  EXPECT_EQ(b.assigned.size(), 4u);
  EXPECT_EQ(ReasonOf(Beat(a)), Reason::UNKNOWN_MEMBER);
}

TEST_F(GroupServiceTest, NewTopicsAreNoticedWithoutAHeartbeat) {
  ServiceMember a("a", 1, {});
  a.wants.pattern = "or.*";
  ASSERT_TRUE(Beat(a).ok());
  ASSERT_EQ(a.assigned.size(), 4u);
  broker.CreateTopic("origins", 2);
  broker.scheduler.RunFor(kSecond);
  ASSERT_TRUE(Beat(a).ok());
  EXPECT_EQ(a.assigned.size(), 6u);
}

TEST_F(GroupServiceTest, GroupsAreListedDescribedAndDeleted) {
  for (const char* name : {"c", "a", "b"}) {
    CommitOffsetsRequest commit;
    commit.group = name;
    commit.offsets.push_back({"orders", {}, PartitionId(0), Offset(3), "m", 0});
    ASSERT_EQ(Commit(commit), Reason::OK);
  }
  auto page = Ask(&GroupService::ListGroups, GroupPageOf(2));
  ASSERT_TRUE(page.ok()) << page.status();
  ASSERT_EQ(page->groups.size(), 2u);
  EXPECT_EQ(page->groups[1].group, "b");
  page = Ask(&GroupService::ListGroups, GroupPageOf(2, page->next_page_token));
  ASSERT_TRUE(page.ok() && page->groups.size() == 1);
  EXPECT_EQ(page->groups[0].group, "c");
  EXPECT_TRUE(page->next_page_token.empty());

  ServiceMember member("m", 1, {"orders"});
  ASSERT_TRUE(Beat(member).ok());
  ASSERT_EQ(Commit(member.CommitOf("orders", 1, 5)), Reason::OK);
  auto described = Ask(&GroupService::DescribeGroup, DescribeGroupRequest{"g", {}});
  ASSERT_TRUE(described.ok()) << described.status();
  ASSERT_EQ(described->members.size(), 1u);
  EXPECT_EQ(described->members[0].client_id, "test");
  EXPECT_EQ(described->members[0].assigned.at(0).partitions.size(), 4u);
  ASSERT_EQ(described->partitions.size(), 4u);
  EXPECT_EQ(described->partitions[1].committed.committed->offset, Offset(5));
  EXPECT_EQ(described->partitions[1].member, "m");

  const auto remove = [&](const char* name) {
    return ReasonOf(Ask(&GroupService::DeleteGroup, GroupDeletionOf(name)).status());
  };
  EXPECT_EQ(remove("g"), Reason::GROUP_NOT_EMPTY);
  ASSERT_TRUE(Ask(&GroupService::LeaveGroup, LeaveGroupRequest{"g", "m", 1, {}}).ok());
  EXPECT_EQ(remove("g"), Reason::OK);
  EXPECT_EQ(remove("g"), Reason::UNKNOWN_GROUP);
  EXPECT_EQ(Committed("orders", 1), Offset(-1));
}

TEST_F(GroupServiceTest, ARebalanceOf100MembersStopsOnlyWhatMovesAndThatBriefly) {
  auto former = kDeletionOf("orders");
  ASSERT_TRUE(broker.Ask(kDeleteTopicCall, former).ok());
  broker.CreateTopic("orders", 1'000);
  WaitingMember::Log log;
  std::vector<std::unique_ptr<WaitingMember>> members;
  const auto join = [&] {
    members.push_back(std::make_unique<WaitingMember>(broker.scheduler, broker.broker().groups(),
                                                      StrCat("m", members.size()), log));
  };
  const auto shared = [&] {
    size_t assigned = 0;
    for (const auto& member : members) {
      if (member->assigned().size() < 1'000 / members.size()) return false;
      assigned += member->assigned().size();
    }
    return assigned == 1'000;
  };
  for (int i = 0; i < 99; ++i) join();
  ASSERT_TRUE(broker.scheduler.RunUntil(shared, 30 * kSecond));
  log = {};
  join();
  ASSERT_TRUE(broker.scheduler.RunUntil(shared, 30 * kSecond));
  EXPECT_EQ(log.stood_still.size(), 10u) << "what the new member has";
  for (const auto& [partition, time] : log.stood_still) EXPECT_LT(time, 100 * kMillisecond);
}

// --- Lag, and new beginnings

TEST_F(GroupServiceTest, LagIsInRecordsAndInTime) {
  for (int i = 0; i < 5; ++i) broker.Append("orders", 1, "x");
  broker.scheduler.RunFor(7 * kSecond);
  broker.Append("orders", 1, "x");
  ServiceMember member("m", 1, {"orders"});
  ASSERT_TRUE(Beat(member).ok());
  using Lag = std::pair<int64_t, int64_t>;  // records, seconds
  const auto lag = [&](uint32_t partition) {
    const auto described = Ask(&GroupService::DescribeGroup, DescribeGroupRequest{"g", {}});
    EXPECT_TRUE(described.ok()) << described.status();
    const DescribedPartition& p = described->partitions.at(partition);
    return Lag(p.lag_records.value_or(-1), p.lag / kSecond);
  };
  EXPECT_EQ(lag(0), Lag(0, 0)) << "it is empty";
  EXPECT_EQ(lag(1), Lag(6, 7));
  ASSERT_EQ(Commit(member.CommitOf("orders", 1, 5)), Reason::OK);
  EXPECT_EQ(lag(1), Lag(1, 0));
  ASSERT_EQ(Commit(member.CommitOf("orders", 1, 6)), Reason::OK);
  broker.scheduler.RunFor(3 * kSecond);
  EXPECT_EQ(lag(1), Lag(0, 0));
}

TEST_F(GroupServiceTest, OffsetsAreResetWhereTheyAreAskedToBe) {
  for (int i = 0; i < 4; ++i) broker.Append("orders", 1, "x");
  broker.scheduler.RunFor(5 * kSecond);
  const WallTime later = broker.scheduler.clock().Wall();
  for (int i = 0; i < 4; ++i) broker.Append("orders", 1, "x");
  CommitOffsetsRequest commit;
  commit.group = "g";
  commit.offsets.push_back({"orders", {}, PartitionId(1), Offset(3), "", 0});
  ASSERT_EQ(Commit(commit), Reason::OK);
  const auto reset = [&](const std::string& to, bool dry_run) {
    const auto reply =
        Ask(&GroupService::ResetOffsets, GroupResetOf("g", "orders", {1}, to, dry_run));
    EXPECT_EQ(ItemStatusOf(reply), absl::OkStatus());
    return std::pair(reply->results(0).former_offset(), reply->results(0).offset());
  };
  using Moved = std::pair<int64_t, int64_t>;
  EXPECT_EQ(reset("position { end: true }", true), Moved(3, 8));
  EXPECT_EQ(Committed("orders", 1), Offset(3)) << "a dry run changes nothing";
  EXPECT_EQ(reset("position { end: true }", false), Moved(3, 8));
  EXPECT_EQ(reset(StrCat("position { append_time_ms: ", later.value(), " }"), false), Moved(8, 4));
  EXPECT_EQ(reset("shift: -1", false), Moved(4, 3));
  EXPECT_EQ(reset(StrCat("shift: ", INT64_MAX), false), Moved(3, 8));
  EXPECT_EQ(reset(StrCat("shift: ", INT64_MIN), false), Moved(8, 0));
  EXPECT_EQ(reset("position { offset: 99 }", false), Moved(0, 8));
  EXPECT_EQ(reset("position { start: true }", false), Moved(8, 0));
  EXPECT_EQ(Committed("orders", 1), Offset(0));
}

TEST_F(GroupServiceTest, AResetSaysWhatItCannotDo) {
  const auto ask = [&](const char* topic, const std::string& to) {
    return Ask(&GroupService::ResetOffsets, GroupResetOf("g", topic, {}, to));
  };
  EXPECT_EQ(ReasonOf(ask("orders", "position { end: true }").status()), Reason::UNKNOWN_GROUP);
  ServiceMember member("m", 1, {"orders"});
  ASSERT_TRUE(Beat(member).ok());
  EXPECT_EQ(ReasonOf(ask("orders", "position { end: true }").status()), Reason::GROUP_NOT_EMPTY);
  ASSERT_TRUE(Ask(&GroupService::LeaveGroup, LeaveGroupRequest{"g", "m", 1, {}}).ok());
  EXPECT_EQ(ReasonOf(DecodeStatus(ask("nowhere", "position { end: true }")->results(0).error())),
            Reason::UNKNOWN_TOPIC);
  EXPECT_EQ(ReasonOf(ask("orders", "shift: 1").status()), Reason::INVALID_REQUEST);
  const auto shifted =
      Ask(&GroupService::ResetOffsets, GroupResetOf("g", "orders", {0, 1}, "shift: 1"));
  ASSERT_EQ(shifted->results_size(), 2);
  for (const auto& result : shifted->results())
    EXPECT_EQ(ReasonOf(DecodeStatus(result.error())), Reason::INVALID_REQUEST);
  EXPECT_EQ(ReasonOf(ask("orders", "").status()), Reason::INVALID_REQUEST) << "it has no target";
  EXPECT_EQ(Committed("orders", 0), Offset(-1));
}

// --- Metrics

TEST_F(GroupServiceTest, GroupsBeyondTheCapShareASeriesUntilAScrapeFindsAFreeOne) {
  NamedCells<GroupMetrics>& counts = broker.broker().metrics().groups;
  for (size_t i = 0; i < kMaxGroupSeries; ++i) (void)counts.Of(StrCat("someone's ", i));
  CommitOffsetsRequest commit;
  commit.group = "late";
  commit.offsets.push_back({"orders", {}, PartitionId(0), Offset(0), "", 0});
  ASSERT_EQ(Commit(commit), Reason::OK);
  EXPECT_EQ(counts.Rows().back().first, kOtherSeries);
  EXPECT_EQ(counts.Rows().back().second->commits.value(), 1u);
  const auto scrape = [&] {
    const auto seen = std::make_shared<std::vector<GroupSight>>();
    broker.broker().group_survey().Look([seen](uint32_t, const std::vector<GroupSight>& groups) {
      seen->insert(seen->end(), groups.begin(), groups.end());
    });
    EXPECT_TRUE(broker.scheduler.RunUntil([&] { return !seen->empty(); }, kSecond));
    return seen->at(0);
  };
  EXPECT_FALSE(scrape().own_series);
  EXPECT_FALSE(scrape().lag.has_value());

  counts.Forget("someone's 1");
  EXPECT_TRUE(scrape().lag.has_value());
  ASSERT_EQ(Commit(commit), Reason::OK);
  EXPECT_EQ(counts.Of("late")->commits.value(), 1u);
  EXPECT_EQ(counts.Rows().back().second->commits.value(), 1u) << "no count moves";
}

// --- The topic that they are kept in

TEST_F(GroupServiceTest, TheirTopicIsThereFromTheFirstUseAndNobodyElseWritesToIt) {
  const auto topics = [&](bool internal) {
    v1::ListTopicsRequest request;
    request.set_with_internal(internal);
    return broker.Ask(kListTopicsCall, request)->topics_size();
  };
  EXPECT_EQ(topics(true), 1) << "a cluster without groups has no place for them";
  ServiceMember member("a", 1, {"orders"});
  ASSERT_TRUE(Beat(member).ok());
  EXPECT_EQ(topics(true), 2);
  EXPECT_EQ(topics(false), 1);

  const std::string name(kGroupsTopic);
  ProduceRequest produce;
  produce.topic = name;
  produce.items.push_back({PartitionId(0), std::vector<PlainRecord>{PlainRecord{}}});
  EXPECT_EQ(ReasonOf(broker.Ask(&BrokerService::Produce, std::move(produce)).status()),
            Reason::INVALID_TOPIC_NAME);
  auto alter = AlterationOf(name, {{"retention.ms", "1"}});
  EXPECT_EQ(ReasonOf(broker.Ask(kAlterTopicCall, alter).status()), Reason::INVALID_TOPIC_NAME);
  EXPECT_EQ(ReasonOf(broker.Ask(kAddPartitionsCall, AdditionOf(name, 99)).status()),
            Reason::INVALID_TOPIC_NAME);
  EXPECT_EQ(ReasonOf(broker.Ask(kDeleteTopicCall, kDeletionOf(name)).status()),
            Reason::INVALID_TOPIC_NAME);
  const auto trimmed = broker.Ask(kDeleteRecordsCall, TrimRequestOf(name, std::nullopt));
  EXPECT_EQ(ReasonOf(ItemStatusOf(trimmed)), Reason::INVALID_TOPIC_NAME);
  auto create = CreationOf("@mine");
  EXPECT_EQ(ReasonOf(broker.Ask(kCreateTopicCall, create).status()), Reason::INVALID_TOPIC_NAME);
}

}  // namespace
}  // namespace varve::server
