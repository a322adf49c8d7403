// Share groups and group settings at the coordinator.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>

#include "server/groups/consumer_protocol.h"
#include "server/groups/group_call.h"
#include "server/groups/share_protocol.h"
#include "server/groups/share_windows.h"
#include "tests/server/groups/classic_host.h"

namespace varve::server::share_group_test {

using testing::HasSubstr;

constexpr auto kAcknowledged = StoredRecordState::kAcknowledged;

struct Worker {
  std::string id;
  std::set<std::string> topics = {"t1"};
  int32_t epoch = 0;
  std::set<TopicPartition> assigned = {};
  Nanos interval = 0;
};

ShareProgress WithRanges(size_t count) {
  ShareProgress progress{Offset(10)};
  for (Offset at(11); progress.ranges.size() < count; at = at + 2)
    progress.ranges.push_back({at, at, kAcknowledged, 1});
  return progress;
}

// Topic "t1" has four partitions, whose logs all end at `log_end`.
class ShareGroupTest : public testing::Test, protected ClassicHost {
 protected:
  ShareGroupTest() {
    SetFeatureLevel(kLeastFeatureLevel);
    Pass(kSecond);
    EXPECT_EQ(Set("share.assignment.interval.ms", "0"), Reason::OK);
  }

  // As the service does it: a heartbeat, the look-ups that it asks for, and the heartbeat again.
  Reason Poll(Worker& worker, bool leaders_answer = true) {
    ConsumerHeartbeatRequest request;
    request.group = g;
    request.id.member = worker.id;
    request.epoch = worker.epoch;
    request.max_share_members = max_members;
    if (worker.epoch == 0) request.topics = worker.topics;
    const auto got = HandleShareHeartbeat(*core, times, request);
    Fold();
    if (!got.ok()) return ReasonOf(got.status());
    worker.epoch = got->reply.epoch;
    worker.interval = got->reply.heartbeat_interval;
    if (const auto& all = got->reply.assignment) worker.assigned = {all->begin(), all->end()};
    unstarted = got->unstarted;
    if (unstarted.empty() || !leaders_answer) return Reason::OK;
    for (const UnstartedWindow& window : unstarted)
      ShareWindows(*core, g).Start(times.wall, window.partition, window.state_epoch, log_end,
                                   log_epoch);
    return Poll(worker, false);
  }
  void Quit(Worker& worker) {
    worker.epoch = kLeaveEpoch;
    EXPECT_EQ(Poll(worker), Reason::OK);
    worker.epoch = 0;
    worker.assigned.clear();
  }
  absl::StatusOr<GroupAnswer> Call(const GroupCall& call) {
    auto answer = AnswerGroupCall(*core, times, call);
    Fold();
    return answer;
  }
  Reason Set(const std::string& name, std::optional<std::string> value) {
    return ReasonOf(Call(GroupCallOf(g, {{{name, std::move(value)}}}, false)).status());
  }
  ReadShareStateReply::Result Read(TopicPartition partition, uint64_t leader_epoch) {
    const auto answer =
        Call(GroupCallOf(ReadShareStateRequest{g, {{partition, Term(leader_epoch)}}}));
    if (!answer.ok()) return {answer.status()};
    return ReadReplyOf(*answer, 1).value().results.front();
  }
  absl::Status Write(const WriteShareStateRequest::Item& item) {
    const auto answer = Call(GroupCallOf(WriteShareStateRequest{g, {item}}));
    if (!answer.ok()) return answer.status();
    return WriteReplyOf(*answer, 1).value().results.front();
  }
  Reason Alter(TopicPartition partition, int64_t start) {
    const absl::Status status =
        ShareWindows(*core, g).Alter(times, {{partition, Offset(start), "", 0}});
    Fold();
    return ReasonOf(status);
  }
  Offset StartOf(TopicPartition partition) {
    return core->Find(g)->windows.at(partition).progress.start;
  }

