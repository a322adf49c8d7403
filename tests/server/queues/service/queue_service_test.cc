// The queue service on three simulated brokers. tests/amqp covers what one client can see.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "tests/server/queues/service/queue_service_fixture.h"

namespace varve::server {
namespace {

using ::testing::ElementsAre;
using PublishKind = PublishOutcome::Kind;

TEST_F(QueueServiceTest, ListingCreatesNoInternalTopic) {
  SimQueueClient client(cluster_, 0);
  EXPECT_TRUE(client.Call(&QueueChannel::ListQueues, {}).value().queues.empty());
  EXPECT_EQ(ReasonOf(client.Call(&QueueChannel::DescribeQueue, "q").status()),
            Reason::UNKNOWN_QUEUE);
  EXPECT_EQ(cluster_.node(0).broker().catalogue().size(), 0U);
}

TEST_F(QueueServiceTest, ListsInPagesByPrefix) {
  SimQueueClient client(cluster_, 1);
  for (const char* name : {"a", "b", "b1", "b2", "c"}) client.Declare(name);
  const ListQueuesReply first = client.Call(&QueueChannel::ListQueues, {"b", "", 2}).value();
  ASSERT_EQ(first.queues.size(), 2U);
  EXPECT_EQ(first.queues[0].definition().name(), "b");
  EXPECT_TRUE(first.more);
  const ListQueuesReply last = client.Call(&QueueChannel::ListQueues, {"b", "b1", 2}).value();
  ASSERT_EQ(last.queues.size(), 1U);
  EXPECT_EQ(last.queues[0].definition().name(), "b2");
  EXPECT_FALSE(last.more);
}

TEST_F(QueueServiceTest, AnAnsweredBindingHoldsOnEveryBroker) {
  SimQueueClient admin(cluster_, 0);
  SimQueueClient second(cluster_, 1);
  SimQueueClient third(cluster_, 2);
  admin.Declare("q");
  const BindingSpec binding{"amq.fanout", "q", false, "", {}};
  for (int round = 0; round < 20; ++round) {
    const bool binds = round % 2 == 0;
    ASSERT_TRUE(admin.Call(binds ? &QueueChannel::Bind : &QueueChannel::Unbind, binding).ok());
    for (SimQueueClient* client : {&second, &third, &admin})
      EXPECT_EQ(client->Publish("amq.fanout", ""),
                binds ? PublishKind::kStored : PublishKind::kUnroutable);
  }
}

TEST_F(QueueServiceTest, ABrokerThatMissedARevocationDoesNotUseItsOldRoutes) {
  DeclareAndLocate("q");
  const size_t leader = cluster_.LeaderOf(std::string(kRoutesTopic), 0).value();
  SimQueueClient admin(cluster_, leader);
  SimQueueClient publisher(cluster_, (leader + 1) % 3);
  ASSERT_EQ(publisher.Publish("amq.fanout", ""), PublishKind::kUnroutable);
  cluster_.network.Cut(cluster_.node(leader).id(), cluster_.node((leader + 1) % 3).id());
  ASSERT_TRUE(admin.Call(&QueueChannel::Bind, {"amq.fanout", "q", false, "", {}}).ok());
  cluster_.network.Heal();
  EXPECT_EQ(publisher.Publish("amq.fanout", ""), PublishKind::kStored);
}

TEST_F(QueueServiceTest, AFailoverKeepsOrderAndRedeliversNothing) {
  const size_t leader = DeclareAndLocate("q");
  SimQueueClient consumer(cluster_, (leader + 1) % 3);
  SimQueueClient publisher(cluster_, (leader + 2) % 3);
  consumer.Consume("q");
  for (const std::string& body : Numbers(200)) {
    publisher.Send("", "q", body);
    cluster_.scheduler.RunFor(200 * kMicrosecond);
    if (body == "150") cluster_.node(leader).Crash();
  }
  EXPECT_EQ(consumer.Received(200), Numbers(200));
  cluster_.scheduler.RunFor(15 * kSecond);
  EXPECT_TRUE(consumer.Call(&QueueChannel::Settle, {{.multiple = true}}).ok());
  EXPECT_EQ(consumer.Received(200), Numbers(200));
  EXPECT_TRUE(consumer.seen->error.ok());
}

TEST_F(QueueServiceTest, AWrongClockOfTheNextLeaderExpiresNothing) {
  const size_t leader = DeclareAndLocate("q", {{"x-message-ttl", "60000"}});
  SimQueueClient client(cluster_, (leader + 1) % 3);
  client.Publish("", "q", "task");
  for (size_t node = 0; node < 3; ++node) {
    cluster_.node((leader + node) % 3).StepWall(86'400'000);
    cluster_.scheduler.RunFor(4 * kSecond);
    EXPECT_EQ(StatisticsOf(client, "q").ready(), 1U);
    cluster_.node((leader + node) % 3).StepWall(-86'400'000);
    cluster_.scheduler.RunFor(4 * kSecond);
  }
  cluster_.scheduler.RunFor(37 * kSecond);
  EXPECT_EQ(StatisticsOf(client, "q").counters().expired(), 1U);
}

// A broker numbers its calls from its wall clock.
TEST_F(QueueServiceTest, ABrokerThatRestartsWithAnEarlierClockHoldsUpNoBinding) {
  DeclareAndLocate("q");
  const size_t leader = cluster_.LeaderOf(std::string(kRoutesTopic), 0).value();
  SimNode& node = cluster_.node((leader + 1) % 3);
  std::optional<SimQueueClient> publisher;
  for (const int64_t jump_ms : {86'400'000, -86'400'000}) {
    publisher.reset();
    node.Stop();
    node.StepWall(jump_ms);
    node.Start();
    ASSERT_TRUE(cluster_.AwaitReady());
    publisher.emplace(cluster_, (leader + 1) % 3);
    ASSERT_EQ(publisher->Publish("amq.fanout", ""), PublishKind::kUnroutable);
  }
  SimQueueClient admin(cluster_, leader);
  EXPECT_EQ(admin.Call(&QueueChannel::Bind, {"amq.fanout", "q", false, "", {}}), absl::OkStatus());
}

// A packet takes at most 0.3 ms here, and the shortest timer of the service is 20 ms. The cluster
// has had no queue before, and the pauses outlast the lease on the routes.
TEST_F(QueueServiceTest, NoMessageOfALightLoadWaitsForATimer) {
  SimQueueClient consumer(cluster_, 1);
  consumer.Declare("q");
  ASSERT_TRUE(consumer.Call(&QueueChannel::Bind, {"amq.direct", "q", false, "key", {}}).ok());
  consumer.Consume("q");
  SimQueueClient publisher(cluster_, 2);
  for (uint64_t number = 1; number <= 600; ++number) {
    const MonoTime sent = cluster_.scheduler.Now();
    ASSERT_EQ(publisher.Publish("amq.direct", "key"), PublishKind::kStored);
    ASSERT_TRUE(consumer.Await([&] { return consumer.seen->deliveries.size() == number; }));
    EXPECT_LT(cluster_.scheduler.Now() - sent, 10 * kMillisecond) << "message " << number;
    consumer.channel().Settle({{.tag = number}}, nullptr);
    cluster_.scheduler.RunFor(number > 595 ? 7 * kSecond : 9 * kMillisecond);
  }
}

TEST_F(QueueServiceTest, AnAcknowledgementWaitsForTheNextCommitUnlessSomebodyWaitsForIt) {
  const size_t leader = DeclareAndLocate("q");
  SimQueueClient client(cluster_, (leader + 1) % 3);
  client.channel().SetPrefetch(PrefetchScope::kNewConsumers, 1);
  client.Consume("q");
  for (const std::string& body : Numbers(3)) client.Publish("", "q", body);
  client.Received(1);
  // With a backlog, the acknowledgement frees the prefetch at once.
  client.channel().Settle({{.tag = 1}}, nullptr);
  cluster_.scheduler.RunFor(10 * kMillisecond);
  EXPECT_EQ(client.seen->deliveries.size(), 2U);
  ASSERT_TRUE(client.Call(&QueueChannel::Settle, {{.tag = 2}}).ok());
  client.Received(3);
  // The last one is committed by the timer, so it survives the loss of both brokers that knew it.
  client.channel().Settle({{.tag = 3}}, nullptr);
  cluster_.scheduler.RunFor(2 * kMillisecond);
  cluster_.Isolate((leader + 1) % 3);
  cluster_.scheduler.RunFor(30 * kMillisecond);
  cluster_.node(leader).Crash();
  cluster_.node(leader).Start();
  ASSERT_TRUE(cluster_.scheduler.RunUntil([&] { return !client.seen->error.ok(); }, 40 * kSecond));
  SimQueueClient observer(cluster_, (leader + 2) % 3);
  EXPECT_EQ(StatisticsOf(observer, "q").counters().acknowledged(), 3U);
}

TEST_F(QueueServiceTest, ManyRefusalsDoNotWaitForHeartbeats) {
  DeclareAndLocate("q");
  SimQueueClient client(cluster_, 0);
  client.Publish("", "missing");
  const MonoTime began = cluster_.scheduler.Now();
  for (int i = 0; i < 13'000; ++i) client.Send("", "missing", "");
  ASSERT_TRUE(client.AwaitOutcomes());
  EXPECT_LT(cluster_.scheduler.Now() - began, 400 * kMillisecond);
}

TEST_F(QueueServiceTest, ADeadLetterIsRepeatedOnlyToTheTargetThatRefusedIt) {
  ASSERT_TRUE(cluster_.CreateTopic("audit", 1, 3).ok());
  SimQueueClient client(cluster_, 0);
  client.Declare("open");
  client.Declare("full", {{"x-max-length", "1"},
                          {"x-overflow", "reject-publish-dlx"},
                          {"x-dead-letter-exchange", ""},
                          {"x-dead-letter-routing-key", "open"}});
  DeclareAndLocate("q", {{"x-max-length", "0"}, {"x-dead-letter-exchange", "amq.fanout"}});
  for (const std::string target : {"open", "full", "varve.topic.audit"}) {
    const BindingSpec binding{"amq.fanout", target, target.starts_with("varve."), "", {}};
    ASSERT_TRUE(client.Call(&QueueChannel::Bind, binding).ok());
  }
  client.Publish("", "full", "old");
  for (const std::string& body : Numbers(2)) client.Publish("", "q", body);
  cluster_.scheduler.RunFor(4 * kSecond);
  EXPECT_EQ(StatisticsOf(client, "q").outbound(), 2U);
  EXPECT_EQ(StatisticsOf(client, "q").refused_dead_letters(), 2U);
  EXPECT_EQ(StatisticsOf(client, "q").dead_letter_refusal(),
            "queue \"full\" is at its length limit");
  client.Consume("full");
  EXPECT_THAT(client.Received(3), ElementsAre("old", "0", "1"));
  EXPECT_EQ(StatisticsOf(client, "q").outbound(), 0U);
  EXPECT_EQ(StatisticsOf(client, "open").ready(), 2U);
  EXPECT_EQ(cluster_.ReadAll("audit", 0).value(), Numbers(2));
}

TEST_F(QueueServiceTest, ARecordWithAHeaderNamedCcBecomesADeadLetterLikeAnyOther) {
  ASSERT_TRUE(cluster_.CreateTopic("mail", 1, 3).ok());
  SimQueueClient client(cluster_, 0);
  client.Declare("dead");
  client.Declare("q", {{"x-varve-topic", "mail"},
                       {"x-message-ttl", "0"},
                       {"x-dead-letter-exchange", "amq.fanout"}});
  ASSERT_TRUE(client.Call(&QueueChannel::Bind, {"amq.fanout", "dead", false, "", {}}).ok());
  PlainRecord record;
  record.value = "letter";
  record.headers = {{"CC", "ann@example.com"}, {"BCC", "bob@example.com"}};
  Produce("mail", {record});
  client.Consume("dead");
  EXPECT_THAT(client.Received(1), ElementsAre("letter"));
}

TEST_F(QueueServiceTest, AFeedCopiesTinyRecordsInSmallSteps) {
  const std::string topic(200, 't'), queue(255, 'q');
  ASSERT_TRUE(cluster_.CreateTopic(topic, 1, 3).ok());
  SimQueueClient client(cluster_, 0);
  client.Declare(queue,
                 {{"x-varve-topic", topic}, {"x-varve-content-type", std::string(255, 'c')}});
  std::vector<PlainRecord> records(9'000);
  for (size_t i = 0; i < records.size(); ++i) records[i].value = StrCat(i);
  Produce(topic, std::move(records));
  cluster_.scheduler.RunFor(3 * kSecond);
  EXPECT_EQ(StatisticsOf(client, queue).ready(), 2'000U);
  client.Consume(queue);
  EXPECT_TRUE(client.Received(9'000) == Numbers(9'000));
}

TEST_F(QueueServiceTest, AFollowerWithLittleSpaceBlocksPublishersUntilItHasMoreOrStops) {
  const size_t leader = DeclareAndLocate("q");
  const size_t follower = (leader + 1) % 3;
  SimQueueClient client(cluster_, leader);
  for (const bool stops : {false, true}) {
    SetFreeSpace(follower, 4 << 20);
    cluster_.scheduler.RunFor(kSecond);
    client.Send("", "q", "");
    ASSERT_TRUE(client.Await([&] { return client.seen->blocked; }));
    stops ? cluster_.node(follower).Crash() : SetFreeSpace(follower, uint64_t{1} << 40);
    ASSERT_TRUE(client.AwaitOutcomes());
    EXPECT_EQ(client.seen->outcomes.back().kind, PublishKind::kStored);
    EXPECT_FALSE(client.seen->blocked);
  }
}

TEST_F(QueueServiceTest, RestartsOfOtherBrokersLeaveFewSegments) {
  DeclareAndLocate("q");
  SimQueueClient(cluster_, 0).Publish("", "q", "kept");
  for (size_t restart = 0; restart < 10; ++restart) {
    cluster_.node(1 + restart % 2).Crash();
    cluster_.scheduler.RunFor(5 * kSecond);
    cluster_.node(1 + restart % 2).Start();
    ASSERT_TRUE(cluster_.AwaitReady());
    cluster_.scheduler.RunFor(45 * kSecond);
  }
  for (uint64_t partition = 0; partition < 16; ++partition)
    cluster_.OnReplica(0, GroupId(kFirstQueuesPartition.value() + partition),
                       [](Partition* replica) { EXPECT_LE(replica->log().Segments().size(), 4U); });
  SimQueueClient client(cluster_, 0);
  client.Consume("q");
  EXPECT_THAT(client.Received(1), ElementsAre("kept"));
}

TEST_F(QueueServiceTest, AnEmptyQueueDoesNotKeepASharedPrefetch) {
  SimQueueClient client(cluster_, 0);
  client.channel().SetPrefetch(PrefetchScope::kChannel, 1);
  for (const char* queue : {"empty", "busy"}) {
    client.Declare(queue);
    client.Consume(queue);
  }
  for (const std::string& body : Numbers(5)) client.Publish("", "busy", body);
  EXPECT_EQ(client.Received(1), Numbers(1));
  client.channel().SetPrefetch(PrefetchScope::kChannel, 3);
  EXPECT_EQ(client.Received(3), Numbers(3));
  client.channel().SetPrefetch(PrefetchScope::kChannel, 1);
  client.channel().Settle({{.tag = 2, .multiple = true}}, nullptr);
  EXPECT_EQ(client.Received(3), Numbers(3));
  client.channel().Settle({{.tag = 3}}, nullptr);
  EXPECT_EQ(client.Received(4), Numbers(4));
}

TEST_F(QueueServiceTest, APublisherThatIsTooFarAheadPausesAndResumes) {
  SimQueueClient client(cluster_, 0);
  client.Declare("q");
  int sent = 1;
  while (client.Send("", "q", std::string(1 << 20, 'x'))) ASSERT_LT(++sent, 10);
  EXPECT_EQ(client.seen->resumes, 0);
  ASSERT_TRUE(client.AwaitOutcomes());
  EXPECT_EQ(client.seen->resumes, 1);
}

TEST_F(QueueServiceTest, FullDisksBlockPublishersAndLetConsumersFinish) {
  SimQueueClient client(cluster_, 0);
  client.Declare("q");
  client.Publish("", "q", "0");
  const auto set_free_space = [this](uint64_t bytes) {
    for (size_t i = 0; i < cluster_.size(); ++i) SetFreeSpace(i, bytes);
    cluster_.scheduler.RunFor(3 * kSecond);
  };
  set_free_space(4 << 20);
  for (const char* body : {"1", "2"}) client.Send("", "q", body);
  ASSERT_TRUE(client.Await([&] { return client.seen->blocked; }));
  client.Consume("q");
  EXPECT_EQ(client.Received(1), Numbers(1));
  EXPECT_TRUE(client.Call(&QueueChannel::Settle, {{.tag = 1}}).ok());
  set_free_space(uint64_t{1} << 40);
  EXPECT_EQ(client.Received(3), Numbers(3));
  EXPECT_FALSE(client.seen->blocked);
  EXPECT_EQ(client.seen->outcomes.back().kind, PublishKind::kStored);
}

TEST_F(QueueServiceTest, AMessageThatItsTopicCannotTakeFailsThePublish) {
  ASSERT_TRUE(cluster_.CreateTopic("events", 1, 3).ok());
  SimQueueClient client(cluster_, 0);
  EXPECT_EQ(client.Publish("varve.topic.events", "", std::string(2 << 20, 'x')),
            PublishKind::kFailed);
  EXPECT_EQ(ReasonOf(client.seen->outcomes.back().error), Reason::MESSAGE_TOO_LARGE);
  EXPECT_EQ(client.Publish("varve.topic.@queues", ""), PublishKind::kFailed);
}

TEST_F(QueueServiceTest, RedriveReturnsDeadLettersAndLeavesTheRest) {
  SimQueueClient client(cluster_, 0);
  client.Declare("dead");
  client.Declare("q", {{"x-dead-letter-exchange", ""}, {"x-dead-letter-routing-key", "dead"}});
  client.Publish("", "dead", "no history");
  client.Publish("", "q", "task");
  client.Consume("q");
  client.Received(1);
  client.channel().Settle({{Settlement::Kind::kReject, 1}}, nullptr);
  cluster_.scheduler.RunFor(kSecond);
  const RedriveReply redriven = client.Call(&QueueChannel::Redrive, {"dead", "", 0}).value();
  EXPECT_EQ(redriven.moved, 1U);
  EXPECT_EQ(redriven.skipped, 1U);
  EXPECT_THAT(client.Received(2), ElementsAre("task", "task"));
  const auto left = client.Call(&QueueChannel::Peek, {"dead", 10}).value();
  ASSERT_EQ(left.size(), 1U);
  EXPECT_EQ(left[0].earlier_deliveries, 0U);
}

TEST_F(QueueServiceTest, MessagesPassThroughATopicOnceWhileEachBrokerFailsInTurn) {
  ASSERT_TRUE(cluster_.CreateTopic("events", 1, 3).ok());
  DeclareAndLocate("q", {{"x-varve-topic", "events"}});
  size_t next = 0;
  for (size_t victim = 0; victim < 3; ++victim) {
    SimQueueClient publisher(cluster_, (victim + 1) % 3);
    for (int i = 0; i < 40; ++i) {
      publisher.Send("varve.topic.events", "key", StrCat(next++));
      cluster_.scheduler.RunFor(kMillisecond);
      if (i == 30) cluster_.node(victim).Crash();
    }
    ASSERT_TRUE(publisher.AwaitOutcomes());
    cluster_.node(victim).Start();
    cluster_.scheduler.RunFor(5 * kSecond);
  }
  EXPECT_EQ(cluster_.ReadAll("events", 0).value(), Numbers(next));
  SimQueueClient consumer(cluster_, 0);
  consumer.Consume("q");
  EXPECT_EQ(consumer.Received(next), Numbers(next));
}

TEST_F(QueueServiceTest, AQueueCountsTheRecordsThatItsTopicDeletedBeforeItCopiedThem) {
  ASSERT_TRUE(cluster_.CreateTopic("events", 1, 3).ok());
  SimQueueClient client(cluster_, 0);
  DeclareQueueRequest request;
  request.definition.set_name("q");
  queues::SetField(request.definition.mutable_arguments(), "x-varve-topic")->set_text("events");
  queues::SetField(request.definition.mutable_arguments(), "x-max-length")->set_integer(1);
  ASSERT_TRUE(client.Call(&QueueChannel::DeclareQueue, request).ok());
  for (const std::string& body : Numbers(6)) {
    ASSERT_TRUE(cluster_.Append("events", 0, body).ok());
    if (body == "0") cluster_.scheduler.RunFor(3 * kSecond);
  }
  const auto trim = TrimRequestOf("events", Offset(3));
  ASSERT_TRUE(cluster_.Ask(cluster_.LeaderOf("events", 0).value(), kDeleteRecordsCall, trim).ok());
  ASSERT_EQ(client.Call(&QueueChannel::Get, {"q", true}).value().deliveries.size(), 1U);
  cluster_.scheduler.RunFor(3 * kSecond);
  client.Consume("q");
  EXPECT_THAT(client.Received(3), ElementsAre("3", "4", "5"));
  const auto described = client.Call(&QueueChannel::DescribeQueue, "q").value();
  EXPECT_EQ(described.info.statistics().counters().topic_records_lost(), 2U);
}

TEST_F(QueueServiceTest, AQueueFromTheLatestRecordSkipsOlderOnes) {
  ASSERT_TRUE(cluster_.CreateTopic("events", 2, 3).ok());
  ASSERT_TRUE(cluster_.Append("events", 1, "old").ok());
  cluster_.scheduler.RunFor(kSecond);
  SimQueueClient client(cluster_, 0);
  client.Declare("q", {{"x-varve-topic", "events"}, {"x-varve-topic-start", "latest"}});
  ASSERT_TRUE(cluster_.Append("events", 1, "new").ok());
  client.Consume("q");
  EXPECT_THAT(client.Received(1), ElementsAre("new"));
}

}  // namespace
}  // namespace varve::server
