// What a member knows of itself, event by event.
#include "client/consumer/consumer_member.h"

#include <gtest/gtest.h>

#include "client/consumer/redelivery_draw.h"
#include "common/base/limits.h"

namespace varve::client {
namespace {

constexpr Nanos kTimeout = 10 * kSecond;
const TopicPartition kFirst{"t", 0};
const TopicPartition kSecondOne{"t", 1};
using Partitions = ConsumerMember::Partitions;

class ConsumerMemberTest : public ::testing::Test {
 protected:
  void Answer(uint64_t epoch, const Partitions& partitions, const std::string& topic_id = "id") {
    std::vector<HeldPartition> assignment;
    for (const TopicPartition& partition : partitions) assignment.push_back({partition, topic_id});
    member_.OnAnswer(member_.NextBeat(now_), epoch, assignment);
  }
  // Assigned, located and told.
  void Own(const Partitions& partitions, int64_t offset) {
    Answer(member_.epoch() + 1, partitions);
    for (const auto& search : member_.TakeSearches()) member_.OnFound(search, offset, true);
    member_.TakeNews();
  }
  void AnswerCommit(const Status& status = Status()) {
    const auto request = member_.commits().Next();
    ASSERT_TRUE(request.has_value());
    member_.OnCommitted(request->number, std::vector<Status>(request->offsets.size(), status));
  }
  bool Holds(const TopicPartition& partition) {
    for (const HeldPartition& held : member_.NextBeat(now_).held)
      if (held.partition == partition) return true;
    return false;
  }