  std::string g = "g";
  uint32_t max_members = 200;
  Offset log_end{10};
  Term log_epoch{1};
  std::vector<UnstartedWindow> unstarted;
  Worker a{"a"}, b{"b"};
};

TEST_F(ShareGroupTest, APartitionIsAssignedOnlyWhenItsStartOffsetIsStored) {
  ASSERT_EQ(Poll(a, /*leaders_answer=*/false), Reason::OK);
  EXPECT_TRUE(a.assigned.empty());
  EXPECT_EQ(a.interval, kRebalancingHeartbeatInterval);
  EXPECT_EQ(ReasonOf(Read(At(1, 0), 1).status), Reason::UNKNOWN_PARTITION);
  ASSERT_EQ(unstarted.size(), 4u);
  ShareWindows(*core, g).PostponeStart(times.wall, At(1, 0), unstarted[0].state_epoch);
  Fold();
  Failover();
  ASSERT_EQ(Poll(a, /*leaders_answer=*/false), Reason::OK);
  EXPECT_EQ(unstarted.at(0).since, times.wall - 2'000) << "the leader's clock may be behind";
  EXPECT_EQ(unstarted.at(1).since, WallTime{});
  const UnstartedWindow late = unstarted[0];
  ASSERT_EQ(Poll(a), Reason::OK);
  EXPECT_EQ(a.assigned.size(), 4u);
  EXPECT_EQ(a.interval, 5 * kSecond);
  ShareWindows(*core, g).Start(times.wall, late.partition, late.state_epoch, Offset(99), log_epoch);
  EXPECT_EQ(Read(At(1, 0), 1).progress.start, Offset(10));
}

TEST_F(ShareGroupTest, AnAddedPartitionStartsAtZeroAndARecreatedTopicAnew) {
  Poll(a);
  Quit(a);
  SetTopic(1, 5);
  EXPECT_EQ(StartOf(At(1, 4)), Offset(0));
  Poll(a);
  EXPECT_EQ(a.assigned.size(), 5u);
  auto next = std::make_shared<TopicTable>(*table);
  ++next->revision;
  next->topics["t1"] = TopicOf(2);
  next->partitions = {{TopicOf(2), 1}};
  table = next;
  Failover();
  EXPECT_EQ(core->Find(g)->windows.size(), 1u);
  Poll(a, /*leaders_answer=*/false);
  EXPECT_TRUE(a.assigned.empty());
  EXPECT_EQ(unstarted.at(0).since, WallTime(1)) << "no clock may hide a record of a new topic";
  Poll(a);
  EXPECT_EQ(a.assigned, std::set{At(2, 0)});
}

TEST_F(ShareGroupTest, MembersAreFencedExpireAndAreLimited) {
  Worker stranger{"x", {"t1"}, 5};
  EXPECT_EQ(Poll(stranger), Reason::UNKNOWN_GROUP);
  Poll(a);
  EXPECT_EQ(Poll(stranger), Reason::UNKNOWN_MEMBER);
  Worker ahead{"a", {"t1"}, a.epoch + 1}, blank{" "}, idle{"y", {}};
  EXPECT_EQ(Poll(ahead), Reason::FENCED_MEMBER_EPOCH);
  EXPECT_EQ(Poll(blank), Reason::INVALID_REQUEST);
  EXPECT_EQ(Poll(idle), Reason::INVALID_REQUEST);
  ASSERT_EQ(Set("share.session.timeout.ms", "8000"), Reason::OK);
  for (Worker* worker : {&b, &a}) Poll(*worker);
  EXPECT_EQ(a.assigned.size(), 2u);
  Pass(7 * kSecond);
  Poll(b);
  Pass(kSecond);
  EXPECT_EQ(Poll(a), Reason::UNKNOWN_MEMBER);
  Poll(b);
  EXPECT_EQ(b.assigned.size(), 4u);
}

TEST_F(ShareGroupTest, TheBrokerSetsTheSizeOfAGroup) {
  max_members = 210;
  for (size_t i = 1; i <= max_members; ++i) {
    Worker next{i == 1 ? a.id : std::to_string(i)};
    ASSERT_EQ(Poll(next), Reason::OK);
  }
  EXPECT_EQ(Poll(b), Reason::GROUP_FULL);
  max_members = 1;
  EXPECT_EQ(Poll(a), Reason::OK) << "a member may join again";
}

TEST_F(ShareGroupTest, AShareGroupKeepsItsNameAndStateUntilItIsDeleted) {
  Poll(a);
  EXPECT_EQ(ReasonOf(core->Delete(g)), Reason::GROUP_NOT_EMPTY);
  EXPECT_EQ(Alter(At(1, 0), 3), Reason::GROUP_NOT_EMPTY);
  Quit(a);
  Pass(100 * kDefaultOffsetsRetention);
  Failover();
  EXPECT_EQ(StartOf(At(1, 0)), Offset(10));
  GroupClient native(*this, "n");
  const KafkaCommit commit{g, {}, -1, {{At(1, 0), Offset(1), "", 0}}};
  ConsumerHeartbeatRequest modern;
  modern.group = g;
  modern.rebalance_timeout = kSecond;
  modern.topics = {"t1"};
  EXPECT_EQ(native.BeatReason(), Reason::INCONSISTENT_GROUP_PROTOCOL);
  EXPECT_EQ(ReasonOf(core->Commit(times, {g, "", 0, {}, 0, commit.offsets}).status()),
            Reason::INCONSISTENT_GROUP_PROTOCOL);
  EXPECT_EQ(ReasonOf(core->JoinClassic(times, JoinOf(), "m", 1)),
            Reason::INCONSISTENT_GROUP_PROTOCOL);
  EXPECT_EQ(ReasonOf(HandleConsumerHeartbeat(*core, times, modern, "m").status()),
            Reason::UNKNOWN_GROUP);
  EXPECT_EQ(ReasonOf(core->CommitKafka(times, commit)), Reason::UNKNOWN_GROUP);
  ASSERT_TRUE(core->Delete(g).ok());
  ASSERT_EQ(Set("share.assignment.interval.ms", std::nullopt), Reason::OK);
  EXPECT_EQ(fold.size(), 1u);
  EXPECT_EQ(core->share_bytes(), 0u);
  ASSERT_TRUE(core->CommitKafka(times, commit).ok());
  EXPECT_EQ(Poll(a), Reason::UNKNOWN_GROUP);
  EXPECT_EQ(Alter(At(1, 0), 3), Reason::UNKNOWN_GROUP);
}

TEST_F(ShareGroupTest, OnlyTheLastReaderWritesAndOnlyForwards) {
  Poll(a);
  const uint64_t old = Read(At(1, 0), 3).state_epoch;
  const ShareProgress progress{Offset(12), {{Offset(14), Offset(20), kAcknowledged, 1}}};
  EXPECT_TRUE(Write({At(1, 0), old, 2, progress}).ok());
  EXPECT_TRUE(Write({At(1, 0), old, 1, ShareProgress{Offset(11)}}).ok());
  Failover();
  const auto read = Read(At(1, 0), 4);
  EXPECT_EQ(read.progress, progress);
  EXPECT_EQ(read.written_in, Term(3));
  EXPECT_EQ(ReasonOf(Read(At(1, 0), 3).status), Reason::NOT_LEADER);
  EXPECT_EQ(ReasonOf(Write({At(1, 0), old, 3, progress})), Reason::SHARE_STATE_FENCED);
  const size_t before = records;
  EXPECT_TRUE(Write({At(1, 0), read.state_epoch}).ok());
  EXPECT_EQ(records, before);
  const ShareProgress below{Offset(12), {{Offset(11), Offset(20), kAcknowledged, 1}}};
  EXPECT_EQ(ReasonOf(Write({At(1, 0), read.state_epoch, 1, below})), Reason::INVALID_REQUEST);
  Quit(a);
  ASSERT_EQ(Alter(At(1, 0), 2), Reason::OK);
  EXPECT_EQ(ReasonOf(Write({At(1, 0), read.state_epoch})), Reason::SHARE_STATE_FENCED);
  EXPECT_EQ(Read(At(1, 0), 4).progress, ShareProgress{Offset(2)});
}

TEST_F(ShareGroupTest, AStartOffsetKeepsItsEpochThoughNoLeaderHasReadIt) {
  log_epoch = Term(3);
  Poll(a);
  Quit(a);
  ASSERT_TRUE(ShareWindows(*core, g).Alter(times, {{At(1, 1), Offset(5), "", 4}}).ok());
  ASSERT_TRUE(core->RestoreOffsets(times, g, false, {{At(1, 2), Offset(7), "", 2}}, true).ok());
  Fold();
  Failover();
  EXPECT_EQ(Read(At(1, 0), 9).written_in, Term(3));
  EXPECT_EQ(Read(At(1, 1), 9).written_in, Term(4));
  EXPECT_EQ(Read(At(1, 2), 9).written_in, Term(2));
}

TEST_F(ShareGroupTest, OffsetsOfANewGroupLeaveItsOtherPartitionsToTheResetPolicy) {
  ASSERT_EQ(Alter(At(1, 3), 2), Reason::OK);
  Poll(a);
  EXPECT_EQ(StartOf(At(1, 3)), Offset(2));
  EXPECT_EQ(StartOf(At(1, 0)), Offset(10));
  Quit(a);
  EXPECT_EQ(ShareWindows(*core, g).Delete({TopicOf(1), TopicOf(2)}).value(), std::set{TopicOf(1)});
  log_end = Offset(30);
  Poll(a);
  EXPECT_EQ(StartOf(At(1, 3)), Offset(30));
}

TEST_F(ShareGroupTest, ARestoredTopicStartsWhereTheRestoreSays) {
  ASSERT_TRUE(core->RestoreOffsets(times, g, false, {{At(2, 0), Offset(7), "", 0}}, true).ok());
  a.topics = {"t2", "t3"};
  Poll(a);
  EXPECT_EQ(core->StartSubscribers(times, "t2", {{At(2, 0), Offset(1), "", 0}}), 0u);
  EXPECT_EQ(core->StartSubscribers(times, "t3", {{At(3, 0), Offset(1), "", 0}}), 1u);
  Fold();
  Failover();
  SetTopic(2, 1);
  SetTopic(3, 1);
  Poll(a);
  EXPECT_EQ(a.assigned.size(), 2u);
  EXPECT_EQ(StartOf(At(2, 0)), Offset(7));
  EXPECT_EQ(StartOf(At(3, 0)), Offset(1));
  EXPECT_TRUE(core->Find(g)->offsets.empty());
}

TEST_F(ShareGroupTest, MemoryIsBoundedAndTheErrorNamesTheLimit) {
  Poll(a);
  core->SetShareBudget(core->share_bytes());
  const uint64_t epoch = Read(At(1, 0), 1).state_epoch;
  EXPECT_TRUE(Write({At(1, 0), epoch, 1, WithRanges(kGuaranteedShareRanges)}).ok());
  const absl::Status refused = Write({At(1, 0), epoch, 2, WithRanges(kGuaranteedShareRanges + 1)});
  EXPECT_EQ(ReasonOf(refused), Reason::OVERLOADED);
  EXPECT_THAT(std::string(MessageOf(refused)), HasSubstr("memory.limit"));
  EXPECT_TRUE(Write({At(1, 0), epoch, 3, ShareProgress{Offset(14)}}).ok());
  SetTopic(2, 1);
  Worker other{"c", {"t2"}};
  EXPECT_EQ(Poll(other), Reason::GROUP_FULL);
  EXPECT_EQ(Poll(b), Reason::OK);
  EXPECT_EQ(Set("share.delivery.count.limit", "3"), Reason::GROUP_FULL);
}

TEST_F(ShareGroupTest, AGroupAtItsBoundLeavesMemoryForTheOthers) {
  constexpr size_t kBudget = 64'000;
  core->SetShareBudget(kBudget);
  for (const char* name : {"first", "second", "third"}) {
    g = name;
    ASSERT_EQ(Alter(At(1, 0), 10), Reason::OK) << "a new group is admitted";
    ASSERT_EQ(Alter(At(1, 1), 10), Reason::OK);
    const size_t half = (kBudget - core->share_bytes()) / 2 / sizeof(StoredShareRange);
    const uint64_t epochs[] = {Read(At(1, 0), 1).state_epoch, Read(At(1, 1), 1).state_epoch};
    EXPECT_TRUE(Write({At(1, 0), epochs[0], 1, WithRanges(half)}).ok());
    Failover();
    core->SetShareBudget(kBudget);
    const absl::Status refused = Write({At(1, 1), epochs[1], 1, WithRanges(5)});
    EXPECT_EQ(ReasonOf(refused), Reason::OVERLOADED);
    EXPECT_THAT(std::string(MessageOf(refused)), HasSubstr(name));
    EXPECT_TRUE(Write({At(1, 0), epochs[0], 2, WithRanges(half - 5)}).ok());
    EXPECT_TRUE(Write({At(1, 1), epochs[1], 2, WithRanges(5)}).ok());
  }
  EXPECT_LT(core->share_bytes(), kBudget);
}

TEST_F(ShareGroupTest, SettingsAreCheckedAndReachTheLeaders) {
  EXPECT_EQ(DefaultGroupSettings().delivery, ShareDeliverySettings{});
  for (const auto& [name, value] : std::vector<std::pair<std::string, std::string>>{
           {"streams.session.timeout.ms", "50000"},
           {"share.delivery.count.limit", "26"},
           {"share.record.lock.duration.ms", "3600001"},
           {"share.partition.max.record.locks", "10001"},
           {"share.delivery.count.limit", "two"},
           {"share.session.timeout.ms", "5000"},
           {"share.isolation.level", "serializable"},
           {"share.renew.acknowledge.enable", "1"},
           {"share.auto.offset.reset", "none"},
           {"share.auto.offset.reset", "by_duration:P1DT"},
           {"share.auto.offset.reset", "by_duration:-PT1H"}})
    EXPECT_EQ(Set(name, value), Reason::INVALID_CONFIG) << name << "=" << value;
  ASSERT_EQ(Set("share.auto.offset.reset", "by_duration:P1DT2H3M4.5S"), Reason::OK);
  ASSERT_EQ(Set("share.isolation.level", " READ_COMMITTED\r\n"), Reason::OK);
  ASSERT_EQ(Set("share.record.lock.duration.ms", "2000"), Reason::OK);
  ASSERT_TRUE(Call(GroupCallOf(g, {{}, /*replaces_all=*/true}, /*validate_only=*/true)).ok());
  Failover();
  EXPECT_EQ(core->SettingsOf(g).offset_reset.age_ms, 93'784'500);
  const auto reply = WriteReplyOf(*Call(GroupCallOf(WriteShareStateRequest{g, {}})), 0);
  EXPECT_EQ(reply.value().settings, (ShareDeliverySettings{2 * kSecond, 5, 2'000, true, true}));
}

TEST_F(ShareGroupTest, TheAssignmentIntervalDelaysTheNextAssignment) {
  ASSERT_EQ(Set("share.assignment.interval.ms", std::nullopt), Reason::OK);
  for (Worker* worker : {&a, &b}) Poll(*worker);
  EXPECT_EQ(a.assigned.size(), 4u);
  EXPECT_TRUE(b.assigned.empty());
  EXPECT_EQ(b.interval, kRebalancingHeartbeatInterval);
  Pass(kSecond);
  Poll(b);
  EXPECT_EQ(b.assigned.size(), 2u);
}

TEST_F(ShareGroupTest, ConsumerSettingsTakeEffect) {
  Set("consumer.heartbeat.interval.ms", "700");
  Set("consumer.session.timeout.ms", "4000");
  Set("consumer.assignment.interval.ms", "2000");
  const auto beat = [&](const std::string& id, int32_t epoch) {
    ConsumerHeartbeatRequest request;
    request.group = g;
    request.id.member = id;
    request.epoch = epoch;
    request.rebalance_timeout = 20 * kSecond;
    request.topics = {"t1"};
    return HandleConsumerHeartbeat(*core, times, request, "").value();
  };
  EXPECT_EQ(beat("a", 0).heartbeat_interval, 700 * kMillisecond);
  const int32_t epoch = beat("b", 0).epoch;
  EXPECT_TRUE(core->Find(g)->members.at("b").target.empty());
  Pass(2 * kSecond);
  beat("b", epoch);
  EXPECT_EQ(core->Find(g)->members.at("b").target.size(), 2u);
  Pass(2 * kSecond);
  EXPECT_FALSE(core->Find(g)->members.contains("a"));
  EXPECT_TRUE(core->Find(g)->members.contains("b"));
}

TEST(AssignSharedTest, EveryoneWorksEvenlyAndLittleMoves) {
  for (uint32_t partitions = 1; partitions <= 9; ++partitions) {
    std::map<std::string, std::set<TopicId>> members;
    Assignment former;
    for (size_t count = 1; count <= 20; ++count) {
      SCOPED_TRACE(StrCat(partitions, " partitions, ", count, " members"));
      members[StrCat("m", count * 7 % 23)] = {TopicOf(1)};
      const Assignment next = AssignShared({{TopicOf(1), partitions}}, members, former);
      std::map<TopicPartition, size_t> readers;
      std::set<size_t> loads;
      for (const auto& [member, assigned] : next) {
        loads.insert(assigned.size());
        for (const TopicPartition& partition : assigned) ++readers[partition];
        if (count <= partitions && former.contains(member)) {
          EXPECT_TRUE(std::ranges::includes(former[member], assigned));
        }
      }
      EXPECT_GE(*loads.begin(), 1u);
      EXPECT_LE(*loads.rbegin() - *loads.begin(), 1u);
      ASSERT_EQ(readers.size(), partitions);
      for (const auto& [partition, n] : readers) EXPECT_EQ(n, (count - 1) / partitions + 1);
      EXPECT_EQ(AssignShared({{TopicOf(1), partitions}}, members, next), next);
      former = next;
    }
  }
}

// Workers come and go, topics grow, leaders change and send old writes again, and coordinators
// fail. A read must return the last write that was confirmed.
TEST_F(ShareGroupTest, RandomHistoriesLoseNoConfirmedWrite) {
  std::mt19937 random(1);
  std::vector<Worker> workers = {{"a"}, {"b", {"t1", "t2"}}, {"c", {"t2"}}, {"d"}, {"e"}, {"f"}};
  SetTopic(2, 1);
  Poll(workers[0]);
  ShareProgress confirmed{log_end};
  uint64_t leader_epoch = 1;
  WriteShareStateRequest::Item last{At(1, 0), Read(At(1, 0), leader_epoch).state_epoch};
  std::vector<WriteShareStateRequest::Item> sent;
  for (int step = 0; step < 3'000; ++step) {
    Worker& worker = workers[random() % workers.size()];
    const uint64_t choice = random() % 100;
    if (choice < 35) {
      if (Poll(worker) != Reason::OK) worker.epoch = 0;
    } else if (choice < 45) {
      Pass(static_cast<Nanos>(random() % 20) * kSecond);
    } else if (choice < 46) {
      SetTopic(2, table->partitions.at(TopicOf(2)) + 1);
    } else if (choice < 52) {
      const size_t bytes = core->share_bytes();
      Failover();
      ASSERT_EQ(core->share_bytes(), bytes);
    } else if (choice < 60) {
      const auto read = Read(At(1, 0), leader_epoch += random() % 2);
      ASSERT_EQ(read.progress, confirmed);
      last = {At(1, 0), read.state_epoch};
    } else if (choice < 75 && !sent.empty()) {
      Write(sent[random() % sent.size()]).IgnoreError();
    } else {
      confirmed = {confirmed.start + static_cast<int64_t>(random() % 3)};
      for (int64_t i = 1; random() % 3 != 0; i += 2)
        confirmed.ranges.push_back({confirmed.start + i, confirmed.start + i, kAcknowledged, 2});
      ++last.sequence;
      last.progress = confirmed;
      ASSERT_TRUE(Write(sent.emplace_back(last)).ok());
    }
  }
  std::set<TopicPartition> read;
  for (int round = 0; round < 3; ++round)
    for (Worker& worker : workers)
      if (Poll(worker) != Reason::OK) worker.epoch = 0;
  for (const Worker& worker : workers) {
    EXPECT_FALSE(worker.assigned.empty());
    read.insert(worker.assigned.begin(), worker.assigned.end());
    for (const TopicPartition& partition : worker.assigned)
      EXPECT_TRUE(worker.topics.contains(partition.topic == TopicOf(1) ? "t1" : "t2"));
  }
  EXPECT_EQ(read.size(), 4 + table->partitions.at(TopicOf(2)));
}

}  // namespace varve::server::share_group_test
