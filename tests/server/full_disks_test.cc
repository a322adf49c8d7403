// Most disks of a cluster fill up while many records are under way
// (docs/internals/design-notes.md).
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

constexpr uint64_t kRoomyDisk = 1ULL << 40;
constexpr size_t kMany = 100;  // records under way
constexpr size_t kFew = 5;
constexpr Nanos kStep = 50 * kMillisecond;

class FullDisksTest : public testing::Test {
 protected:
  struct Answer {
    size_t record;
    MonoTime when;
    Reason reason;
  };

  void Start(size_t dirty_budget_bytes, uint64_t reserve_bytes) {
    SimNodeOptions options;
    options.directory.dirty_budget_bytes = dirty_budget_bytes;
    options.directory.reserve_bytes = reserve_bytes;
    cluster = std::make_unique<SimCluster>(23, 3, options);
    ASSERT_TRUE(cluster->AwaitReady());
    cluster->scheduler.RunFor(3 * kSecond);
    ASSERT_TRUE(cluster->CreateTopic("t", 1, 3).ok());
    ASSERT_TRUE(cluster->Append("t", 0, "x").ok());
    cluster->scheduler.RunFor(10 * kSecond);  // until the reserves are whole
    group = *cluster->node(0).broker().catalogue().FindGroup("t", PartitionId(0));
  }
  // Records to whoever leads, as far as somebody knows it.
  void Send(size_t under_way) {
    const auto leader = cluster->node(0).broker().cluster_view().LeaderOf(group);
    while (leader && answers.size() + under_way > sent) {
      const size_t number = sent++;
      ProduceRequest request;
      request.topic = "t";
      PlainRecord record;
      record.value = StrCat(number, ":", std::string(4'000, 'x'));
      request.items.push_back({PartitionId(0), std::vector<PlainRecord>{record}});
      cluster->node(leader->node.value() - 1)
          .broker()
          .service()
          .Produce(cluster->Context(), std::move(request),
                   [this, number](const absl::StatusOr<ProduceReply>& reply) {
                     const absl::Status status =
                         reply.ok() ? reply->results[0].status : reply.status();
                     answers.push_back({number, cluster->scheduler.Now(), ReasonOf(status)});
                   });
    }
  }
  // Something else takes whatever is freed.
  void Load(const std::vector<size_t>& full, size_t under_way, Nanos span) {
    for (const MonoTime end = cluster->scheduler.Now() + span; cluster->scheduler.Now() < end;) {
      Send(under_way);
      for (const size_t i : full) {
        SimFileSystem& disk = cluster->node(i).disk();
        disk.SetCapacity(disk.used_bytes());
      }
      cluster->scheduler.RunFor(kStep);
    }
  }
  size_t Count(Reason reason, MonoTime from) const {
    return static_cast<size_t>(std::count_if(answers.begin(), answers.end(), [&](const Answer& a) {
      return a.when >= from && a.reason == reason;
    }));
  }
  size_t CountUnknown(MonoTime from) const {
    return static_cast<size_t>(std::count_if(answers.begin(), answers.end(), [&](const Answer& a) {
      return a.when >= from && a.reason != Reason::OK &&
             InfoOf(a.reason).outcome == Outcome::UNKNOWN;
    }));
  }
  Term CurrentTerm() {
    Term term;
    for (size_t i = 0; i < cluster->size(); ++i)
      cluster->OnReplica(
          i, group, [&](Partition* replica) { term = std::max(term, replica->core().term()); });
    return term;
  }
  // From then on records are taken again, and those that were acknowledged are there, once.
  void ExpectRecovery() {
    for (size_t i = 0; i < cluster->size(); ++i) cluster->node(i).disk().SetCapacity(kRoomyDisk);
    const MonoTime freed = cluster->scheduler.Now();
    while (Count(Reason::OK, freed) == 0 && cluster->scheduler.Now() < freed + 3 * kSecond) {
      Send(kFew);
      cluster->scheduler.RunFor(kStep);
    }
    EXPECT_GT(Count(Reason::OK, freed), 0u);
    ASSERT_TRUE(cluster->scheduler.RunUntil([&] { return answers.size() == sent; }, 20 * kSecond));
    const auto found = cluster->ReadAll("t", 0);
    ASSERT_TRUE(found.ok()) << found.status();
    std::multiset<std::string> numbers;
    for (const std::string& value : *found) numbers.insert(value.substr(0, value.find(':')));
    for (const Answer& answer : answers) {
      if (answer.reason != Reason::OK) continue;
      EXPECT_EQ(numbers.count(StrCat(answer.record)), 1u) << answer.record;
    }
  }

  std::unique_ptr<SimCluster> cluster;
  GroupId group;
  size_t sent = 0;
  std::vector<Answer> answers;
};

TEST_F(FullDisksTest, TheLastTwoTakeWhatIsUnderWayAndThenNothing) {
  ASSERT_NO_FATAL_FAILURE(Start(1 << 20, 4 << 20));
  const size_t leader = *cluster->LeaderOf("t", 0);
  const Term term = CurrentTerm();
  Load({}, kMany, 200 * kMillisecond);
  const MonoTime filled = cluster->scheduler.Now();
  const std::vector<size_t> full = {(leader + 1) % 3, (leader + 2) % 3};
  Load(full, kMany, 500 * kMillisecond);
  Load(full, kFew, 8 * kSecond);
  EXPECT_GT(Count(Reason::OK, filled), 0u) << "what was under way";
  EXPECT_EQ(CountUnknown(filled), 0u);
  EXPECT_EQ(Count(Reason::OK, filled + kSecond), 0u);
  EXPECT_GT(Count(Reason::NO_SPACE, filled + kSecond), 100u);
  EXPECT_EQ(CurrentTerm(), term);
  ExpectRecovery();
}

TEST_F(FullDisksTest, TheLeadGoesWhereRoomIsThoughThatIsNotEnough) {
  ASSERT_NO_FATAL_FAILURE(Start(1 << 20, 4 << 20));
  const size_t leader = *cluster->LeaderOf("t", 0);
  const Term term = CurrentTerm();
  Load({}, kMany, 200 * kMillisecond);
  const MonoTime filled = cluster->scheduler.Now();
  const std::vector<size_t> full = {leader, (leader + 1) % 3};
  Load(full, kMany, 500 * kMillisecond);
  Load(full, kFew, 8 * kSecond);
  EXPECT_EQ(cluster->LeaderOf("t", 0), (leader + 2) % 3);
  EXPECT_EQ(CountUnknown(filled), 0u);
  EXPECT_EQ(Count(Reason::OK, filled + 3 * kSecond), 0u);
  EXPECT_GT(Count(Reason::NO_SPACE, filled + 3 * kSecond), 100u);
  EXPECT_LE(CurrentTerm(), term + 3);
  ExpectRecovery();
}

// What the followers must refuse stays in the leader's log, before whatever else it appends.
TEST_F(FullDisksTest, MoreUnderWayThanTheReserveHoldsEndsWithAnotherLeader) {
  ASSERT_NO_FATAL_FAILURE(Start(64 << 10, 64 << 10));
  // So that the leader goes on for a while before it hears of it.
  cluster->network.SetDelay(20 * kMillisecond, 21 * kMillisecond);
  const size_t leader = *cluster->LeaderOf("t", 0);
  const Term term = CurrentTerm();
  Load({}, kMany, 200 * kMillisecond);
  const MonoTime filled = cluster->scheduler.Now();
  const std::vector<size_t> full = {(leader + 1) % 3, (leader + 2) % 3};
  Load(full, kMany, 500 * kMillisecond);
  Load(full, kFew, 15 * kSecond);
  EXPECT_GT(CountUnknown(filled), 0u) << "all of it fits: this shows nothing";
  EXPECT_EQ(CountUnknown(filled + 12 * kSecond), 0u);
  EXPECT_GT(Count(Reason::NO_SPACE, filled + 12 * kSecond), 100u);
  EXPECT_LE(CurrentTerm(), term + 4);
  ExpectRecovery();
}

}  // namespace
}  // namespace varve::server
