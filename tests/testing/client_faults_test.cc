// Clients in trouble that a TestCluster brings about: killed brokers, answers that fail or come
// late, applications that stand still.
#include <gtest/gtest.h>
#include <varve/testing.h>
#include <varve/varve.h>

#include <atomic>
#include <chrono>
#include <future>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "tests/integration/support/wait_until.h"
#include "tests/testing/cluster_steps.h"

namespace varve::testing {
namespace {

using std::chrono::milliseconds;

// As in the guides. The client must learn the other brokers.
Client ClientOfOneAddress(const TestCluster& cluster) {
  return *Client::Create({.bootstrap = {cluster.bootstrap().front()}});
}

// Goes on asking for records, whatever comes, until `condition` holds.
template <class Condition>
bool PollUntil(Consumer& consumer, Condition condition, milliseconds patience = kPatience) {
  return WaitUntil([&] { return condition(consumer.Poll(milliseconds(50))); }, patience,
                   milliseconds(0));
}

// Each broker has its turn, whatever it leads and coordinates.
TEST(ClientFaults, AConsumerReadsOnWhenBrokersAreKilled) {
  TestCluster cluster = Started({.brokers = 3});
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 3);
  Producer producer = *Producer::Create(client);
  Consumer consumer = *Consumer::Create(client, {.group = "g", .topics = {"t"}});
  for (int broker = 1; broker <= 3; ++broker) {
    ExpectOk(cluster.KillBroker(broker));
    const std::string value = std::to_string(broker);
    ExpectOk(producer.SendSync({.topic = "t", .value = value}).status());
    const bool read = PollUntil(consumer, [&](const Result<Records>& records) {
      return records.ok() && !records->empty() && (*records)[records->size() - 1].value == value;
    });
    EXPECT_TRUE(read) << "without broker " << broker;
    ExpectOk(cluster.StartBroker(broker));
  }
  EXPECT_EQ(ValuesOf(client, "t"), (std::vector<std::string>{"1", "2", "3"}));
}

TEST(ClientFaults, ARecordWhoseAcknowledgementsAreLostIsThereOnce) {
  TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  Producer producer = *Producer::Create(client);
  ExpectOk(cluster.FailAnswers("Produce", 2));
  ExpectOk(producer.SendSync({.topic = "t", .value = "a"}).status());
  ExpectOk(producer.SendSync({.topic = "t", .value = "b"}).status());
  EXPECT_EQ(producer.stats().batches_resent, 2);
  EXPECT_EQ(producer.stats().duplicates_avoided, 1);
  EXPECT_EQ(ValuesOf(client, "t"), (std::vector<std::string>{"a", "b"}));
}

TEST(ClientFaults, AnAnswerThatComesTooLateLeavesTheOutcomeUnknown) {
  TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  Producer producer = *Producer::Create(client, {.delivery_timeout = milliseconds(3'000)});
  ExpectOk(producer.SendSync({.topic = "t", .value = "a"}).status());
  ExpectOk(cluster.DelayAnswers("Produce", 1, std::chrono::hours(1)));
  const Status late = producer.SendSync({.topic = "t", .value = "b"}).status();
  EXPECT_EQ(late.reason(), "OUTCOME_UNKNOWN") << late.ToString();
  EXPECT_EQ(ValuesOf(client, "t"), (std::vector<std::string>{"a", "b"}));
  // The status says what to ask for, and the partition knows.
  const auto detail = [&](const char* name) { return std::stoll(std::string(late.Detail(name))); };
  const auto known = Admin(client).DescribeProducer({"t", 0}, detail("producer_id"));
  ASSERT_TRUE(known.ok() && !known->batches.empty()) << known.status().ToString();
  EXPECT_EQ(known->batches.back().first_sequence, detail("first_sequence"));
  EXPECT_EQ(known->batches.back().base_offset, 1);
  ExpectOk(cluster.StopBroker(1));  // does not wait for it either
}

TEST(ClientFaults, AMemberIsFencedByAnAnswer) {
  TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  Consumer consumer = *Consumer::Create(client, {.group = "g", .topics = {"t"}});
  EXPECT_TRUE(PollUntil(consumer, [&](const auto&) { return consumer.assignment().size() == 1; }));
  ExpectOk(cluster.FailAnswers("Heartbeat", 1, "MEMBER_FENCED"));
  EXPECT_TRUE(PollUntil(consumer, [](const Result<Records>& records) {
    return records.status().reason() == "MEMBER_FENCED";
  }));
  EXPECT_EQ(consumer.stats().lost, 1);
}

// One partition is found later than the others: who stops at the end waits for it.
TEST(ClientFaults, AConsumerKnowsWhenItHasAllItsPartitions) {
  TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  ExpectOk(Admin(client).CreateTopic({.name = "t", .partitions = 3}).status());
  // The starts of the other two partitions come in one answer.
  ExpectOk(Admin(client).CreateOrResetOffsets("g", {{"t", {0}, StartPosition::Start()}}).status());
  ExpectOk(cluster.DelayAnswers("ListOffsets", 1, milliseconds(500)));
  Consumer consumer = *Consumer::Create(client, {.group = "g", .topics = {"t"}});
  bool some = false;
  EXPECT_TRUE(PollUntil(consumer, [&](const auto&) {
    const bool settled = consumer.settled();
    const size_t assigned = consumer.assignment().size();
    some = some || (assigned > 0 && assigned < 3);
    EXPECT_TRUE(!settled || assigned == 3) << assigned;
    return settled;
  }));
  EXPECT_TRUE(some) << "no partition came later than another";
}

TEST(ClientFaults, APartitionWhoseFirstCommitIsRefusedIsReadNevertheless) {
  TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  ExpectOk(Producer::Create(client)->SendSync({.topic = "t", .value = "a"}).status());
  ExpectOk(cluster.FailAnswers("CommitOffsets", 1, "REQUEST_TOO_LARGE"));
  Consumer consumer = *Consumer::Create(client, {.group = "g", .topics = {"t"}});
  EXPECT_TRUE(PollUntil(
      consumer, [](const Result<Records>& records) { return records.ok() && !records->empty(); }));
}

TEST(ClientFaults, FaultsOfNothingAreRefused) {
  TestCluster cluster = Started();
  for (const char* method : {"", "Heart", "Subscribe", "Consume", "ConsumeGroup"})
    EXPECT_EQ(cluster.FailAnswers(method, 1).reason(), "INVALID_REQUEST") << method;
  EXPECT_EQ(cluster.FailAnswers("Heartbeat", 1, "BAD_LUCK").reason(), "INVALID_REQUEST");
  EXPECT_EQ(cluster.KillBroker(2).reason(), "INVALID_REQUEST");
}

// Its heartbeats go on, but say that it makes no progress; it joins again when it asks for records.
void ExpectItsPartitionGoesOnWithoutIt(bool hangs_in_listener) {
  const TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  std::promise<void> end;
  const std::shared_future<void> ended = end.get_future().share();
  std::atomic<bool> assigned{false};
  std::atomic<bool> lost{false};
  ConsumerOptions options{.group = "g", .topics = {"t"}};
  options.session_timeout = options.progress_timeout = milliseconds(1'000);
  options.listener.assigned = [&](const auto&) {
    assigned = true;
    if (hangs_in_listener) ended.wait();
  };
  options.listener.lost = [&](const auto&) { lost = true; };
  Consumer still = *Consumer::Create(client, options);
  std::thread application([&] {
    PollUntil(still, [&](const auto&) { return assigned.load(); });
    ended.wait();
    PollUntil(still, [&](const auto&) { return lost.load(); });
  });
  EXPECT_TRUE(WaitUntil([&] { return assigned.load(); }, kPatience));

  Consumer next = *Consumer::Create(client, {.group = "g", .topics = {"t"}});
  EXPECT_TRUE(PollUntil(next, [&](const auto&) { return next.assignment().size() == 1; }));
  const auto members = [&] {
    const Result<GroupDescription> group = Admin(client).DescribeGroup("g");
    return group.ok() ? group->members.size() : 0;
  };
  EXPECT_FALSE(PollUntil(
      next, [&](const auto&) { return members() > 1; }, milliseconds(500)));
  EXPECT_FALSE(lost);
  end.set_value();
  application.join();
  EXPECT_TRUE(lost);
  EXPECT_TRUE(PollUntil(next, [&](const auto&) {
    static_cast<void>(still.Poll(milliseconds(0)));
    return members() == 2;
  }));
  EXPECT_EQ(next.stats().revoked, 0);
}

TEST(ClientFaults, AnApplicationThatAsksForNothingLosesItsPartitions) {
  ExpectItsPartitionGoesOnWithoutIt(/*hangs_in_listener=*/false);
}

TEST(ClientFaults, AListenerThatHangsLosesItsPartitions) {
  ExpectItsPartitionGoesOnWithoutIt(/*hangs_in_listener=*/true);
}

TEST(ClientFaults, CloseSaysThatTheLastCommitWasRefused) {
  TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  ExpectOk(Producer::Create(client)->SendSync({.topic = "t", .value = "a"}).status());
  for (const char* reason : {"UNKNOWN_MEMBER", "REQUEST_TOO_LARGE"}) {
    Consumer consumer = *Consumer::Create(client, {.group = reason,
                                                   .topics = {"t"},
                                                   .auto_commit = true,
                                                   .auto_commit_interval = std::chrono::hours(1)});
    const Records records = *consumer.Poll(kPatience);
    ASSERT_FALSE(records.empty());
    consumer.Finish(records);
    ExpectOk(cluster.FailAnswers("CommitOffsets", 1, reason));
    EXPECT_EQ(consumer.Close(kPatience).reason(), reason);
  }
}

TEST(ClientFaults, AStaticMemberThatWakesUpLeavesItsSuccessorAlone) {
  const TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  const ConsumerOptions options{.group = "g", .topics = {"t"}, .member = "m"};
  ConsumerOptions hasty = options;
  hasty.session_timeout = hasty.progress_timeout = milliseconds(1'000);
  Consumer former = *Consumer::Create(client, hasty);
  ASSERT_TRUE(PollUntil(former, [&](const auto&) { return !former.assignment().empty(); }));
  ASSERT_TRUE(WaitUntil([&] { return former.assignment().empty(); }, kPatience));
  Consumer next = *Consumer::Create(client, options);
  ASSERT_TRUE(PollUntil(next, [&](const auto&) { return !next.assignment().empty(); }));
  EXPECT_TRUE(
      PollUntil(former, [](const auto& got) { return got.status().reason() == "MEMBER_FENCED"; }));
  EXPECT_EQ(next.assignment().size(), 1u);
}

// Two topics of one partition: by ranges the first member gets both.
TEST(ClientFaults, MembersChooseTheAssignor) {
  const TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  CreateTopic(client, "u", 1);
  for (const bool range : {true, false}) {
    ConsumerOptions options{
        .group = range ? "range" : "uniform", .topics = {"t", "u"}, .member = "b"};
    options.assignor = range ? GroupAssignor::kRange : GroupAssignor::kUniform;
    Consumer last = *Consumer::Create(client, options);
    ASSERT_TRUE(PollUntil(last, [&](const auto&) { return last.assignment().size() == 2; }));
    options.member = "a";
    Consumer first = *Consumer::Create(client, options);
    EXPECT_TRUE(PollUntil(first, [&](const auto&) {
      return last.Poll(milliseconds(0)).ok() && first.assignment().size() == (range ? 2 : 1) &&
             last.assignment().size() == (range ? 0 : 1);
    })) << options.group;
  }
}

TEST(ClientFaults, AProducerAtWorkGetsToNewPartitions) {
  const TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  Producer producer = *Producer::Create(client);
  ExpectOk(producer.SendSync({.topic = "t", .value = "a"}).status());
  ExpectOk(Admin(client).AddPartitions("t", 2).status());
  EXPECT_TRUE(WaitUntil(
      [&] { return producer.SendSync({.topic = "t", .partition = 1, .value = "b"}).ok(); },
      kPatience));
  EXPECT_EQ(ValuesOf(client, "t"), (std::vector<std::string>{"a", "b"}));
}

TEST(ClientFaults, WhatWasReturnedBeforeTheMembershipEndedIsNotSaidToBeCommitted) {
  TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  ExpectOk(Producer::Create(client)->SendSync({.topic = "t", .value = "a"}).status());
  Consumer consumer = *Consumer::Create(client, {.group = "g",
                                                 .topics = {"t"},
                                                 .auto_commit = true,
                                                 .session_timeout = milliseconds(1'000),
                                                 .progress_timeout = milliseconds(1'000)});
  ASSERT_TRUE(PollUntil(consumer, [](const auto& got) { return got.ok() && !got->empty(); }));
  ASSERT_TRUE(WaitUntil([&] { return consumer.assignment().empty(); }, kPatience));
  EXPECT_EQ(consumer.Commit(kPatience).reason(), "PARTITION_NOT_HELD");
  EXPECT_EQ(consumer.Close(kPatience).reason(), "PARTITION_NOT_HELD");
}

TEST(ClientFaults, AConsumerThatIsDestroyedInACallbackStillCommits) {
  const TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  std::optional<Consumer> consumer = *Consumer::Create(client, {.group = "g", .topics = {"t"}});
  ASSERT_TRUE(PollUntil(*consumer, [&](const auto&) { return !consumer->assignment().empty(); }));
  std::atomic<int> reports = 0, at_destruction = -1;
  Admin(client).GetFeaturesAsync([&](const auto&) {
    consumer->CommitAsync({{{"t", 0}, 7}}, [&](const Status& status) {
      EXPECT_EQ(status.reason(), "OUTCOME_UNKNOWN");
      ++reports;
    });
    consumer.reset();
    at_destruction = reports.load();
  });
  const auto committed_and_left = [&] {
    const Result<GroupDescription> group = Admin(client).DescribeGroup("g");
    return group.ok() && group->members.empty() && group->partitions.at(0).committed == 7;
  };
  EXPECT_TRUE(WaitUntil(committed_and_left, kPatience));
  EXPECT_EQ(at_destruction, 1) << "no callback runs after the destructor";
  EXPECT_EQ(reports, 1);
}

TEST(ClientFaults, TheErrorOfAPositionDoesNotEndTheNextOne) {
  const TestCluster cluster = Started();
  const Client client = ClientOfOneAddress(cluster);
  CreateTopic(client, "t", 1);
  ExpectOk(Producer::Create(client)->SendSync({.topic = "t", .value = "a"}).status());
  Reader reader = *Reader::Create(client);
  ExpectOk(reader.Assign({{{"t", 0}, StartPosition::Start()}}));
  for (int i = 0; i < 300; ++i) {
    const Result<Records> records = reader.Poll(kPatience);
    ASSERT_TRUE(records.ok() && !records->empty()) << i << ": " << records.status().ToString();
    ExpectOk(reader.Seek({"t", 0}, StartPosition::Offset(7)));
    for (int k = 0; k < i; ++k) std::this_thread::yield();  // the error gets further each time
    ExpectOk(reader.Seek({"t", 0}, StartPosition::Offset(0)));
  }
}

}  // namespace
}  // namespace varve::testing
