// Invariant: a batch of an internal log that is damaged on every replica costs only the bytes of
// its queue messages. The log heals, gives the same state as before, and is backed up again.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/cluster/event_history.h"
#include "server/partition/partition_host.h"
#include "tests/server/bad_sector.h"
#include "tests/server/object_storage/backup/tiered_cluster.h"
#include "tests/server/queues/service/queue_client.h"
#include "tests/support/server/group_calls.h"

namespace varve::server::internal_damage_test {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

class InternalDamageTest : public testing::TestWithParam<size_t> {
 protected:
  static constexpr Nanos kUntilHealed = 140 * kSecond;

  void SetUp() override {
    ASSERT_EQ(live_.AwaitStart(), absl::OkStatus());
    live_.RunFor(3 * kSecond);
    ASSERT_EQ(live_.CreateTopic("t"), absl::OkStatus());
    for (int i = 0; i < 9; ++i) ASSERT_TRUE(live_.Write({"t", "x"}).ok());
  }
  void Restart(const std::function<void(size_t)>& meanwhile) {
    live_.RunFor(2 * kSecond);
    for (size_t n = 0; n < GetParam(); ++n) live_.sim.node(n).Stop();
    for (size_t n = 0; n < GetParam(); ++n) meanwhile(n);
    for (size_t n = 0; n < GetParam(); ++n) live_.sim.node(n).Start();
    ASSERT_EQ(live_.AwaitStart(), absl::OkStatus());
  }
  // Damages the last batch that has the text.
  void Damage(size_t node, const std::string& text) {
    int files = 0;
    for (const auto& [path, bytes] : live_.sim.node(node).TakeImage().files) {
      const size_t at = bytes.rfind(text);
      if (at == bytes.npos || !path.ends_with(".log")) continue;
      ASSERT_TRUE(live_.sim.node(node).disk().Corrupt(path, at, "??").ok());
      ++files;
    }
    ASSERT_GT(files, 0) << text;
  }
  // The backup reads every log, and so finds the damage.
  void DamageEverywhere(const std::string& text) {
    Restart([&](size_t node) { Damage(node, text); });
    const absl::StatusOr<ShownPoint> point = live_.Backup();
    EXPECT_FALSE(point.ok() && point->complete);
  }
  // A point names the messages that are lost, until their queue has dropped them.
  void ExpectPoint(const std::string& loss = "") {
    const absl::StatusOr<ShownPoint> point = live_.Backup();
    ASSERT_EQ(point.status(), absl::OkStatus());
    EXPECT_EQ(point->complete, loss.empty()) << testing::PrintToString(point->stale_partitions);
    if (!loss.empty()) EXPECT_THAT(point->stale_partitions, ElementsAre(HasSubstr(loss)));
  }
  void ExpectHealed(const std::string& loss = "") {
    live_.RunFor(kUntilHealed);
    ExpectPoint(loss);
    EXPECT_EQ(Causes(ConditionCode::kDamaged) + Causes(ConditionCode::kFoldFailed), "");
  }
  // Only the logs can give the state afterwards.
  void LoseAppliedState() {
    Restart([this](size_t node) { live_.sim.node(node).LoseFolds(); });
  }
  std::string Causes(ConditionCode code) {
    std::string text;
    for (size_t n = 0; n < GetParam(); ++n) {
      const auto reply = live_.sim.Ask(n, kDescribeBrokerCall, v1::DescribeBrokerRequest());
      for (const Condition& condition : ReadConditions(reply.value().conditions()))
        if (condition.code == code) text += condition.cause + "\n";
    }
    return text;
  }
  void Commit(const std::string& group, int64_t offset) {
    ASSERT_TRUE(live_.Await<bool>(BackedUpCluster::Commit(group, "t", Offset(offset))).ok());
  }
  void Publish(const std::vector<std::string>& bodies) {
    SimQueueClient client(live_.sim, 0);
    client.Declare("jobs");
    for (const std::string& body : bodies)
      ASSERT_EQ(client.Publish("", "jobs", body), PublishOutcome::Kind::kStored);
  }
  static std::vector<std::string> Receive(TieredCluster& cluster, size_t count) {
    SimQueueClient client(cluster.sim, 0);
    client.Consume("jobs");
    return client.Received(count);
  }
  std::unique_ptr<TieredCluster> Restore(const RestoreOptions& options = {}) {
    auto restored = std::make_unique<TieredCluster>(2, 1, BackupSettings{.interval = 0}, options,
                                                    live_.bucket().objects());
    restored->sim.scheduler.SetWall(live_.Wall());
    EXPECT_EQ(restored->AwaitStart(), absl::OkStatus());
    return restored;
  }

