// Readers name the leader epoch of what they have read: they hear when it is gone, and are never
// alarmed by an election.
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/cluster/catalogue.h"
#include "server/controller/survivor_wait.h"
#include "server/partition/log/partition_reader.h"
#include "storage/tools/accept_loss.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

struct FirstAnswer final : SubscribeEvents {
  void OnOpened(uint32_t, uint64_t, const Opened&) override { opened = true; }
  void OnData(uint32_t, uint64_t, Data) override {}
  void OnProgress(uint32_t, uint64_t, const ReadPoint&, const LogBounds&) override {}
  void OnRefused(Request, uint32_t, uint64_t, absl::Status) override {}
  void OnEnd(uint32_t, uint64_t, const ReadPoint& point, absl::Status why) override {
    next = point;
    end = std::move(why);
  }

  bool opened = false;
  ReadPoint next;
  std::optional<absl::Status> end;
};

class LogDivergenceTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(3 * kSecond);
    ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
    ASSERT_TRUE(cluster.Append("t", 0, "first").ok());
    cluster.scheduler.RunFor(2 * kSecond);
  }
  FetchResult ReadFrom(const ReadPoint& from, std::optional<size_t> broker = std::nullopt) {
    while (!broker && !(broker = cluster.LeaderOf("t", 0)))
      cluster.scheduler.RunFor(10 * kMillisecond);
    FetchRequest request;
    request.plain_records = true;
    request.partitions.push_back({"t", PartitionId(0), from.offset, 0, from.leader_epoch});
    auto reply = cluster.Ask(*broker, &BrokerService::Fetch, std::move(request));
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply.ok() ? std::move(reply->results.at(0)) : FetchResult{.status = reply.status()};
  }
  // The end, as somebody knows it who has read everything.
  ReadPoint ReadToEnd() {
    const FetchResult result = ReadFrom({});
    EXPECT_TRUE(result.status.ok()) << result.status;
    return {result.next_offset, result.leader_epoch};
  }
  // What an operator does when the others are lost for good.
  void GoOnWith(SimNode& survivor) {
    const auto report =
        storage::ExamineLoss(survivor.disk(), "data", storage::LossScope::kOnlySurvivor);
    ASSERT_TRUE(report.ok()) << report.status();
    const absl::Status accepted = storage::AcceptLoss(survivor.disk(), "data", *report, 1 << 20);
    ASSERT_TRUE(accepted.ok()) << accepted;
    survivor.Start();
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(kSurvivorPatience);
  }

  SimCluster cluster{37, 3};
};

TEST_F(LogDivergenceTest, ElectionsAreNone) {
  const ReadPoint early = ReadToEnd();
  for (size_t i = 1; i <= 4; ++i) {
    const size_t leader = *cluster.LeaderOf("t", 0);
    cluster.node(leader).Crash();
    ASSERT_TRUE(cluster.Append("t", 0, StrCat("after election ", i)).ok());
    const FetchResult result = ReadFrom(early);
    ASSERT_TRUE(result.status.ok()) << result.status;
    EXPECT_EQ(result.records.size(), i);
    EXPECT_GT(result.leader_epoch, early.leader_epoch);
    cluster.node(leader).Start();
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(3 * kSecond);
  }
}

TEST_F(LogDivergenceTest, RecordsThatWentWithTheMajorityAreMissed) {
  const ReadPoint early = ReadToEnd();
  cluster.node(0).Crash();
  ASSERT_TRUE(cluster.Append("t", 0, "lost").ok());
  ASSERT_TRUE(cluster.Append("t", 0, "lost as well").ok());
  const ReadPoint late = ReadToEnd();
  EXPECT_EQ(late.offset, Offset{3});
  cluster.node(1).Crash();
  cluster.node(2).Crash();
  ASSERT_NO_FATAL_FAILURE(GoOnWith(cluster.node(0)));
  ASSERT_TRUE(cluster.Append("t", 0, "another").ok());

  const FetchResult diverged = ReadFrom(late);
  const absl::Status why = diverged.status;
  EXPECT_EQ(ReasonOf(why), Reason::LOG_DIVERGED) << why;
  EXPECT_EQ(diverged.next_offset, late.offset);
  EXPECT_EQ(diverged.leader_epoch, late.leader_epoch) << "the two are named together";
  EXPECT_EQ(ErrorDetail("divergent_offset", why), "1");
  FirstAnswer answer;
  const auto session =
      cluster.node(0).broker().service().OpenSubscribe(cluster.Context(), {}, answer);
  ASSERT_TRUE(session.ok()) << session.status();
  (*session)->Add({1, "t", PartitionId(0), late.offset, late.leader_epoch});
  ASSERT_TRUE(cluster.scheduler.RunUntil([&] { return answer.end.has_value(); }, kSecond));
  EXPECT_EQ(ReasonOf(*answer.end), Reason::LOG_DIVERGED) << *answer.end;
  EXPECT_FALSE(answer.opened);
  EXPECT_EQ(answer.next.offset, late.offset);
  EXPECT_EQ(answer.next.leader_epoch, late.leader_epoch);
  (*session)->Close();

  const FetchResult kept = ReadFrom(early);
  ASSERT_TRUE(kept.status.ok()) << "it has read nothing that is gone: " << kept.status;
  EXPECT_EQ(kept.records.at(0).value, "another");
}

