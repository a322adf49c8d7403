// How a group counts its dead letters, and who gets the partitions of its redrive topics.
#include "server/groups/group_dead_letters.h"

#include <gtest/gtest.h>

#include "common/base/redrive_topic.h"
#include "server/groups/reading_position.h"
#include "tests/server/groups/group_host.h"

namespace varve::server {
namespace {

class GroupDeadLettersTest : public testing::Test {
 protected:
  using Partitions = std::set<TopicPartition>;
  static constexpr uint8_t kRedrive = 9;

  GroupDeadLettersTest() {
    host.SetFeatureLevel(kDeadLetterFeatureLevel);
    host.SetTopic(1, 2);
    loop.wants.loop = {"failed"};
    EXPECT_EQ(loop.BeatReason(), Reason::OK);
  }
  void CreateRedriveTopic() {
    auto next = std::make_shared<TopicTable>(*host.table);
    ++next->revision;
    next->topics[RedriveTopicName("g", "t1")] = TopicOf(kRedrive);
    next->partitions[TopicOf(kRedrive)] = 2;
    next->redrives = RedriveTopics::Index(next->topics, next->partitions);
    host.table = next;
    host.core->SetTopics(host.times.now, next);
  }
  void Commit(int64_t offset, std::vector<int64_t> letters,
              std::optional<OffsetTransaction> transaction = {}) {
    const OffsetToCommit item{At(1, 0), Offset(offset), "", 0, std::move(letters)};
    const auto results = host.core->Commit(
        host.times, {"g", "loop", 1, loop.beat.epoch, 1, {item}, std::move(transaction)});
    ASSERT_TRUE(results.ok() && results->front().ok());
  }
  const GroupDeadLetters& AfterFailover() {
    host.Fold();
    host.Failover();
    return host.core->Find("g")->dead_letters;
  }

  GroupHost host;
  GroupClient loop{host, "loop"};
};

TEST(RedriveTopicNameTest, IsTheSameInEveryRelease) {
  EXPECT_EQ(RedriveTopicName("a", "orders"), "__redrive.af63dc4c8601ec8c.orders");
  EXPECT_EQ(TopicBehindRedrive("__redriven.af63dc4c8601ec8c.a.b"), "a.b");
  for (const char* name :
       {"__redrive.", "__redrive.af63dc4c8601ec8c.", "__redrive.af63dc4c8601ec8.ab",
        "__redrive.af63dc4c8601ec8cc.a", "redrive.af63dc4c8601ec8c.a"})
    EXPECT_FALSE(IsRedriveTopic(name)) << name;
}

TEST_F(GroupDeadLettersTest, ACommitCountsEachLetterThatItPassesOnce) {
  Commit(5, {1, 4, 5});
  Commit(5, {1, 4, 5});
  EXPECT_EQ(AfterFailover().count, 2u);
  Commit(9, {1, 4, 5});
  EXPECT_EQ(AfterFailover().count, 3u);
}

TEST_F(GroupDeadLettersTest, TheLettersOfATransactionCountOnlyIfItCommits) {
  const OffsetTransaction aborted{"id", {1, 0}};
  Commit(5, {1, 2, 3}, aborted);
  host.core->EndTransaction(host.times, aborted.pair, TransactionOutcome::kAborted);
  const OffsetTransaction committed{"id", {1, 1}};
  Commit(5, {1}, committed);
  Commit(9, {1, 7}, committed);
  EXPECT_EQ(AfterFailover().count, 0u);
  host.core->EndTransaction(host.times, committed.pair, TransactionOutcome::kCommitted);
  EXPECT_EQ(AfterFailover().count, 2u);
}

TEST_F(GroupDeadLettersTest, OnlyALoopOfTheGroupGetsTheRedrivePartitionsOfWhatItHolds) {
  GroupClient plain(host, "plain");
  GroupClient stranger(host, "stranger");
  stranger.beat.group = "other";
  stranger.wants.pattern = ".*";
  stranger.wants.loop.emplace();
  CreateRedriveTopic();
  for (int round = 0; round < 4; ++round) {
    for (GroupClient* member : {&loop, &plain, &stranger}) ASSERT_TRUE(member->Beat().ok());
    host.Failover();
  }
  EXPECT_EQ(loop.assigned, (Partitions{At(1, 0), At(kRedrive, 0)}));
  EXPECT_EQ(plain.assigned, (Partitions{At(1, 1)}));
  EXPECT_EQ(stranger.assigned, (Partitions{At(1, 0), At(1, 1)}));
  EXPECT_TRUE(ReadingPositionsOf(*host.core, "g", *host.core->Find("g")).contains(At(kRedrive, 1)));
}

TEST_F(GroupDeadLettersTest, ALateHeartbeatFromBeforeTheLoopDoesNotUndoIt) {
  const auto is_loop = [&] {
    return host.core->Find("g")->members.at("loop").subscription.loop.has_value();
  };
  GroupClient late(host, "loop");
  ASSERT_TRUE(late.Beat().ok());
  EXPECT_TRUE(is_loop()) << "after a join";
  late.beat.subscription = late.wants;
  ASSERT_TRUE(late.Beat().ok());
  EXPECT_TRUE(is_loop()) << "after a heartbeat";
  ASSERT_TRUE(GroupClient(host, "loop", /*session=*/2).Beat().ok());
  EXPECT_FALSE(is_loop()) << "in another session";
}

TEST_F(GroupDeadLettersTest, AnEmptyGroupRemembersItsLastLoopAndItsLatestTopics) {
  for (size_t i = 0; i < GroupDeadLetters::kMaxTopics; ++i) {
    loop.wants.loop = {std::to_string(i)};
    loop.beat.subscription = loop.wants;
    ASSERT_TRUE(loop.Beat().ok());
  }
  ASSERT_TRUE(host.core->Leave(host.times.now, "g", "loop", 1).ok());
  EXPECT_TRUE(AfterFailover().last_member_was_loop);
  EXPECT_EQ(AfterFailover().topics.size(), GroupDeadLetters::kMaxTopics);
  EXPECT_EQ(AfterFailover().topics.front(), "0");
  ASSERT_TRUE(GroupClient(host, "plain").Beat().ok());
  ASSERT_TRUE(host.core->Leave(host.times.now, "g", "plain", 1).ok());
  EXPECT_FALSE(AfterFailover().last_member_was_loop);
}

}  // namespace
}  // namespace varve::server
