// A client that knows one address of three brokers, after that broker has failed.
#include <grpcpp/version_info.h>
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <optional>
#include <set>
#include <string>

#include "client/demo/demo_cluster.h"
#include "tests/integration/consumer_fixture.h"

namespace varve::testing {
namespace {

TEST(ClientBootstrap, EveryKindOfClientGoesOnWithTheBrokersThatItHasLearnt) {
  const TempDirectory directory;
  demo::DemoCluster cluster(VarvedPath(), directory.path());
  ASSERT_EQ(cluster.Start(), "");
  // A Client for each, so that none profits from what another has learnt.
  const auto connect = [&] { return *Client::Create({.bootstrap = {cluster.address(0)}}); };
  Admin admin(connect());
  ASSERT_TRUE(admin.CreateTopic({.name = "t", .partitions = 3, .replication_factor = 3}).ok());
  QueueClient queues(connect());
  ASSERT_EQ(queues.Create({.name = "q"}).status().ToString(), "OK");
  QueueConsumer worker = *QueueConsumer::Create(connect(), {.queue = "q"});
  auto producer = *TransactionalProducer::Create(connect(), {.transactional_id = "id"});
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  Consumer consumer = *Consumer::Create(connect(), {.group = "g", .topics = {"t"}});
  ASSERT_TRUE(WaitUntil([&] { return consumer.Poll(milliseconds(20)).ok() && consumer.settled(); },
                        kPatience));

  cluster.Kill(0);
  for (uint32_t partition = 0; partition < 3; ++partition)
    ASSERT_TRUE(producer.Send({.topic = "t", .partition = partition, .value = "v"}).ok());
  ASSERT_EQ(producer.Commit(kPatience).ToString(), "OK");
  std::set<uint32_t> read;
  EXPECT_TRUE(WaitUntil(
      [&] {
        if (const auto records = consumer.Poll(milliseconds(50)); records.ok())
          for (const ReadRecord& record : *records) read.insert(record.partition);
        return read.size() == 3;
      },
      kPatience));
  EXPECT_EQ(consumer.Close(kPatience).ToString(), "OK");
  EXPECT_EQ(admin.DeleteTopic("t").ToString(), "OK");
  EXPECT_EQ(queues.Send("q", {.body = "job"}).ToString(), "OK");
  EXPECT_TRUE(WaitUntil(
      [&] {
        const auto jobs = worker.Poll(milliseconds(50));
        return jobs.ok() && !jobs->empty() && worker.Acknowledge(jobs->front()).ok();
      },
      kPatience));
}

TEST(ClientBootstrap, AChangeDoesNotFollowAHintToAFrozenController) {
  const TempDirectory directory;
  demo::DemoCluster cluster(VarvedPath(), directory.path());
  ASSERT_EQ(cluster.Start(), "");
  Admin first(*Client::Create({.bootstrap = {cluster.address(0)}}));
  ASSERT_EQ(first.CreateTopic({.name = "first"}).status().ToString(), "OK");
  const size_t controller = first.DescribeHealth().value().controller_node - 1;
  Admin admin(*Client::Create({.bootstrap = {cluster.address((controller + 1) % 3)}}));
  // This leaves a connection to the controller open.
  ASSERT_EQ(admin.CreateTopic({.name = "before"}).status().ToString(), "OK");

  ASSERT_EQ(kill(cluster.pid(controller), SIGSTOP), 0);
  siginfo_t stopped;
  ASSERT_EQ(waitid(P_PID, static_cast<id_t>(cluster.pid(controller)), &stopped, WSTOPPED), 0);
  EXPECT_EQ(admin.CreateTopic({.name = "after", .replication_factor = 1}).status().ToString(),
            "OK");
}

TEST(ClientBootstrap, AnOffsetLookupLeavesAFrozenLeaderForTheNewOne) {
  const TempDirectory directory;
  demo::DemoCluster cluster(VarvedPath(), directory.path());
  ASSERT_EQ(cluster.Start(), "");
  Admin first(*Client::Create({.bootstrap = {cluster.address(0)}}));
  ASSERT_TRUE(first.CreateTopic({.name = "t", .partitions = 1, .replication_factor = 3}).ok());
  uint32_t leader = 0;
  ASSERT_TRUE(WaitUntil(
      [&] {
        if (const auto topic = first.GetTopic("t"); topic.ok())
          leader = topic->partitions.at(0).leader_node;
        return leader != 0;
      },
      kPatience));
  // The timeout ends before a keepalive ping can fail.
  Admin admin(*Client::Create(
      {.bootstrap = {cluster.address(leader % 3)}, .request_timeout = milliseconds(25'000)}));
  const auto look_up = [&] {
    const auto answers = admin.ListOffsets({{{"t", 0}, StartPosition::End()}});
    return (answers.ok() ? answers->front().status : answers.status()).ToString();
  };
  // This leaves a connection to the leader open.
  ASSERT_EQ(look_up(), "OK");

  ASSERT_EQ(kill(cluster.pid(leader - 1), SIGSTOP), 0);
  siginfo_t stopped;
  ASSERT_EQ(waitid(P_PID, static_cast<id_t>(cluster.pid(leader - 1)), &stopped, WSTOPPED), 0);
  EXPECT_EQ(look_up(), "OK");
}

TEST_F(ConsumerTest, AnAddressMayBeAList) {
  const auto client =
      Client::Create({.bootstrap = {"127.0.0.1:1, " + broker_.address() + ",\r\n"}});
  EXPECT_EQ(Admin(*client).GetTopic("t").status().ToString(), "OK");
  EXPECT_EQ(Client::Create({.bootstrap = {"a:1,b"}}).status().message(),
            "bootstrap: \"b\" is not host:port");
  EXPECT_EQ(Client::Create({.bootstrap = {" , "}}).status().reason(), "INVALID_CONFIG");
}

TEST_F(ConsumerTest, AForkedChildIsToldOfTheForkAndCanExit) {
  std::optional<Producer> producer = *Producer::Create(Connect());
  ASSERT_TRUE(producer->SendSync({.topic = "t", .value = "parent"}).ok());
  const pid_t child = fork();
  if (child == 0) {
    alarm(20);
    const auto names_fork = [](const Status& status) {
      return !status.retryable() && status.message().find("fork") != std::string::npos;
    };
    const bool inherited = names_fork(producer->Send({.topic = "t", .value = "child"}));
    producer.reset();
    _exit(inherited && names_fork(Admin(Connect()).GetTopic("t").status()) ? 0 : 1);
  }
  int result = -1;
  ASSERT_EQ(waitpid(child, &result, 0), child);
  EXPECT_EQ(result, 0);
  EXPECT_TRUE(producer->SendSync({.topic = "t", .value = "parent"}).ok());
}

TEST_F(ConsumerTest, AChildThatIsForkedAfterTheLastClientWorksOrIsToldOfTheFork) {
  constexpr int kWorked = 0, kRefused = 1, kFailed = 2;
  const auto use_client = [this] {
    const Status status = Admin(Connect()).GetTopic("t").status();
    if (status.ok()) return kWorked;
    return status.message().find("fork") != std::string::npos ? kRefused : kFailed;
  };
  for (int round = 0; round < 5; ++round) {
    ASSERT_EQ(use_client(), kWorked);
    const pid_t child = fork();
    if (child == 0) {
      alarm(60);
      _exit(use_client());
    }
    EXPECT_EQ(use_client(), kWorked);
    int result = -1;
    ASSERT_EQ(waitpid(child, &result, 0), child);
    ASSERT_TRUE(WIFEXITED(result)) << "signal " << WTERMSIG(result);
    // The child of an early gRPC would share its parent's epoll descriptor.
    EXPECT_GE(WEXITSTATUS(result), GRPC_CPP_VERSION_MINOR < 60 ? kRefused : kWorked);
    EXPECT_NE(WEXITSTATUS(result), kFailed);
  }
}

}  // namespace
}  // namespace varve::testing
