#include "server/consumer/hosted_consumer.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <array>

#include "common/base/murmur2.h"
#include "tests/server/consumer/sim_consumers.h"
#include "tests/support/server/group_calls.h"

namespace varve::server {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::Pair;
using Call = std::unique_ptr<SimConsumerCall>;

class HostedConsumerTest : public testing::Test {
 protected:
  void Start(uint32_t partitions, uint64_t seed = 1) {
    world_.reset();
    world_ = std::make_unique<ConsumerWorld>(seed);
    ASSERT_TRUE(cluster().AwaitReady());
    ASSERT_TRUE(cluster().CreateTopic("t", partitions, 3).ok());
    RunFor(kSecond);
    open_.Clear();
    open_.set_group("g");
    open_.mutable_subscription()->add_topics("t");
  }
  // No commit may pass a record that no client has reported.
  void CheckEveryCommit() {
    world_->on_commit = [this](const v1::CommitOffsetsRequest& commit) {
      for (const v1::OffsetToCommit& offset : commit.offsets()) {
        const auto& reported = world_->reported[offset.partition()];
        EXPECT_EQ(std::distance(reported.begin(), reported.lower_bound(offset.offset())),
                  offset.offset());
      }
    };
  }
  SimCluster& cluster() { return world_->cluster; }
  void RunFor(Nanos time) { cluster().scheduler.RunFor(time); }
  bool Until(absl::AnyInvocable<bool()> done, Nanos limit = 30 * kSecond) {
    return cluster().scheduler.RunUntil(std::move(done), limit);
  }
  Call Open(size_t node, std::optional<Nanos> report_within = 0) {
    auto call = std::make_unique<SimConsumerCall>(*world_, node, open_);
    call->report_within = report_within;
    return call;
  }
  Reason EndOf(const Call& call, Nanos limit = 30 * kSecond) {
    EXPECT_TRUE(Until([&] { return call->end.has_value(); }, limit));
    return ReasonOf(call->end.value_or(absl::InternalError("still open")));
  }
  void Append(uint32_t partition, int count, size_t bytes = 0) {
    for (int i = 0; i < count; ++i)
      ASSERT_TRUE(cluster().Append("t", partition, std::string(bytes, 'x') + StrCat(i)).ok());
  }
  size_t Coordinator() {
    return cluster()
        .LeaderOf(std::string(kGroupsTopic), PartitionForKey("g", kGroupsPartitions))
        .value();
  }
  int64_t Committed(uint32_t partition) {
    const auto reply =
        AskGroups(cluster().scheduler, cluster().node(Coordinator()).broker().groups(),
                  &GroupService::FetchOffsets,
                  FetchOffsetsRequest{"g", {{"t", {}, {PartitionId(partition)}}}, {}});
    return reply.value()
        .offsets.at(0)
        .committed.value_or(CommittedOffset{Offset(-1)})
        .offset.value();
  }
  void DeleteBefore(int64_t offset) {
    ASSERT_TRUE(cluster()
                    .Ask(cluster().LeaderOf("t", 0).value(), kDeleteRecordsCall,
                         TrimRequestOf("t", Offset(offset)))
                    .ok());
  }
  static void Request(const Call& call, const std::string& text) {
    v1::ConsumeGroupRequest request;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request));
    call->Request(request);
  }
  static void Seek(const Call& call, const std::string& position, uint32_t partition = 0) {
    call->values.clear();
    Request(call,
            StrCat("seeks { topic: 't' partition: ", partition, " position { ", position, " } }"));
  }
  Reason Commit(const v1::CommitOffsetsRequest& commit) {
    const auto reply =
        AskGroups(cluster().scheduler, cluster().node(Coordinator()).broker().groups(),
                  &GroupService::CommitOffsets, FromProto(commit).value());
    if (!reply.ok()) return ReasonOf(reply.status());
    v1::CommitOffsetsReply results;
    ToProto(*reply, &results);
    return ReasonOf(ErrorOf(results.results(0).error()));
  }
  void RunChaos(uint64_t seed);

  std::unique_ptr<ConsumerWorld> world_;
  v1::ConsumeGroupOpen open_;
};