  ConsumerMember member_{kTimeout};
  MonoTime now_ = MonoTime{} + kSecond;
};

TEST_F(ConsumerMemberTest, ReadsWhereTheGroupWas) {
  Answer(1, {kFirst});
  EXPECT_TRUE(member_.TakeNews().empty()) << "its offset is not known yet";
  const auto searches = member_.TakeSearches();
  ASSERT_EQ(searches.size(), 1u);
  member_.OnFound(searches[0], 42, true);
  EXPECT_TRUE(member_.Readings().empty()) << "the application has not heard of it";
  EXPECT_EQ(member_.TakeNews().assigned, Partitions{kFirst});
  EXPECT_EQ(member_.Readings().at(kFirst).from, 42);
}

TEST_F(ConsumerMemberTest, TheFirstOffsetOfAGroupIsCommittedBeforeAnythingIsDelivered) {
  Answer(1, {kFirst});
  member_.OnFound(member_.TakeSearches().at(0), 7, false);
  EXPECT_TRUE(member_.TakeNews().empty());
  AnswerCommit();
  EXPECT_EQ(member_.TakeNews().assigned, Partitions{kFirst});
}

// Whoever stops at the end must not take the partitions that were found first for all of them.
TEST_F(ConsumerMemberTest, IsSettledWhenTheApplicationKnowsOfAllPartitions) {
  EXPECT_FALSE(member_.IsSettled()) << "it has not joined";
  Answer(1, {kFirst, kSecondOne});
  const auto searches = member_.TakeSearches();
  member_.OnFound(searches.at(0), 0, false);
  AnswerCommit();
  EXPECT_EQ(member_.TakeNews().assigned, Partitions{kFirst});
  EXPECT_EQ(member_.Owned().size(), 1u);
  EXPECT_FALSE(member_.IsSettled());
  member_.OnFound(searches.at(1), 0, false);
  AnswerCommit();
  EXPECT_FALSE(member_.IsSettled());
  EXPECT_EQ(member_.TakeNews().assigned, Partitions{kSecondOne});
  EXPECT_TRUE(member_.IsSettled());
}

TEST_F(ConsumerMemberTest, APartitionWhoseFirstCommitIsRefusedBeginsAgain) {
  Answer(1, {kFirst});
  member_.OnFound(member_.TakeSearches().at(0), 7, false);
  EXPECT_FALSE(member_.BeginAgain()) << "its commit is under way";
  AnswerCommit(Status({.reason = "INTERNAL", .message = "no"}));
  EXPECT_TRUE(member_.TakeNews().empty());
  EXPECT_TRUE(member_.BeginAgain());
  EXPECT_FALSE(member_.BeginAgain());
  member_.OnFound(member_.TakeSearches().at(0), 7, false);
  AnswerCommit();
  EXPECT_EQ(member_.TakeNews().assigned, Partitions{kFirst});
}

// All commits fail when one partition was lost and came back.
TEST_F(ConsumerMemberTest, APartitionWhoseFirstCommitIsGivenUpBeginsAgain) {
  Own({kFirst}, 5);
  Answer(2, {kFirst, kSecondOne});
  member_.OnFound(member_.TakeSearches().at(0), 7, false);
  member_.OnAnswer(member_.NextBeat(now_), 3,
                   std::vector<HeldPartition>{{kFirst, "later"}, {kSecondOne, "id"}});
  EXPECT_EQ(member_.TakeSearches().size(), 2u);
}

TEST_F(ConsumerMemberTest, APartitionIsGivenUpWhenItsCommitIsThrough) {
  Own({kFirst, kSecondOne}, 0);
  member_.Delivered(kFirst, 5);
  Answer(member_.epoch() + 1, {kSecondOne});
  EXPECT_FALSE(member_.Readings().contains(kFirst)) << "nothing more of it";
  member_.Processed();
  EXPECT_EQ(member_.TakeNews().revoked, Partitions{kFirst});
  EXPECT_TRUE(Holds(kFirst)) << "the application may commit";
  member_.CommitProcessed();
  member_.Release({kFirst});
  EXPECT_FALSE(member_.HasGivenUp());
  EXPECT_TRUE(Holds(kFirst)) << "the commit is under way";
  AnswerCommit();
  EXPECT_TRUE(member_.HasGivenUp());
  EXPECT_FALSE(Holds(kFirst));
  EXPECT_FALSE(member_.HasGivenUp());
}

TEST_F(ConsumerMemberTest, NothingIsDeliveredWhenTheGroupMayHaveGivenUpOnTheMember) {
  Own({kFirst}, 0);
  EXPECT_TRUE(member_.MayDeliver(now_ + kTimeout - 1));
  EXPECT_FALSE(member_.MayDeliver(now_ + kTimeout));
  const ConsumerMember::Beat before = member_.NextBeat(now_);
  member_.Distrust(now_ + 1);
  member_.OnAnswer(before, member_.epoch(), std::nullopt);
  EXPECT_FALSE(member_.MayDeliver(now_ + 2)) << "it was sent before the doubt";
  member_.OnAnswer(member_.NextBeat(now_ + 2), member_.epoch(), std::nullopt);
  EXPECT_TRUE(member_.MayDeliver(now_ + 2));
}

TEST_F(ConsumerMemberTest, AfterTheMembershipAllIsLostAndOldAnswersMeanNothing) {
  Own({kFirst}, 3);
  const ConsumerMember::Beat old = member_.NextBeat(now_);
  Status told;
  member_.Commit({{kFirst, 4, {}}}, [&](const Status& status) { told = status; });
  EXPECT_TRUE(member_.OnLost(member_.membership(), Status({.reason = "UNKNOWN_MEMBER"})));
  for (const auto& done : member_.commits().TakeDone()) done();
  EXPECT_EQ(told.reason(), "UNKNOWN_MEMBER");
  EXPECT_EQ(member_.TakeNews().lost, Partitions{kFirst});
  EXPECT_EQ(member_.NextBeat(now_).epoch, 0u) << "it joins again";
  member_.OnAnswer(old, 9, std::vector<HeldPartition>{{kFirst, "id"}});
  EXPECT_TRUE(member_.TakeSearches().empty());
  EXPECT_FALSE(member_.OnLost(old.membership, Status()));
}

TEST_F(ConsumerMemberTest, ASeekMovesTheGroupsOffset) {
  Own({kFirst}, 10);
  member_.Delivered(kFirst, 20);
  ASSERT_TRUE(member_.Seek(kFirst, StartPosition::Offset(5)));
  member_.Processed();
  member_.CommitProcessed();
  EXPECT_EQ(member_.commits().Next()->offsets.at(0).offset, 5);
  ASSERT_TRUE(member_.Seek(kFirst, StartPosition::End()));
  EXPECT_TRUE(member_.Readings().empty()) << "the end is being looked up";
  const auto search = member_.TakeSearches().at(0);
  ASSERT_TRUE(member_.Seek(kFirst, StartPosition::Offset(6)));
  member_.OnFound(search, 99, false);
  EXPECT_EQ(member_.Readings().at(kFirst).from, 6) << "the later seek counts";
  EXPECT_FALSE(member_.Seek(kSecondOne, StartPosition::Start()));
}

// Else a group would not notice that records which it has processed are gone.
TEST_F(ConsumerMemberTest, TheLeaderEpochGoesWithThePositionAndItsCommits) {
  const auto epoch_of_commit = [this](int64_t offset) {
    member_.Commit({{kFirst, offset, {}}}, nullptr);
    const auto request = member_.commits().Next();
    member_.OnCommitted(request->number, {Status()});
    return request->offsets.at(0).leader_epoch;
  };
  Answer(1, {kFirst});
  member_.OnFound(member_.TakeSearches().at(0), 10, true, 3);
  member_.TakeNews();
  EXPECT_EQ(member_.Readings().at(kFirst).leader_epoch, 3u);
  member_.Delivered(kFirst, 20, 4);
  EXPECT_EQ(epoch_of_commit(15), 4u);
  EXPECT_EQ(epoch_of_commit(30), 0u) << "nothing was read so far";
  ASSERT_TRUE(member_.Seek(kFirst, StartPosition::Offset(5)));
  EXPECT_EQ(epoch_of_commit(5), 0u) << "the application's own offset";
}

TEST_F(ConsumerMemberTest, ATopicOfTheSameNameBeginsAnew) {
  Own({kFirst}, 10);
  member_.Commit({{kFirst, 12, {}}}, nullptr);
  Answer(member_.epoch() + 1, {kFirst}, "another");
  EXPECT_TRUE(member_.commits().empty()) << "that offset was of the former topic";
  EXPECT_EQ(member_.TakeNews().lost, Partitions{kFirst});
  EXPECT_EQ(member_.TakeSearches().size(), 1u);
}

TEST(CommitQueueTest, OneRequestAtATimeAndTheLastOffsetOfEachPartition) {
  CommitQueue queue;
  std::vector<std::string> told;
  const auto note = [&](const std::string& name) {
    return [&told, name](const Status& status) {
      told.push_back(name + std::string(status.reason()));
    };
  };
  queue.Add({{kFirst, 1, {}}}, note("a"));
  const auto first = queue.Next();
  queue.Add({{kFirst, 2, {}}}, note("b"));
  queue.Add({{kFirst, 3, "m"}, {kSecondOne, 9, {}}}, note("c"));
  EXPECT_FALSE(queue.Next()) << "the first is under way";
  EXPECT_TRUE(queue.OnAnswer(first->number + 1, {Status()}).empty());
  EXPECT_EQ(queue.OnAnswer(first->number, {Status()}).size(), 1u);
  const auto second = queue.Next();
  ASSERT_EQ(second->offsets.size(), 2u);
  EXPECT_EQ(second->offsets[0].offset, 3);
  EXPECT_EQ(second->offsets[0].metadata, "m");
  EXPECT_GT(second->number, first->number);
  queue.OnAnswer(second->number, {Status(), Status({.reason = "PARTITION_NOT_HELD"})});
  for (const auto& done : queue.TakeDone()) done();
  EXPECT_EQ(told, (std::vector<std::string>{"a", "b", "cPARTITION_NOT_HELD"}));
  EXPECT_TRUE(queue.empty());
}

// --- Redelivery

TEST_F(ConsumerMemberTest, GoesBackToWhatWasCommittedWhenTheRecordsWereReturned) {
  Own({kFirst, kSecondOne}, 10);
  member_.Delivered(kFirst, 15);
  member_.Delivered(kSecondOne, 15);
  member_.PlanRewind(kFirst);
  member_.Commit({{kFirst, 15, {}}}, nullptr);
  AnswerCommit();
  member_.Processed();
  EXPECT_EQ(member_.Rewind(), 1u);
  EXPECT_EQ(member_.Readings().at(kFirst).from, 10);
  EXPECT_EQ(member_.Readings().at(kSecondOne).from, 15);
  EXPECT_EQ(member_.Rewind(), 0u) << "once";
  member_.Delivered(kFirst, 12);
  member_.Processed();
  member_.CommitProcessed();
  const auto commit = member_.commits().Next();
  ASSERT_TRUE(commit.has_value());
  for (const PartitionOffset& offset : commit->offsets)
    EXPECT_EQ(offset.offset, 15) << "the group does not go back";
  member_.PlanRewind(kFirst);
  EXPECT_EQ(member_.Rewind(), 1u);
  EXPECT_EQ(member_.Readings().at(kFirst).from, 10) << "15 would skip records";
}

TEST_F(ConsumerMemberTest, ALateDivergenceSkipsNothing) {
  Own({kFirst}, 10);
  member_.Delivered(kFirst, 50);
  member_.GoBack(kFirst, 30);
  EXPECT_EQ(member_.Readings().at(kFirst).from, 30);
  ASSERT_TRUE(member_.Seek(kFirst, StartPosition::Offset(5)));
  member_.GoBack(kFirst, 30);
  EXPECT_EQ(member_.Readings().at(kFirst).from, 5);
}

TEST_F(ConsumerMemberTest, DoesNotGoBackBehindASeekOrWithAPartitionThatIsLost) {
  Own({kFirst}, 10);
  member_.Delivered(kFirst, 15);
  member_.PlanRewind(kFirst);
  ASSERT_TRUE(member_.Seek(kFirst, StartPosition::Offset(40)));
  EXPECT_EQ(member_.Rewind(), 0u);
  member_.Delivered(kFirst, 50);
  member_.PlanRewind(kFirst);
  EXPECT_EQ(member_.Rewind(), 1u);
  EXPECT_EQ(member_.Readings().at(kFirst).from, 40) << "the group is still at 10";
  ASSERT_TRUE(member_.Seek(kFirst, StartPosition::Offset(5)));
  member_.Delivered(kFirst, 7);
  member_.PlanRewind(kFirst);
  EXPECT_EQ(member_.Rewind(), 1u);
  member_.CommitProcessed();
  EXPECT_EQ(member_.commits().Next()->offsets.at(0).offset, 5) << "the group follows a seek";
  member_.Delivered(kFirst, 50);
  member_.PlanRewind(kFirst);
  Answer(member_.epoch() + 1, {});
  EXPECT_EQ(member_.Rewind(), 0u);
}

TEST(RedeliveryDraw, ChoosesBySeedAndRecordAloneAndEachOnce) {
  constexpr int64_t kRecords = 20'000;
  const auto chosen = [](uint64_t seed, const TopicPartition& partition) {
    RedeliveryDraw draw({.probability = 0.1, .seed = seed});
    std::vector<int64_t> out;
    for (int64_t offset = 0; offset < kRecords; ++offset) {
      if (draw.Choose(partition, offset)) out.push_back(offset);
      EXPECT_FALSE(draw.Choose(partition, offset)) << "it came again";
    }
    return out;
  };
  const std::vector<int64_t> first = chosen(1, kFirst);
  EXPECT_NEAR(static_cast<double>(first.size()), kRecords / 10.0, 200);
  EXPECT_EQ(chosen(1, kFirst), first);
  EXPECT_NE(chosen(2, kFirst), first);
  EXPECT_NE(chosen(1, kSecondOne), first);
  EXPECT_NE(chosen(1, {"u", 0}), first);
  RedeliveryDraw all({.probability = 1});
  EXPECT_TRUE(all.Choose(kFirst, 7));
  RedeliveryDraw none({});
  EXPECT_FALSE(none.enabled());
  EXPECT_FALSE(none.Choose(kFirst, 7));
}

// --- Transactions

TEST_F(ConsumerMemberTest, WhatATransactionCommitsIsKnownWhenItHas) {
  Own({kFirst}, 0);
  member_.Delivered(kFirst, 5);
  member_.CommitWithin({"copy", 7, 0}, nullptr);
  AnswerCommit();
  EXPECT_EQ(member_.DeliveredOffsets().size(), 1u) << "it is not decided";
  member_.OnTransactionEnd(true);
  EXPECT_TRUE(member_.DeliveredOffsets().empty());
  EXPECT_TRUE(member_.TakeSearches().empty());
}

TEST_F(ConsumerMemberTest, AfterAnAbortItAsksTheGroupWhereToGoOn) {
  Own({kFirst, kSecondOne}, 2);
  member_.Delivered(kFirst, 5);
  const uint64_t stay = member_.Readings().at(kFirst).stay;
  member_.OnTransactionEnd(false);
  EXPECT_FALSE(member_.Readings().contains(kFirst));
  EXPECT_TRUE(member_.Readings().contains(kSecondOne)) << "nothing of it was delivered";
  const auto searches = member_.TakeSearches();
  ASSERT_EQ(searches.size(), 1u);
  EXPECT_FALSE(searches.front().to.has_value());
  member_.OnFound(searches.front(), 2, true);
  EXPECT_EQ(member_.Readings().at(kFirst).from, 2);
  EXPECT_NE(member_.Readings().at(kFirst).stay, stay);
}

TEST_F(ConsumerMemberTest, RecordsWhosePartitionWentAwayAreRemembered) {
  Own({kFirst, kSecondOne}, 0);
  member_.Delivered(kFirst, 5);
  Answer(member_.epoch() + 1, {kFirst});
  member_.Release(member_.TakeNews().revoked);
  EXPECT_FALSE(member_.HasLostRecords()) << "nothing of the second one was delivered";
  Answer(member_.epoch() + 1, {});
  member_.Release(member_.TakeNews().revoked);
  EXPECT_TRUE(member_.HasLostRecords());
  member_.OnTransactionEnd(false);
  EXPECT_FALSE(member_.HasLostRecords());
}

TEST_F(ConsumerMemberTest, ASeekBackCountsThoughThePartitionIsBeingTaken) {
  Own({kFirst}, 0);
  member_.Delivered(kFirst, 10);
  Answer(2, {});
  EXPECT_TRUE(member_.Seek(kFirst, StartPosition::Offset(5)));
  member_.Processed();
  member_.CommitProcessed();
  EXPECT_EQ(member_.commits().Next().value().offsets.at(0).offset, 5);
}

TEST_F(ConsumerMemberTest, WhatTheApplicationCommittedIsNotUndone) {
  Own({kFirst}, 0);
  member_.Delivered(kFirst, 10);
  member_.Commit(member_.DeliveredOffsets(), nullptr);
  AnswerCommit();
  member_.CommitProcessed();
  EXPECT_TRUE(member_.commits().empty());
}

TEST_F(ConsumerMemberTest, ASeekBackIsCommittedBehindWhatIsUnderWay) {
  Own({kFirst}, 0);
  member_.Delivered(kFirst, 10);
  member_.Commit(member_.DeliveredOffsets(), nullptr);
  member_.Seek(kFirst, StartPosition::Offset(0));
  EXPECT_EQ(member_.DeliveredOffsets().size(), 1u);
}

TEST(CommitQueueTest, WhatNoRequestHoldsGoesInSeveralAndIsAnsweredOnce) {
  std::vector<PartitionOffset> offsets;
  for (uint32_t i = 0; i < 25'000; ++i) offsets.push_back({{"t", i}, 1, {}});
  CommitQueue queue;
  std::vector<std::string> told;
  queue.Add(offsets, [&](const Status& status) { told.emplace_back(status.reason()); });
  size_t sent = 0;
  while (const auto request = queue.Next()) {
    EXPECT_LE(request->offsets.size(), limits::kMaxRequestItems);
    EXPECT_TRUE(told.empty());
    std::vector<Status> results(request->offsets.size());
    if (sent == 0) results[0] = Status({.reason = "PARTITION_NOT_HELD", .message = "no"});
    sent += results.size();
    queue.OnAnswer(request->number, results);
    for (const auto& done : queue.TakeDone()) done();
  }
  EXPECT_EQ(sent, offsets.size());
  EXPECT_EQ(told, std::vector<std::string>{"PARTITION_NOT_HELD"});
}

TEST_F(ConsumerMemberTest, AnAbortWhileAPartitionIsTakenLeavesNothingToCommit) {
  Own({kFirst}, 0);
  member_.Delivered(kFirst, 1'000);
  member_.CommitWithin({"id"}, nullptr);
  AnswerCommit();
  member_.OnTransactionEnd(true);
  member_.Delivered(kFirst, 1'001);
  Answer(2, {});
  member_.OnTransactionEnd(false);
  EXPECT_TRUE(member_.DeliveredOffsets().empty());
  member_.Release(member_.TakeNews().revoked);
  EXPECT_FALSE(member_.HasLostRecords());
}

TEST_F(ConsumerMemberTest, ASeekDoesNotHideThatATransactionHasLostItsInput) {
  Own({kFirst}, 0);
  member_.Delivered(kFirst, 10);
  member_.Seek(kFirst, StartPosition::Offset(5));
  member_.OnLost(member_.membership(), Status());
  EXPECT_TRUE(member_.HasLostRecords());
}

TEST_F(ConsumerMemberTest, ACommitStopsAtAnUnfinishedRecord) {
  Own({kFirst}, 0);
  member_.Delivered(kFirst, 30);
  member_.SetUnfinished({{kFirst, member_.SeekNumber(kFirst), 10}});
  member_.Commit(member_.DeliveredOffsets(), nullptr);
  EXPECT_EQ(member_.commits().Next()->offsets.at(0).offset, 10);
}

TEST_F(ConsumerMemberTest, UncommittedRecordsAreRepeatedAlsoFromBeforeASeek) {
  Own({kFirst}, 0);
  EXPECT_FALSE(member_.PassesRecords({{kFirst, 10}}));
  member_.Delivered(kFirst, 10);
  member_.Commit({{kFirst, 4}}, nullptr);
  member_.OnCommitted(member_.commits().Next()->number, {Status()});
  member_.Seek(kFirst, StartPosition::Offset(8));
  EXPECT_TRUE(member_.PassesRecords({{kFirst, 8}}));
  member_.RepeatUncommitted();
  EXPECT_EQ(member_.Readings().at(kFirst).from, 4);
  EXPECT_FALSE(member_.HasUncommittedRecords());
  EXPECT_TRUE(member_.SkipsRepeated({kFirst, 6}));
  member_.Delivered(kFirst, 6);
  EXPECT_FALSE(member_.SkipsRepeated({kFirst, 6}));
}

TEST_F(ConsumerMemberTest, PuttingRecordsBackKeepsEarlierOnesUnfinished) {
  Own({kFirst}, 0);
  member_.Delivered(kFirst, 30);
  const uint64_t number = member_.SeekNumber(kFirst);
  member_.SetUnfinished({{kFirst, number, 10}});
  EXPECT_TRUE(member_.PutBack({kFirst, number, 25}));
  EXPECT_EQ(member_.Readings().at(kFirst).from, 25);
  EXPECT_EQ(member_.DeliveredOffsets().at(0).offset, 10);
  member_.Seek(kFirst, StartPosition::Offset(50));
  EXPECT_FALSE(member_.PutBack({kFirst, number, 25}));
  EXPECT_EQ(member_.DeliveredOffsets().at(0).offset, 50);
}

TEST_F(ConsumerMemberTest, AGapIsCommittedOnlyIfNoRecordBeforeItIsUncommitted) {
  Own({kFirst, kSecondOne}, 5);
  member_.Delivered(kSecondOne, 8);
  member_.SkipTo(kFirst, StartPosition::Offset(20));
  member_.SkipTo(kSecondOne, StartPosition::Offset(20));
  const auto request = member_.commits().Next();
  ASSERT_EQ(request->offsets.size(), 1u);
  EXPECT_EQ(request->offsets[0].partition, kFirst);
  EXPECT_EQ(request->offsets[0].offset, 20);
}

}  // namespace
}  // namespace varve::client