// Who was read from last may be another leader, or of a cluster that was set back since.
TEST_F(LogDivergenceTest, ALaterLeaderIsBelievedUntilAMajorityKnowsOfNone) {
  ReadPoint next = ReadToEnd();
  ++next.leader_epoch;
  const absl::Status unheard = ReadFrom(next).status;
  EXPECT_EQ(ReasonOf(unheard), Reason::LOG_DIVERGED) << unheard;
  EXPECT_EQ(ErrorDetail("divergent_offset", unheard), "") << "nobody knows it";
  const size_t leader = *cluster.LeaderOf("t", 0);
  cluster.Isolate(leader);
  const absl::Status alone = ReadFrom(next, leader).status;
  EXPECT_FALSE(alone.ok());
  EXPECT_TRUE(InfoOf(ReasonOf(alone)).retryable) << alone;
}

TEST_F(LogDivergenceTest, AFormerLeaderThatThawsDoesNotSayWhereTheLogEnds) {
  for (const bool by_fetch : {false, true}) {
    const size_t former = *cluster.LeaderOf("t", 0);
    cluster.node(former).Freeze();
    cluster.Isolate(former);
    cluster.scheduler.RunFor(4 * kSecond);
    const auto appended = cluster.Append("t", 0, "unknown to it");
    ASSERT_TRUE(appended.ok()) << appended.status();
    cluster.node(former).Thaw();
    ListOffsetsRequest end;
    end.items.push_back({"t", PartitionId(0), EndPosition{}});
    const absl::Status said =
        by_fetch ? ReadFrom({appended->base_offset + 1, {}}, former).status
                 : cluster.Ask(former, &BrokerService::ListOffsets, end)->results.at(0).status;
    EXPECT_TRUE(!said.ok() && InfoOf(ReasonOf(said)).retryable) << said;
    cluster.network.Heal();
    cluster.scheduler.RunFor(5 * kSecond);
  }
}

// It led when the reader found nothing, a moment ago.
TEST_F(LogDivergenceTest, NobodyWaitsForRecordsAtAFollower) {
  bool woken = false;
  cluster.OnReplica(
      (*cluster.LeaderOf("t", 0) + 1) % 3, *cluster.node(0).broker().catalogue().FindGroup("t", {}),
      [&](Partition* replica) {
        replica->reader().AwaitAbove(Offset{1}, Isolation::kReadCommitted, [&] { woken = true; });
      });
  EXPECT_TRUE(cluster.scheduler.RunUntil([&] { return woken; }, kSecond));
}

TEST_F(LogDivergenceTest, NoGroupIsResetToTheEndOfALeaderThatIsCutOff) {
  const size_t leader = *cluster.LeaderOf("t", 0);
  Broker& broker = cluster.node(leader).broker();
  const GroupId group = *broker.catalogue().FindGroup("t", {});
  cluster.Isolate(leader);
  std::vector<LookUpResult> results;
  broker.peers()->LookUp(
      {{{group, EndPosition{}}, {group, Offset{5}}}},
      [&](absl::StatusOr<LookUpReply> reply) { results = reply.value().results; });
  ASSERT_TRUE(cluster.scheduler.RunUntil([&] { return !results.empty(); }, 10 * kSecond));
  for (const LookUpResult& result : results) EXPECT_FALSE(result.status.ok());
}

}  // namespace
}  // namespace varve::server