TEST_F(HostedConsumerTest, CreditAndCommitsWaitForTheOldestReplyOfAPartition) {
  Start(1);
  Append(0, 10);
  open_.mutable_credit()->set_records(3);
  // The first group of a cluster is opened at a broker that is not the controller.
  const Call call = Open((cluster().Controller().value() + 1) % 3, std::nullopt);
  RunFor(5 * kSecond);
  EXPECT_THAT(call->values, ElementsAre("0", "1", "2"));
  call->Report(3);
  call->Report(2);
  RunFor(3 * kSecond);
  EXPECT_EQ(call->values.size(), 3u);
  EXPECT_EQ(Committed(0), -1);
  call->Report(1);
  call->Report(1);
  call->Report(0);
  RunFor(3 * kSecond);
  EXPECT_EQ(call->values.size(), 6u);
  EXPECT_EQ(Committed(0), 3);
  call->Report(4);
  call->Report(99);
  EXPECT_EQ(EndOf(call), Reason::INVALID_REQUEST);
  EXPECT_EQ(Committed(0), 4);
}

TEST_F(HostedConsumerTest, APartitionMovesOnlyWhenItsRepliesAreReportedAndCommitted) {
  Start(2);
  CheckEveryCommit();
  for (const uint32_t partition : {0, 1}) Append(partition, 5);
  const Call first = Open(0, std::nullopt);
  ASSERT_TRUE(Until([&] { return first->values.size() == 10; }));
  const Call second = Open(1);
  RunFor(20 * kSecond);
  EXPECT_THAT(second->assigned, IsEmpty());
  first->ReportAll();
  ASSERT_TRUE(Until([&] { return second->assigned.size() == 1; }, 200 * kMillisecond));
  for (const uint32_t partition : {0, 1}) Append(partition, 1);
  RunFor(2 * kSecond);
  EXPECT_EQ(first->values.size(), 11u);
  EXPECT_EQ(second->values.size(), 1u);
  first->ReportAll();
  first->HalfClose();
  EXPECT_EQ(EndOf(first), Reason::OK);
  ASSERT_TRUE(Until([&] { return second->assigned.size() == 2; }, 200 * kMillisecond));
  RunFor(2 * kSecond);
  EXPECT_EQ(second->values.size(), 1u);
}

