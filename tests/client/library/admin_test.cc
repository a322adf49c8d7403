// Admin against a broker in memory, and without any.
#include <gtest/gtest.h>

#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "tests/client/support/fake_broker.h"
#include "tests/server/listeners/peer/unhelpful_sockets.h"
#include "varve/varve.h"

namespace varve::testing {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// What the callback that `start` gets is told. Being told again would end the process.
template <class R, class Start>
R AnswerOf(const Start& start) {
  const auto answer = std::make_shared<std::promise<R>>();
  std::future<R> future = answer->get_future();
  start([answer](const R& result) { answer->set_value(result); });
  if (future.wait_for(kPatience) == std::future_status::ready) return future.get();
  return Status(StatusParts{.reason = "NOT_ANSWERED"});
}

class AdminTest : public ::testing::Test {
 protected:
  static Admin Make(std::vector<std::string> bootstrap) {
    return Admin(*Client::Create({.bootstrap = std::move(bootstrap),
                                  .retry_backoff = milliseconds(1),
                                  .retry_backoff_max = milliseconds(5)}));
  }
  // Connecting takes for ever rather than to fail.
  static Client Patient(const std::string& bootstrap, milliseconds request_timeout = seconds(30)) {
    return *Client::Create({.bootstrap = {bootstrap},
                            .request_timeout = request_timeout,
                            .retry_backoff = seconds(20),
                            .retry_backoff_max = seconds(20)});
  }
  FakeBroker broker_;
  server::BlackHole silent_;
};

TEST_F(AdminTest, AWriteIsRepeatedWhileTheControllerChanges) {
  broker_.FailTopicCalls(Reason::OFFSET_NOT_AVAILABLE);
  const auto created = Make({broker_.address()}).CreateTopic({.name = "t"});
  EXPECT_EQ(created.status().reason(), "OFFSET_NOT_AVAILABLE");
  EXPECT_GT(broker_.counters().topic_calls, 1u);
}

TEST_F(AdminTest, ADeletionOfRecordsIsRepeatedWhileTheLeaderChanges) {
  Admin admin = Make({broker_.address()});
  for (const Reason reason : {Reason::LEADER_UNKNOWN, Reason::OFFSET_NOT_AVAILABLE,
                              Reason::PROPOSAL_LOST, Reason::SHUTTING_DOWN}) {
    broker_.FailNextDeletion(reason);
    const Result<int64_t> start = admin.DeleteRecords({"t", 0}, 7);
    EXPECT_TRUE(start.ok() && *start == 7) << start.status().ToString();
  }
}

TEST_F(AdminTest, ADeletionOfRecordsIsRepeatedWhileTheBrokerRestarts) {
  Admin admin = Make({broker_.address()});
  for (const Reason reason : {Reason::SHUTTING_DOWN, Reason::STARTING}) {
    broker_.RefuseDeletions(reason, 12);
    const Result<int64_t> start = admin.DeleteRecords({"t", 0}, 7);
    EXPECT_TRUE(start.ok() && *start == 7) << start.status().ToString();
  }
}

TEST_F(AdminTest, ADeletionOfRecordsTurnsFromABrokerThatStopsAndLogsTheRetry) {
  FakeBroker stopping;
  stopping.RefuseDeletions(Reason::SHUTTING_DOWN, 100'000);
  std::promise<std::string> logged;
  std::once_flag once;
  ClientOptions options{.bootstrap = {stopping.address(), broker_.address()}};
  options.log = [&](LogLevel, std::string_view text) {
    if (text.starts_with("the deletion"))
      std::call_once(once, [&] { logged.set_value(std::string(text)); });
  };
  broker_.FailNextDeletion(Reason::LEADER_UNKNOWN);
  Admin admin(*Client::Create(options));
  const Result<int64_t> start = admin.DeleteRecords({"t", 0}, 7);
  EXPECT_TRUE(start.ok() && *start == 7) << start.status().ToString();
  std::future<std::string> line = logged.get_future();
  ASSERT_EQ(line.wait_for(kPatience), std::future_status::ready);
  EXPECT_EQ(line.get(),
            "the deletion of records in partition 0 of topic \"t\" is retried: as the test asks");
}

TEST_F(AdminTest, ADeletionOfRecordsThatOutlivesItsClientHasAnUnknownOutcome) {
  broker_.RefuseDeletions(Reason::SHUTTING_DOWN, 100'000);
  const auto start = AnswerOf<Result<int64_t>>([&](auto done) {
    Admin(*Client::Create({.bootstrap = {broker_.address()}}))
        .DeleteRecordsAsync({"t", 0}, 7, done);
  });
  EXPECT_EQ(start.status().reason(), "OUTCOME_UNKNOWN");
}

TEST_F(AdminTest, ADeletionOfRecordsIsNotRepeatedAfterAnUnknownOutcomeOrALastingRefusal) {
  Admin admin = Make({broker_.address()});
  for (const Reason reason :
       {Reason::DEADLINE_EXCEEDED, Reason::NO_SPACE, Reason::OFFSET_OUT_OF_RANGE}) {
    const std::string_view expected =
        reason == Reason::DEADLINE_EXCEEDED ? "OUTCOME_UNKNOWN" : InfoOf(reason).name;
    broker_.FailNextDeletion(reason);
    EXPECT_EQ(admin.DeleteAllRecords({"t", 0}).status().reason(), expected);
    broker_.RefuseDeletions(reason, 1);
    EXPECT_EQ(admin.DeleteAllRecords({"t", 0}).status().reason(), expected);
  }
}

TEST_F(AdminTest, TopicsAreCreatedDescribedListedAndDeleted) {
  Admin admin = Make({broker_.address()});
  for (const char* name : {"e", "c", "a", "d", "b"}) {
    const auto created = admin.CreateTopic({.name = name, .partitions = 3});
    ASSERT_TRUE(created.ok()) << created.status().ToString();
    EXPECT_EQ(created->partition_count, 3u);
    EXPECT_EQ(created->id, "5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a");
  }
  const auto again = admin.CreateTopic({.name = "a"});
  EXPECT_EQ(again.status().reason(), "TOPIC_EXISTS");
  EXPECT_EQ(again.status().outcome(), RequestOutcome::kNotApplied);
  const auto listed = admin.ListTopics();
  ASSERT_TRUE(listed.ok());
  std::string names;
  for (const TopicDescription& topic : *listed) names += topic.name;
  EXPECT_EQ(names, "abcde") << "several pages";
  EXPECT_EQ(admin.GetTopic("c").value().partitions.size(), 3u);
  EXPECT_TRUE(admin.DeleteTopic("c").ok());
  EXPECT_EQ(admin.GetTopic("c").status().reason(), "UNKNOWN_TOPIC");
  EXPECT_EQ(admin.DeleteTopic("c").reason(), "UNKNOWN_TOPIC");
}

TEST_F(AdminTest, OffsetsAreAnsweredInOrderAndEachAlone) {
  broker_.AddTopic("t", 2);
  Admin admin = Make({broker_.address()});
  broker_.Trim("t", 1, 0);
  const auto answers = admin.ListOffsets({{{"t", 1}, StartPosition::End()},
                                          {{"t", 9}, StartPosition::End()},
                                          {{"nowhere", 0}, StartPosition::End()},
                                          {{"t", 0}, StartPosition::Start()}});
  ASSERT_TRUE(answers.ok());
  ASSERT_EQ(answers->size(), 4u);
  EXPECT_TRUE((*answers)[0].status.ok());
  EXPECT_EQ((*answers)[0].offset, 0);
  EXPECT_EQ((*answers)[1].status.reason(), "UNKNOWN_PARTITION");
  EXPECT_EQ((*answers)[2].status.reason(), "UNKNOWN_TOPIC");
  EXPECT_TRUE((*answers)[3].status.ok());
}

TEST_F(AdminTest, TheClusterIsDescribed) {
  Admin admin = Make({broker_.address()});
  const auto cluster = admin.GetCluster();
  ASSERT_TRUE(cluster.ok());
  ASSERT_EQ(cluster->brokers.size(), 1u);
  EXPECT_EQ(cluster->brokers[0].address, broker_.address());
  EXPECT_EQ(admin.GetFeatures().value().version, "fake");
}

TEST_F(AdminTest, ADeadBootstrapAddressIsPassedOver) {
  Admin admin = Make({"127.0.0.1:1", broker_.address()});
  EXPECT_TRUE(admin.CreateTopic({.name = "t"}).ok()) << "a request that writes";
  EXPECT_TRUE(admin.GetTopic("t").ok()) << "a request that reads";
}

TEST_F(AdminTest, WithoutBrokerEveryCallSaysUnavailable) {
  Admin admin = Make({"127.0.0.1:1"});
  EXPECT_EQ(admin.ListTopics().status().reason(), "UNAVAILABLE");
  const Status written = admin.CreateTopic({.name = "t"}).status();
  EXPECT_EQ(written.reason(), "UNAVAILABLE");
  EXPECT_EQ(written.outcome(), RequestOutcome::kNotApplied) << "nothing was sent";
  EXPECT_TRUE(written.retryable());
  EXPECT_FALSE(written.advice().empty());
}

TEST_F(AdminTest, CallbackFormsAnswerWhatTheOthersReturn) {
  Admin admin = Make({broker_.address()});
  for (const char* name : {"a", "b", "c"}) {
    const auto created = AnswerOf<Result<TopicDescription>>(
        [&](auto done) { admin.CreateTopicAsync({.name = name}, done); });
    ASSERT_TRUE(created.ok()) << created.status().ToString();
    EXPECT_EQ(created->name, name);
  }
  const auto listed = AnswerOf<Result<std::vector<TopicDescription>>>(
      [&](auto done) { admin.ListTopicsAsync(false, done); });
  ASSERT_TRUE(listed.ok());
  EXPECT_EQ(listed->size(), 3u) << "several pages";
  const auto cluster =
      AnswerOf<Result<ClusterStatus>>([&](auto done) { admin.DescribeHealthAsync(done); });
  ASSERT_TRUE(cluster.ok()) << cluster.status().ToString();
  ASSERT_EQ(cluster->brokers.size(), 1u);
  EXPECT_EQ(cluster->brokers[0].status.reason(), "UNSUPPORTED_FEATURE") << "as this broker says";
  const auto remove = [&](auto done) { admin.DeleteTopicAsync("a", done); };
  EXPECT_TRUE(AnswerOf<Status>(remove).ok());
  EXPECT_EQ(AnswerOf<Status>(remove).reason(), "UNKNOWN_TOPIC");
  admin.DeleteTopicAsync("b", {});
}

TEST_F(AdminTest, ACallbackMayAskAgainButNotWait) {
  Admin admin = Make({broker_.address()});
  const auto ends = AnswerOf<Result<std::vector<OffsetAnswer>>>([&](auto done) {
    admin.CreateTopicAsync({.name = "t"}, [&admin, done](const auto& created) {
      EXPECT_TRUE(created.ok());
      EXPECT_EQ(admin.GetTopic("t").status().reason(), "INVALID_REQUEST");
      admin.ListOffsetsAsync({{{"t", 0}, StartPosition::End()}}, done);
    });
  });
  ASSERT_TRUE(ends.ok()) << ends.status().ToString();
  ASSERT_EQ(ends->size(), 1u);
  EXPECT_EQ((*ends)[0].offset, 0) << (*ends)[0].status.ToString();
}

TEST_F(AdminTest, CallbacksHearOfSilenceInTime) {
  Admin admin(Patient(silent_.address(), milliseconds(100)));
  const Status written = AnswerOf<Status>([&](auto done) { admin.DeleteTopicAsync("t", done); });
  EXPECT_EQ(written.reason(), "DEADLINE_EXCEEDED");
  EXPECT_EQ(written.outcome(), RequestOutcome::kNotApplied) << "nothing was sent";
  const auto cluster =
      AnswerOf<Result<ClusterStatus>>([&](auto done) { admin.DescribeHealthAsync(done); });
  EXPECT_EQ(cluster.status().reason(), "DEADLINE_EXCEEDED");
  const auto ends = AnswerOf<Result<std::vector<OffsetAnswer>>>([&](auto done) {
    admin.ListOffsetsAsync({{{"t", 0}, StartPosition::End()}}, done);
  });
  ASSERT_TRUE(ends.ok()) << ends.status().ToString();
  EXPECT_EQ((*ends)[0].status.reason(), "DEADLINE_EXCEEDED");
}

TEST_F(AdminTest, CallbacksHearThatTheClientWentAway) {
  std::vector<Status> heard;
  Status deletion;
  const auto note = [&](const auto& result) { heard.push_back(result.status()); };
  {
    Admin admin(Patient(silent_.address()));
    admin.GetFeaturesAsync(note);
    admin.ListTopicsAsync(false, note);
    admin.ListOffsetsAsync({{{"t", 0}, StartPosition::End()}}, note);
    admin.DescribeHealthAsync(note);
    admin.DeleteTopicAsync("t", [&](const Status& status) { deletion = status; });
  }
  ASSERT_EQ(heard.size(), 4u) << "by the time that it was gone";
  EXPECT_EQ(deletion.reason(), "OUTCOME_UNKNOWN");
  for (const Status& status : heard) {
    EXPECT_EQ(status.reason(), "CANCELLED");
    EXPECT_EQ(status.outcome(), RequestOutcome::kUnknown);
  }
}

TEST_F(AdminTest, ACallbackMayDropTheClientWhileOthersWait) {
  broker_.Advertise(silent_.address());
  std::promise<void> alone;
  const auto cluster = AnswerOf<Result<ClusterStatus>>([&](auto done) {
    {
      Client client = Patient(broker_.address());
      Admin(client).DescribeHealthAsync(done);  // asks at the advertised address
      EXPECT_TRUE(Admin(client).GetCluster().ok());
      Admin(client).GetFeaturesAsync(
          [client, others_gone = alone.get_future().share()](const auto&) { others_gone.wait(); });
    }
    alone.set_value();
  });
  EXPECT_EQ(cluster.status().reason(), "CANCELLED");
}

TEST_F(AdminTest, ClientsMayBeDroppedWhileProducersLive) {
  broker_.AddTopic("t", 1);
  auto client = std::make_unique<Client>(*Client::Create({.bootstrap = {broker_.address()}}));
  Producer producer = *Producer::Create(*client);
  client.reset();
  EXPECT_TRUE(producer.SendSync({.topic = "t", .value = "v"}).ok());
}

}  // namespace
}  // namespace varve::testing