  TieredCluster live_{1, GetParam(), {.interval = 0}};
};
INSTANTIATE_TEST_SUITE_P(, InternalDamageTest, testing::Values(1));
class ReplicatedInternalDamageTest : public InternalDamageTest {};
INSTANTIATE_TEST_SUITE_P(, ReplicatedInternalDamageTest, testing::Values(3));

TEST_P(InternalDamageTest, CommittedOffsetsSurvive) {
  Commit("the-group", 2);
  Commit("the-group", 7);
  DamageEverywhere("the-group");
  live_.RunFor(5 * kSecond);
  EXPECT_THAT(Causes(ConditionCode::kDamaged), HasSubstr("writes them again"));
  EXPECT_THAT(Causes(ConditionCode::kDamaged), Not(HasSubstr("consumers")));
  ExpectHealed();
  EXPECT_EQ(Causes(ConditionCode::kRecordsLost), "");
  EXPECT_EQ(Restore()->CommittedOffset("the-group", "t").value(), Offset(7));
  LoseAppliedState();
  EXPECT_EQ(live_.CommittedOffset("the-group", "t").value(), Offset(7));
}

TEST_P(InternalDamageTest, ADeletedGroupDoesNotComeBack) {
  Commit("the-group", 2);
  const auto request = GroupDeletionOf("the-group");
  ASSERT_TRUE(live_
                  .Await<v1::DeleteGroupReply>(
                      BackedUpCluster::Method(&Broker::groups, &GroupService::DeleteGroup, request))
                  .ok());
  DamageEverywhere("the-group");
  ExpectHealed();
  LoseAppliedState();
  EXPECT_EQ(live_.CommittedOffset("the-group", "t").value_or(Offset(-1)), Offset(-1));
}

TEST_P(InternalDamageTest, AProducerKeepsItsEpoch) {
  ASSERT_TRUE(live_.Open("the-producer").ok());
  const ProducerPair before = live_.Open("the-producer").value();
  DamageEverywhere("the-producer");
  ExpectHealed();
  LoseAppliedState();
  const ProducerPair after = live_.Open("the-producer").value();
  EXPECT_EQ(after.producer, before.producer);
  EXPECT_GT(after.epoch, before.epoch);
}

TEST_P(ReplicatedInternalDamageTest, ATopicSurvives) {
  ASSERT_EQ(live_.CreateTopic("the-topic"), absl::OkStatus());
  ASSERT_TRUE(live_.Write({"the-topic", "kept"}).ok());
  DamageEverywhere("the-topic");
  ExpectHealed();
  EXPECT_THAT(Restore()->Values("the-topic"), ElementsAre("kept"));
  LoseAppliedState();
  EXPECT_THAT(live_.Values("the-topic"), ElementsAre("kept"));
}

TEST_P(InternalDamageTest, AQueueLosesOnlyTheDamagedMessageAndErasesAgain) {
  Publish({"before it", "the victim", "after it"});
  DamageEverywhere("the victim");
  ExpectHealed("1 of queue \"jobs\"");
  EXPECT_THAT(Causes(ConditionCode::kRecordsLost), HasSubstr("1 of queue \"jobs\""));
  std::string given_up;
  for (size_t n = 0; n < GetParam(); ++n) {
    const EventPage page =
        live_.sim.node(n).broker().events().Read({.names = {"records_given_up"}});
    for (const MergedEvent& event : page.events) given_up += event.occurrences[0].details[0].value;
  }
  EXPECT_THAT(given_up, HasSubstr("1 of queue \"jobs\""));
  std::vector<std::string> losses;
  RestoreOptions options;
  options.report_placeholder = [&](const std::string& loss) { losses.push_back(loss); };
  EXPECT_THAT(Receive(*Restore(options), 2), ElementsAre("before it", "after it"));
  EXPECT_THAT(losses, ElementsAre(HasSubstr("1 of queue \"jobs\"")));
  LoseAppliedState();
  live_.RunFor(kSecond);
  EXPECT_THAT(Causes(ConditionCode::kRecordsLost), HasSubstr("1 of queue \"jobs\""));
  {
    SimQueueClient client(live_.sim, 0);
    client.Consume("jobs");
    ASSERT_THAT(client.Received(2), ElementsAre("before it", "after it"));
    for (const ChannelDelivery& delivery : client.seen->deliveries)
      ASSERT_TRUE(client.Call(&QueueChannel::Settle, {{.tag = delivery.tag}}).ok());
    const auto now = client.Call(&QueueChannel::DescribeQueue, "jobs").value().info.statistics();
    EXPECT_EQ(now.counters().dropped(), 1U);
    EXPECT_EQ(now.ready() + now.delayed(), 0U);
  }
  live_.RunFor(70 * kSecond);
  ExpectPoint();
  DiskImage image;
  TakeImage(live_.sim.node(0).disk(), "data/groups", &image);
  for (const auto& [path, bytes] : image.files)
    EXPECT_EQ(bytes.find("after it"), bytes.npos) << path;
}

TEST_P(ReplicatedInternalDamageTest, AMessageThatAnotherReplicaHasIsNotGivenUp) {
  Publish({"the victim", "has a copy", "is sound"});
  Restart([this](size_t node) {
    Damage(node, "the victim");
    if (node < 2) Damage(node, "has a copy");
  });
  live_.Backup().IgnoreError();
  ExpectHealed("1 of queue \"jobs\"");
  EXPECT_THAT(Receive(live_, 2), ElementsAre("has a copy", "is sound"));
}

TEST_P(ReplicatedInternalDamageTest, OneBrokerWithTheAppliedStateHealsTheOthers) {
  Commit("the-group", 7);
  Restart([this](size_t node) {
    Damage(node, "the-group");
    if (node > 0) live_.sim.node(node).LoseFolds();
  });
  live_.Backup().IgnoreError();
  live_.RunFor(30 * kSecond);
  ExpectHealed();
  LoseAppliedState();
  EXPECT_EQ(live_.CommittedOffset("the-group", "t").value(), Offset(7));
}

TEST_P(InternalDamageTest, WithoutAnyAppliedStateNothingIsInvented) {
  Commit("the-group", 2);
  Commit("the-group", 7);
  Restart([this](size_t node) {
    Damage(node, "the-group");
    live_.sim.node(node).LoseFolds();
  });
  live_.RunFor(kUntilHealed);
  EXPECT_THAT(Causes(ConditionCode::kFoldFailed), HasSubstr("cannot be read"));
  EXPECT_THAT(Causes(ConditionCode::kFoldFailed), Not(HasSubstr("continue at")));
}

// Each broker has another bad sector, so every leader meets one.
TEST_P(ReplicatedInternalDamageTest, BadSectorsCostNoMessageAndNoBackup) {
  std::vector<std::string> bodies;
  bodies.reserve(3);
  for (int i = 0; i < 3; ++i) bodies.push_back(StrCat("body ", i, std::string(10'000, 'x')));
  Publish(bodies);
  Restart([](size_t) {});
  for (size_t n = 0; n < 3; ++n) BreakSectorAt(live_.sim.node(n), StrCat("body ", n), 5000);
  for (int attempt = 0; attempt < 3; ++attempt) {
    live_.Backup().IgnoreError();
    live_.RunFor(15 * kSecond);
  }
  ExpectPoint();
  EXPECT_THAT(Causes(ConditionCode::kDamageFound), HasSubstr("has refused to read"));
  EXPECT_TRUE(Receive(live_, 3) == bodies);
}

TEST_P(ReplicatedInternalDamageTest, StateMachinesAreRebuiltPastBadSectors) {
  ASSERT_EQ(live_.CreateTopic("the-topic"), absl::OkStatus());
  Commit("the-group", 7);
  Restart([](size_t) {});
  SimNode& node = live_.sim.node(0);
  for (const char* text : {"the-topic", "the-group"}) {
    SCOPED_TRACE(text);
    node.Stop();
    node.LoseFolds();
    BreakSectorAt(node, text);
    node.Start();
    ASSERT_EQ(live_.AwaitStart(), absl::OkStatus());
    ExpectHealed();
    node.disk().ClearFaults();
  }
  EXPECT_EQ(live_.CommittedOffset("the-group", "t").value(), Offset(7));
}

TEST_P(InternalDamageTest, AnUnreadableMessageIsNeverDropped) {
  Publish({"before it", "the victim", "after it"});
  Restart([](size_t) {});
  BreakSectorAt(live_.sim.node(0), "the victim");
  live_.Backup().IgnoreError();
  live_.RunFor(2 * kUntilHealed);
  EXPECT_THAT(Causes(ConditionCode::kDamaged), HasSubstr("Input/output error"));
  live_.sim.node(0).disk().ClearFaults();
  ExpectHealed();
  EXPECT_THAT(Receive(live_, 3), ElementsAre("before it", "the victim", "after it"));
}

}  // namespace varve::server::internal_damage_test