TEST_F(HostedConsumerTest, AStuckClientLosesItsPartitionsAndAnIdleOneDoesNot) {
  Start(1);
  open_.mutable_subscription()->set_progress_timeout_ms(5'000);
  open_.set_member("static");
  const Call stuck = Open(0, std::nullopt);
  RunFor(20 * kSecond);
  ASSERT_FALSE(stuck->end);
  open_.clear_member();
  const Call other = Open(1);
  Append(0, 3);
  ASSERT_TRUE(Until([&] { return stuck->values.size() == 3; }));
  stuck->Report(1);
  EXPECT_EQ(EndOf(stuck, 6 * kSecond), Reason::CONSUMER_TOO_SLOW);
  RunFor(kSecond);
  EXPECT_THAT(other->values, ElementsAre("1", "2"));
}

TEST_F(HostedConsumerTest, ASlowWorkerCommitsEachRecord) {
  Start(1);
  Append(0, 20);
  open_.mutable_subscription()->set_progress_timeout_ms(5'000);
  const Call call = Open(0, std::nullopt);
  for (int64_t done = 1; done <= 5; ++done) {
    RunFor(2 * kSecond);
    call->Report(static_cast<uint64_t>(done));
    RunFor(2 * kSecond);
    EXPECT_EQ(Committed(0), done);
  }
  EXPECT_FALSE(call->end);
}

TEST_F(HostedConsumerTest, AClientThatKeepsReportingOutlastsARevocationUnlessItChoseItsCredit) {
  for (const uint32_t credit : {0U, 8U}) {
    Start(2);
    Append(0, 4);
    Append(1, 4);
    open_.mutable_subscription()->set_progress_timeout_ms(5'000);
    open_.mutable_credit()->set_records(credit);
    const Call slow = Open(0, std::nullopt);
    ASSERT_TRUE(Until([&] { return slow->values.size() == 8; }));
    const Call other = Open(1);
    for (uint64_t number = 1; number <= 8; ++number) {
      RunFor(2 * kSecond);
      slow->Report(number);
    }
    if (credit != 0) {
      EXPECT_EQ(EndOf(slow), Reason::CONSUMER_TOO_SLOW);
      continue;
    }
    ASSERT_FALSE(slow->end) << *slow->end;
    ASSERT_TRUE(Until([&] { return other->assigned.size() == 1; }));
    RunFor(kSecond);
    EXPECT_TRUE(other->values.empty());
  }
}

TEST_F(HostedConsumerTest, TheCallOutlivesItsLeaderAndItsCoordinator) {
  Start(1);
  const Call first = Open(0);
  ASSERT_TRUE(Until([&] { return first->joined; }));
  first->HalfClose();
  EXPECT_EQ(EndOf(first), Reason::OK);
  for (const bool freeze : {false, true}) {
    for (const bool coordinator : {false, true}) {
      const size_t victim = coordinator ? Coordinator() : cluster().LeaderOf("t", 0).value();
      const Call call = Open((victim + 1) % 3);
      Append(0, 2);
      ASSERT_TRUE(Until([&] { return call->values.size() == 2; }));
      freeze ? cluster().node(victim).Freeze() : cluster().node(victim).Crash();
      RunFor(8 * kSecond);
      freeze ? cluster().node(victim).Thaw() : cluster().node(victim).Start();
      ASSERT_TRUE(cluster().AwaitReady());
      Append(0, 1);
      RunFor(3 * kSecond);
      EXPECT_THAT(call->values, ElementsAre("0", "1", "0"));
      call->HalfClose();
      EXPECT_EQ(EndOf(call), Reason::OK);
    }
  }
  EXPECT_EQ(Committed(0), 12);
}

TEST_F(HostedConsumerTest, AnIsolatedBrokerEndsTheCallAndDoesNotClaimACommit) {
  Start(1);
  Append(0, 1);
  const Call waiting = Open(0, std::nullopt);
  ASSERT_TRUE(Until([&] { return waiting->values.size() == 1; }));
  const Call idle = Open(0);
  ASSERT_TRUE(Until([&] { return idle->joined; }));
  cluster().Isolate(0);
  world_->isolated = {0};
  waiting->ReportAll();
  waiting->HalfClose();
  EXPECT_EQ(EndOf(waiting), Reason::OUTCOME_UNKNOWN);
  EXPECT_EQ(EndOf(idle), Reason::STARTING);
}

TEST_F(HostedConsumerTest, ABrokerWithoutACoordinatorEndsTheCall) {
  Start(1);
  const Call idle = Open(0);
  ASSERT_TRUE(Until([&] { return idle->joined; }));
  cluster().node(1).Crash();
  cluster().node(2).Crash();
  EXPECT_EQ(EndOf(idle), Reason::UNAVAILABLE);
}

TEST_F(HostedConsumerTest, TheEndIsFoundOnceForTheGroup) {
  Start(1);
  Append(0, 3);
  RunFor(kSecond);
  open_.mutable_start()->set_end(true);
  Call call = Open(0);
  RunFor(3 * kSecond);
  EXPECT_THAT(call->values, IsEmpty());
  call.reset();
  Append(0, 2);
  RunFor(15 * kSecond);
  call = Open(1);
  RunFor(3 * kSecond);
  EXPECT_THAT(call->values, ElementsAre("0", "1"));
}

TEST_F(HostedConsumerTest, AClientSeesNothingBeforeItsStartAtTheEndIsCommitted) {
  Start(1);
  Append(0, 3);
  RunFor(kSecond);
  open_.mutable_start()->set_end(true);
  world_->lose_commits = true;
  Call call = Open(0, std::nullopt);
  RunFor(3 * kSecond);
  Append(0, 2);
  RunFor(3 * kSecond);
  EXPECT_THAT(call->assigned, IsEmpty());
  EXPECT_THAT(call->values, IsEmpty());
  world_->lose_commits = false;
  ASSERT_TRUE(Until([&] { return !call->assigned.empty(); }));
  cluster().node(0).Crash();
  RunFor(20 * kSecond);
  call = Open(1);
  RunFor(3 * kSecond);
  EXPECT_THAT(call->values, ElementsAre("0", "1"));
}

TEST_F(HostedConsumerTest, AClientSeesNothingBeforeItsStartAtATimeIsCommitted) {
  Start(1);
  Append(0, 2);
  open_.mutable_start()->set_append_time_ms(1);
  world_->lose_commits = true;
  const Call call = Open(0, std::nullopt);
  RunFor(5 * kSecond);
  EXPECT_THAT(call->assigned, IsEmpty());
  world_->lose_commits = false;
  ASSERT_TRUE(Until([&] { return call->values.size() == 2; }));
  EXPECT_EQ(Committed(0), 0);
}

TEST_F(HostedConsumerTest, DeletedRecordsAreReportedAsAGapOrAnError) {
  Start(1);
  Append(0, 1);
  const Call first = Open(0);
  ASSERT_TRUE(Until([&] { return !world_->reported.empty(); }));
  first->HalfClose();
  EXPECT_EQ(EndOf(first), Reason::OK);
  Append(0, 4);
  DeleteBefore(4);
  open_.set_fail_on_gap(true);
  EXPECT_EQ(EndOf(Open(1)), Reason::OFFSET_OUT_OF_RANGE);
  open_.set_fail_on_gap(false);
  open_.mutable_start()->set_end(true);
  const Call call = Open(2, std::nullopt);
  RunFor(3 * kSecond);
  EXPECT_THAT(call->gaps, ElementsAre(Reason::OFFSET_OUT_OF_RANGE));
  EXPECT_THAT(call->values, ElementsAre("3"));
  EXPECT_EQ(Committed(0), 1);
}

TEST_F(HostedConsumerTest, ANewInstanceOfAStaticMemberFencesTheOldOne) {
  Start(1);
  open_.set_member("worker");
  const Call old_one = Open(0);
  ASSERT_TRUE(Until([&] { return old_one->joined; }));
  const Call new_one = Open(1);
  EXPECT_EQ(EndOf(old_one, kSecond), Reason::MEMBER_FENCED);
  Append(0, 1);
  EXPECT_TRUE(Until([&] { return new_one->values.size() == 1; }, kSecond));
}

TEST_F(HostedConsumerTest, ATopicThatIsCreatedAgainIsReadFromItsStart) {
  Start(1);
  Append(0, 3);
  open_.set_fail_on_gap(true);
  const Call call = Open(0);
  ASSERT_TRUE(Until([&] { return call->values.size() == 3; }));
  ASSERT_TRUE(
      cluster().Ask(cluster().Controller().value(), kDeleteTopicCall, kDeletionOf("t")).ok());
  ASSERT_TRUE(Until([&] { return call->assigned.empty(); }));
  ASSERT_TRUE(cluster().CreateTopic("t", 1, 3).ok());
  Append(0, 1);
  RunFor(5 * kSecond);
  EXPECT_THAT(call->values, ElementsAre("0", "1", "2", "0"));
  EXPECT_FALSE(call->end);
}

TEST_F(HostedConsumerTest, BuffersCountAsMemoryAndAreGivenBack) {
  Start(1);
  Append(0, 4, 300'000);
  const size_t node = (cluster().LeaderOf("t", 0).value() + 1) % 3;
  Gate& gate = cluster().node(node).broker().gate();
  MemoryPermit full = gate.Charge(nullptr, MemoryUse::kReplies, 4 * limits::kReplyMemoryBytes);
  const Call call = Open(node);
  RunFor(5 * kSecond);
  EXPECT_THAT(call->values, IsEmpty());
  full = MemoryPermit();
  ASSERT_TRUE(Until([&] { return call->values.size() == 4; }));
  EXPECT_GT(gate.memory_used(MemoryUse::kStreams), 0u);
  call->HalfClose();
  EXPECT_EQ(EndOf(call), Reason::OK);
  RunFor(5 * kSecond);
  EXPECT_EQ(gate.memory_used(MemoryUse::kStreams) + gate.memory_used(MemoryUse::kReplies), 0u);
}

TEST_F(HostedConsumerTest, ABufferThatWaitsForCreditIsDroppedWhenMemoryIsShort) {
  Start(1);
  Append(0, 3, 1'000);
  open_.mutable_credit()->set_records(1);
  const Call call = Open(0, std::nullopt);
  Gate& gate = cluster().node(0).broker().gate();
  RunFor(5 * kSecond);
  EXPECT_GT(gate.memory_used(MemoryUse::kReplies), 2'000u);
  const size_t share = gate.memory_limit(MemoryUse::kReplies);
  const MemoryPermit others = gate.Charge(nullptr, MemoryUse::kReplies, share);
  RunFor(2 * kSecond);
  EXPECT_EQ(gate.memory_used(MemoryUse::kReplies), share);
  call->report_within = 0;
  call->ReportAll();
  EXPECT_TRUE(Until([&] { return call->values.size() == 3; }));
}

TEST_F(HostedConsumerTest, AnAbandonedCallDoesNotReplaceTheStaticMemberOfALaterOne) {
  Start(1);
  open_.set_member("static");
  const Call first = Open(2);
  ASSERT_TRUE(Until([&] { return first->joined; }));
  const size_t other = (Coordinator() + 1) % 3;
  // This call is cancelled while it repeats its join.
  world_->isolated.insert(other);
  const Call retrying = Open(other);
  RunFor(4 * kSecond);
  retrying->consumer().Close(MakeError(Reason::CANCELLED, "the client went away"));
  const Call later = Open(Coordinator());
  ASSERT_TRUE(Until([&] { return later->joined; }));
  world_->isolated.clear();
  // A broker that was frozen reads this call together with its cancellation.
  const Call thawed = Open(other);
  RunFor(10 * kMillisecond);
  thawed->consumer().Close(MakeError(Reason::CANCELLED, "the client went away"));
  RunFor(10 * kSecond);
  EXPECT_EQ(EndOf(retrying), Reason::CANCELLED);
  EXPECT_EQ(EndOf(thawed), Reason::CANCELLED);
  EXPECT_FALSE(later->end) << *later->end;
}

TEST_F(HostedConsumerTest, OnlyTheClientCommitsIfItAsksToAndOnlyWhileItHoldsThePartition) {
  Start(1);
  Append(0, 3);
  open_.set_client_commits(true);
  open_.mutable_credit()->set_records(4);  // Each reply has one record.
  const Call call = Open(0, std::nullopt);
  ASSERT_TRUE(Until([&] { return call->values.size() == 3; }));
  std::vector<v1::CommitOffsetsRequest> commits;
  for (const auto& [id, reply] : call->unreported) commits.push_back(reply.commit());
  call->ReportAll();
  RunFor(3 * kSecond);
  EXPECT_EQ(Committed(0), -1);
  EXPECT_EQ(Commit(commits.at(1)), Reason::OK);
  EXPECT_EQ(Commit(commits.at(0)), Reason::STALE_COMMIT);
  call->HalfClose();
  EXPECT_EQ(EndOf(call), Reason::OK);
  const Call next = Open(1, std::nullopt);
  ASSERT_TRUE(Until([&] { return !next->values.empty(); }));
  EXPECT_EQ(Commit(commits.at(2)), Reason::UNKNOWN_MEMBER);
  EXPECT_EQ(Committed(0), 2);
  EXPECT_THAT(next->values, ElementsAre("2"));
}

TEST_F(HostedConsumerTest, APausedPartitionSendsNothingAndResumesWhereItWas) {
  Start(2);
  Append(0, 4);
  open_.mutable_credit()->set_records(1);
  open_.mutable_subscription()->set_progress_timeout_ms(5'000);
  const Call call = Open(0, std::nullopt);
  Request(call, "paused { topics { topic: 't' } }");
  RunFor(10 * kSecond);
  EXPECT_THAT(call->values, IsEmpty());
  Request(call, "paused {}");
  ASSERT_TRUE(Until([&] { return call->values.size() == 1; }));
  // The other three records are buffered by now.
  Request(call, "paused { topics { topic: 't' partitions: 0 } }");
  call->report_within = 0;
  call->ReportAll();
  Append(1, 1);
  RunFor(10 * kSecond);
  EXPECT_THAT(call->values, ElementsAre("0", "0"));
  Request(call, "paused {}");
  RunFor(3 * kSecond);
  EXPECT_THAT(call->values, ElementsAre("0", "0", "1", "2", "3"));
  EXPECT_EQ(Committed(0), 4);
}

TEST_F(HostedConsumerTest, ASeekWithdrawsTheOpenRepliesAndItsPositionIsCommitted) {
  Start(1);
  Append(0, 5);
  open_.mutable_credit()->set_records(3);
  const Call call = Open(0, std::nullopt);
  ASSERT_TRUE(Until([&] { return call->values.size() == 3; }));
  call->Report(2);
  Seek(call, "offset: 1");
  call->Report(1);
  call->Report(3);
  RunFor(3 * kSecond);
  EXPECT_THAT(call->values, ElementsAre("1", "2", "3"));
  EXPECT_EQ(Committed(0), 1);
  Seek(call, "end: true");
  RunFor(3 * kSecond);
  EXPECT_THAT(call->values, IsEmpty());
  EXPECT_EQ(Committed(0), 5);
  Seek(call, "start: true");
  RunFor(kSecond);
  call->Report(call->unreported.begin()->first);
  RunFor(3 * kSecond);
  EXPECT_EQ(call->values.front(), "0");
  EXPECT_EQ(Committed(0), 1);
  EXPECT_THAT(call->warnings, IsEmpty());
  Seek(call, "start: true", 7);
  EXPECT_THAT(call->warnings, ElementsAre(Pair("t", Reason::PARTITION_NOT_HELD)));
  Seek(call, "offset: -1");
  EXPECT_EQ(EndOf(call), Reason::INVALID_REQUEST);
}

TEST_F(HostedConsumerTest, ASeekOutlastsAPauseAndTheCall) {
  Start(1);
  Append(0, 5);
  const Call call = Open(0);
  ASSERT_TRUE(Until([&] { return call->values.size() == 5; }));
  RunFor(3 * kSecond);
  Request(call, "paused { topics { topic: 't' } }");
  Seek(call, "start: true");
  Seek(call, "offset: 2");
  call->HalfClose();
  EXPECT_EQ(EndOf(call), Reason::OK);
  EXPECT_EQ(call->answered_seeks, 2);
  EXPECT_THAT(call->warnings, ElementsAre(Pair("t", Reason::CANCELLED)));
  EXPECT_EQ(Committed(0), 2);
}

TEST_F(HostedConsumerTest, ASeekBeyondTheEndIsNotCommitted) {
  Start(1);
  Append(0, 2);
  open_.set_fail_on_gap(true);
  const Call call = Open(0);
  ASSERT_TRUE(Until([&] { return call->values.size() == 2; }));
  RunFor(kMillisecond);
  Seek(call, "offset: 1000");
  EXPECT_EQ(EndOf(call), Reason::OFFSET_OUT_OF_RANGE);
  EXPECT_EQ(Committed(0), 2);
}

TEST_F(HostedConsumerTest, APartitionMovesOnlyWhenItsRevocationIsConfirmed) {
  Start(2);
  for (const uint32_t partition : {0, 1}) Append(partition, 1);
  open_.set_confirm_revocations(true);
  const Call first = Open(0, std::nullopt);
  ASSERT_TRUE(Until([&] { return first->values.size() == 2; }));
  const Call second = Open(1);
  ASSERT_TRUE(Until([&] { return first->revoking.size() == 1; }));
  const auto [partition, notice] = *first->revoking.begin();
  // The seek withdraws the record, but not the notice.
  Seek(first, "start: true", partition);
  EXPECT_THAT(first->warnings, ElementsAre(Pair("t", Reason::PARTITION_NOT_HELD)));
  first->ReportAll();
  RunFor(20 * kSecond);
  EXPECT_THAT(second->assigned, IsEmpty());
  first->Report(notice);
  ASSERT_TRUE(Until([&] { return second->values.size() == 1; }, kSecond));
  // A broker that stops sends the notices too.
  first->consumer().Drain(MakeError(Reason::SHUTTING_DOWN, "the broker is stopping"), 60 * kSecond);
  RunFor(5 * kSecond);
  EXPECT_FALSE(first->end);
  first->Report(first->revoking.at(1 - partition));
  EXPECT_EQ(EndOf(first, kSecond), Reason::SHUTTING_DOWN);
  EXPECT_EQ(Committed(1 - partition), 1);
}

TEST_F(HostedConsumerTest, AMissingOrInvalidTopicIsReportedOnce) {
  Start(1);
  for (const char* name : {"later", "no good"}) open_.mutable_subscription()->add_topics(name);
  const Call call = Open(0);
  RunFor(20 * kSecond);
  EXPECT_THAT(std::exchange(call->warnings, {}),
              ElementsAre(Pair("later", Reason::UNKNOWN_TOPIC),
                          Pair("no good", Reason::INVALID_TOPIC_NAME)));
  ASSERT_TRUE(cluster().CreateTopic("later", 1, 3).ok());
  ASSERT_TRUE(
      cluster().Ask(cluster().Controller().value(), kDeleteTopicCall, kDeletionOf("t")).ok());
  RunFor(20 * kSecond);
  EXPECT_THAT(call->warnings, ElementsAre(Pair("t", Reason::UNKNOWN_TOPIC)));
  EXPECT_FALSE(call->end);
  open_.mutable_subscription()->mutable_topics()->DeleteSubrange(0, 2);
  EXPECT_EQ(EndOf(Open(0)), Reason::INVALID_TOPIC_NAME);
}

TEST_F(HostedConsumerTest, AClientThatCollectsABatchGetsItWithoutNamingACredit) {
  Start(1);
  Append(0, 100);
  const Call call = Open(0, std::nullopt);
  ASSERT_TRUE(Until([&] { return !call->values.empty(); }));
  RunFor(kSecond);
  EXPECT_EQ(call->values.size(), 8u);
  EXPECT_TRUE(Until([&] { return call->values.size() == 100; }, 12 * kSecond));
}

TEST(ReplyWindowTest, RepliesGrowOnlyAsFarAsTheClientHasShownToBeQuick) {
  ReplyWindow window({256, 1 << 20}, /*random=*/7, /*client_commits=*/false);
  const auto partition = std::make_shared<HeldPartition>();
  MonoTime now;
  const auto process = [&](int64_t records, Nanos time) {
    const uint64_t id = window.Open(now, partition, {records, 10}, {}, {});
    now = now + time;
    EXPECT_TRUE(window.Report(now, id).ok());
    return window.NextLimit().records;
  };
  for (int i = 0; i < 10; ++i) EXPECT_EQ(process(1, 100 * kMillisecond), 2);
  for (const int64_t records : {2, 4, 8, 16, 32}) EXPECT_EQ(process(records, 0), 2 * records);
  EXPECT_EQ(process(64, 0), 64);
  EXPECT_EQ(process(64, 5 * kSecond), 32);
}

TEST(ReplyWindowTest, RepliesStayLargeForASlowClientThatCommitsEachOne) {
  ReplyWindow window({256, 1 << 20}, /*random=*/7, /*client_commits=*/true);
  const auto partition = std::make_shared<HeldPartition>();
  std::vector<uint64_t> ids;
  while (window.HasCredit()) ids.push_back(window.Open({}, partition, {1, 10}, {}, {}));
  EXPECT_EQ(ids.size(), 193u);
  EXPECT_TRUE(window.Report(MonoTime() + 5 * kSecond, ids.front()).ok());
  EXPECT_TRUE(window.HasCredit());
  EXPECT_EQ(window.NextLimit().records, 64);
}

// Clients come, stall and go while brokers crash, links break and calls are lost.
void HostedConsumerTest::RunChaos(uint64_t seed) {
  constexpr uint32_t kPartitions = 4;
  Start(kPartitions, seed);
  CheckEveryCommit();
  Random& random = *world_->random;
  world_->lose_one_in = 60;
  open_.mutable_credit()->set_records(8);
  open_.mutable_subscription()->set_session_timeout_ms(3'000);
  open_.mutable_subscription()->set_progress_timeout_ms(4'000);
  std::array<Call, 3> calls;
  const auto call_again = [&] {
    for (Call& call : calls) {
      if (call && !call->end) continue;
      EXPECT_TRUE(!call || call->end->ok() || IsRetryable(*call->end)) << *call->end;
      if (const size_t node = random.Below(3); cluster().node(node).ready())
        call = Open(node, 300 * kMillisecond);
    }
  };
  for (int round = 0; round < 12; ++round) {
    const size_t victim = random.Below(3);
    const uint64_t fault = random.Below(4);
    if (fault == 0) cluster().node(victim).Crash(true);
    if (fault == 1) cluster().Isolate(*world_->isolated.insert(victim).first);
    if (fault == 2 && calls[victim]) calls[victim]->HalfClose();
    if (fault == 3 && calls[victim]) calls[victim]->report_within = 6 * kSecond;
    for (int step = 0; step < 12; ++step) {
      call_again();
      const auto partition = static_cast<uint32_t>(random.Below(kPartitions));
      cluster().Append("t", partition, "v", 100 * kMillisecond).IgnoreError();
      RunFor(static_cast<Nanos>(random.Below(600 * kMillisecond)));
    }
    if (fault == 0) cluster().node(victim).Start();
    world_->isolated.clear();
    cluster().network.Heal();
    ASSERT_TRUE(cluster().AwaitReady());
  }
  world_->lose_one_in = 0;
  for (int second = 0; second < 30; ++second) {
    call_again();
    for (Call& call : calls) call->report_within = 0;
    RunFor(kSecond);
  }
  for (uint32_t partition = 0; partition < kPartitions; ++partition) {
    const size_t stored = cluster().ReadAll("t", partition).value().size();
    EXPECT_GT(stored, 10u);
    EXPECT_EQ(world_->reported[partition].size(), stored);
    EXPECT_EQ(Committed(partition), static_cast<int64_t>(stored));
  }
}

TEST_F(HostedConsumerTest, NoRecordIsSkippedThroughFaults) {
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    SCOPED_TRACE(seed);
    RunChaos(seed);
  }
}

}  // namespace
}  // namespace varve::server
