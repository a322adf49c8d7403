// The rules of docs/internals/groups.md, one by one.
#include "server/groups/group_core.h"

#include <gtest/gtest.h>

#include "server/groups/group_state.h"
#include "tests/server/groups/group_host.h"

namespace varve::server {
namespace {

using Partitions = std::set<TopicPartition>;

class GroupCoreTest : public testing::Test {
 protected:
  GroupCoreTest() { host.SetTopic(1, 4); }
  Offset CommittedAt(TopicPartition partition) {
    const Group* group = host.core->Find("g");
    const auto at = group->offsets.find(partition);
    return at == group->offsets.end() ? Offset(-1) : at->second.offset;
  }
  GroupHost host;
};

// --- Joining, giving up

TEST_F(GroupCoreTest, TheFirstMemberGetsEverything) {
  GroupClient a(host, "a");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  EXPECT_EQ(a.assigned, (Partitions{At(1, 0), At(1, 1), At(1, 2), At(1, 3)}));
  EXPECT_TRUE(GroupCore::IsStable(*host.core->Find("g")));
}

TEST_F(GroupCoreTest, APartitionGoesToItsNewOwnerOnlyWhenTheOldOneHasGivenItUp) {
  GroupClient a(host, "a"), b(host, "b");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  EXPECT_TRUE(b.assigned.empty());
  a.busy = true;
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  EXPECT_EQ(a.assigned.size(), 2u);  // the others stay with it without interruption
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  EXPECT_TRUE(b.assigned.empty());
  a.busy = false;
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  EXPECT_EQ(b.assigned.size(), 2u);
  EXPECT_TRUE(GroupCore::IsStable(*host.core->Find("g")));
}

// The test plants a mark in another member, which any reconciliation of that member would clear.
TEST_F(GroupCoreTest, AHeartbeatThatChangesNothingVisitsNoOtherMember) {
  GroupClient a(host, "a"), b(host, "b");
  for (int round = 0; round < 3; ++round)
    for (GroupClient* client : {&a, &b}) ASSERT_EQ(client->BeatReason(), Reason::OK);
  const Group& group = *host.core->Find("g");
  auto& mark = const_cast<GroupMember&>(group.members.at("b")).asked;
  mark = host.times.now;
  ASSERT_TRUE(host.core->Heartbeat(host.times, a.beat).ok());
  EXPECT_TRUE(mark.has_value());
  EXPECT_TRUE(GroupCore::IsStable(group));
}

// A heartbeat that was under way when the partition was taken does not say that it was given up.
TEST_F(GroupCoreTest, WhoHasNotHeardOfARevocationHasNotCarriedItOut) {
  GroupClient a(host, "a"), b(host, "b");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  MemberHeartbeat early = a.beat;  // before it has begun to read anything
  early.held.emplace();
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  ASSERT_TRUE(host.core->Heartbeat(host.times, early).ok());
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  EXPECT_TRUE(b.assigned.empty());
}

TEST_F(GroupCoreTest, AHeartbeatThatChangesNothingWritesNothing) {
  GroupClient a(host, "a");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  const size_t before = host.records;
  for (int i = 0; i < 5; ++i) ASSERT_EQ(a.BeatReason(), Reason::OK);
  EXPECT_EQ(host.records, before);
}

TEST_F(GroupCoreTest, ManyMembersThatJoinAtOnceAreWrittenOnceEach) {
  for (int i = 0; i < 50; ++i) {
    GroupClient client(host, "m" + std::to_string(i));
    client.beat.subscription = client.wants;
    ASSERT_TRUE(host.core->Heartbeat(host.times, client.beat).ok());
  }
  EXPECT_EQ(host.core->TakeChanges().size(), 1u + 1u + 50u + 50u);
}

TEST_F(GroupCoreTest, LeavingFreesPartitionsAtOnce) {
  GroupClient a(host, "a"), b(host, "b");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  ASSERT_TRUE(host.core->Leave(host.times.now, "g", "a", 1).ok());
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  EXPECT_EQ(b.assigned.size(), 4u);
  EXPECT_EQ(a.BeatReason(), Reason::UNKNOWN_MEMBER);
}

TEST_F(GroupCoreTest, RequestsThatMakeNoSenseAreRefused) {
  struct Row {
    const char* what;
    std::function<void(GroupClient&)> change;
  };
  const Row rows[] = {
      {"no group", [](GroupClient& c) { c.beat.group.clear(); }},
      {"long group", [](GroupClient& c) { c.beat.group.assign(kMaxGroupNameBytes + 1, 'g'); }},
      {"no member", [](GroupClient& c) { c.beat.member.clear(); }},
      {"no session", [](GroupClient& c) { c.beat.session = 0; }},
      {"no topics", [](GroupClient& c) { c.wants.topics.clear(); }},
      {"bad pattern", [](GroupClient& c) { c.wants.pattern = "("; }},
      {"long pattern", [](GroupClient& c) { c.wants.pattern.assign(100'000, 'a'); }},
      {"short session", [](GroupClient& c) { c.wants.session_timeout = kMillisecond; }},
      {"no patience", [](GroupClient& c) { c.wants.progress_timeout = kSecond; }},
  };
  for (const Row& row : rows) {
    GroupClient client(host, "a");
    row.change(client);
    EXPECT_EQ(client.BeatReason(), Reason::INVALID_REQUEST) << row.what;
  }
  EXPECT_TRUE(host.core->groups().empty());
  EXPECT_TRUE(host.fold.empty());
}

TEST_F(GroupCoreTest, AGroupHasABoundedNumberOfMembers) {
  // Storing the members is much quicker than letting each join.
  ASSERT_EQ(GroupClient(host, "m0", 1, {"t9"}).BeatReason(), Reason::OK);
  const Group& group = *host.core->Find("g");
  for (size_t i = 2; i < kMaxGroupMembers; ++i)
    host.fold[EncodeGroupKey({GroupEntity::kMember, group.id, StrCat("m", i), {}})] =
        MemberValue(group.members.at("m0"));
  host.Failover();
  EXPECT_EQ(GroupClient(host, "m1").BeatReason(), Reason::OK);
  EXPECT_EQ(GroupClient(host, "one more").BeatReason(), Reason::OVERLOADED);
  EXPECT_EQ(GroupClient(host, "m0").BeatReason(), Reason::OK);
}

// --- Sessions

TEST_F(GroupCoreTest, TheNewestSessionOfAMemberWins) {
  GroupClient first(host, "a", 1), second(host, "a", 2);
  ASSERT_EQ(first.BeatReason(), Reason::OK);
  ASSERT_EQ(second.BeatReason(), Reason::OK);
  EXPECT_EQ(second.assigned.size(), 4u);  // a static member finds its partitions again
  EXPECT_EQ(first.BeatReason(), Reason::MEMBER_FENCED);
  EXPECT_EQ(first.Commit(At(1, 0), 5, 1), Reason::MEMBER_FENCED);
  EXPECT_EQ(ReasonOf(host.core->Leave(host.times.now, "g", "a", 1)), Reason::MEMBER_FENCED);
  GroupClient late(host, "a", 1);  // the first one's join, sent again long ago
  EXPECT_EQ(late.BeatReason(), Reason::MEMBER_FENCED);
  EXPECT_EQ(second.BeatReason(), Reason::OK);
}

// Nor when others have come and gone meanwhile, also with another coordinator.
TEST_F(GroupCoreTest, AJoinFromSeveralSessionsAgoIsTooLate) {
  GroupClient newest(host, "a", 3);
  for (const uint64_t session : {1, 2}) {
    GroupClient former(host, "a", session);
    ASSERT_EQ(former.BeatReason(), Reason::OK);
  }
  ASSERT_EQ(newest.BeatReason(), Reason::OK);
  host.Failover();
  for (const uint64_t session : {1, 2}) {
    GroupClient late(host, "a", session);
    EXPECT_EQ(late.BeatReason(), Reason::MEMBER_FENCED) << session;
  }
  EXPECT_EQ(newest.BeatReason(), Reason::OK);
}

TEST_F(GroupCoreTest, AJoinSentAgainChangesNothing) {
  GroupClient a(host, "a");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  const size_t before = host.records;
  GroupClient again(host, "a");
  ASSERT_EQ(again.BeatReason(), Reason::OK);
  EXPECT_EQ(again.beat.epoch, a.beat.epoch);
  EXPECT_EQ(again.assigned, a.assigned);
  EXPECT_EQ(host.records, before);
}

// --- Topics

TEST_F(GroupCoreTest, APatternNamesTopicsThatAreYetToCome) {
  GroupClient a(host, "a", 1, {});
  a.wants.pattern = "t[12]";
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  host.SetTopic(2, 1);
  host.SetTopic(12, 1);  // the whole name must match
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  EXPECT_EQ(a.assigned.size(), 5u);
  EXPECT_TRUE(a.assigned.contains(At(2, 0)));
}

TEST_F(GroupCoreTest, NewPartitionsAreAssignedAndThoseOfADeletedTopicTaken) {
  GroupClient a(host, "a");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  host.SetTopic(1, 6);
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  EXPECT_EQ(a.assigned.size(), 6u);
  host.SetTopic(1, 0);
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  EXPECT_TRUE(a.assigned.empty());
}

TEST_F(GroupCoreTest, ATopicThatWentWhileNobodyCoordinatedIsTaken) {
  GroupClient a(host, "a");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  auto none = std::make_shared<TopicTable>();
  none->revision = host.table->revision + 1;
  ASSERT_TRUE(host.Failover(none).ok());
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  EXPECT_TRUE(a.assigned.empty());
}

// A coordinator that knows less of the topics than the former one takes nothing away for that.
TEST_F(GroupCoreTest, ACoordinatorWaitsForTheTopicsThatTheGroupWasAssignedBy) {
  const auto old = host.table;
  host.SetTopic(2, 3);
  GroupClient a(host, "a", 1, {"t1", "t2"});
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  const auto assigned = a.assigned;
  ASSERT_EQ(assigned.size(), 7u);
  const size_t before = host.records;
  ASSERT_TRUE(host.Failover(old).ok());
  EXPECT_EQ(a.BeatReason(), Reason::STARTING);
  EXPECT_EQ(a.Commit(*assigned.begin(), 7, 1), Reason::STARTING);
  host.Pass(60 * kSecond);  // nobody's session ends either
  host.core->SetTopics(host.times.now, host.table);
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  EXPECT_EQ(a.assigned, assigned);
  EXPECT_EQ(host.records, before);
}

// --- Another coordinator

TEST_F(GroupCoreTest, AfterAFailoverMembersGoOnWithoutAChange) {
  GroupClient a(host, "a"), b(host, "b");
  for (int i = 0; i < 3; ++i) {
    ASSERT_EQ(a.BeatReason(), Reason::OK);
    ASSERT_EQ(b.BeatReason(), Reason::OK);
  }
  const auto of_a = a.assigned, of_b = b.assigned;
  ASSERT_EQ(of_a.size(), 2u);
  const size_t before = host.records;
  host.Pass(9 * kSecond);
  host.Failover();
  host.Pass(9 * kSecond);  // sessions begin anew
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  EXPECT_EQ(a.assigned, of_a);
  EXPECT_EQ(b.assigned, of_b);
  EXPECT_EQ(host.records, before);
}

// It has members of a later version's kind. The transaction that began before is decided all the
// same.
TEST_F(GroupCoreTest, AGroupOfAnUnknownTypeIsRefusedAlone) {
  GroupClient known(host, "a"), joins(host, "a");
  ASSERT_EQ(known.BeatReason(), Reason::OK);
  const OffsetTransaction copy{"copy", {7, 0}};
  const OffsetsToCommit commit{"later", "", 0, {}, 0, {{At(1, 0), Offset(5), "", 0}}, copy};
  ASSERT_TRUE(host.core->Commit(host.times, commit).ok());
  host.Fold();
  Group later = *host.core->Find("later");
  later.type = static_cast<GroupType>(99);
  host.fold[EncodeGroupKey({GroupEntity::kGroup, later.id, {}, {}})] = GroupValue("later", later);
  host.fold[EncodeGroupKey({GroupEntity::kMember, later.id, "m", {}})] = "of its own kind";
  host.Failover();
  EXPECT_EQ(known.BeatReason(), Reason::OK);
  joins.beat.group = "later";
  EXPECT_EQ(joins.BeatReason(), Reason::UNSUPPORTED_FEATURE);
  EXPECT_EQ(ReasonOf(host.core->Commit(host.times, commit).status()), Reason::UNSUPPORTED_FEATURE);
  EXPECT_EQ(ReasonOf(host.core->Delete("later")), Reason::UNSUPPORTED_FEATURE);
  EXPECT_TRUE(host.core->EndTransaction(host.times, copy.pair, TransactionOutcome::kCommitted));
  EXPECT_EQ(host.core->Find("later")->offsets.at(At(1, 0)).offset, Offset(5));
}

// --- Commits

TEST_F(GroupCoreTest, OnlyWhoHoldsAPartitionCommitsIt) {
  GroupClient a(host, "a"), b(host, "b");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  EXPECT_EQ(b.Commit(At(1, 3), 7, 1), Reason::PARTITION_NOT_HELD);
  EXPECT_EQ(a.Commit(At(1, 3), 7, 1), Reason::OK);
  a.busy = true;
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  const TopicPartition taken = a.assigned.contains(At(1, 3)) ? At(1, 0) : At(1, 3);
  ASSERT_FALSE(a.assigned.contains(taken));
  EXPECT_EQ(a.Commit(taken, 8, 2), Reason::OK) << "it finishes what it had";
  a.busy = false;
  GroupClient zombie = a;
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  ASSERT_TRUE(b.assigned.contains(taken));
  EXPECT_EQ(b.Commit(taken, 9, 1), Reason::OK);
  EXPECT_EQ(zombie.Commit(taken, 10, 3), Reason::PARTITION_NOT_HELD);
  EXPECT_EQ(CommittedAt(taken), Offset(9));
}

// It had the partition, lost it, and has it again: what it sent in the first time is too late.
TEST_F(GroupCoreTest, ACommitFromAnEarlierHoldingIsRefused) {
  GroupClient a(host, "a"), b(host, "b");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  GroupClient earlier = a;
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  for (int i = 0; i < 2; ++i) ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  ASSERT_EQ(b.assigned.size(), 2u);
  const TopicPartition moved = *b.assigned.begin();
  EXPECT_EQ(b.Commit(moved, 9, 1), Reason::OK);
  ASSERT_TRUE(host.core->Leave(host.times.now, "g", "b", 1).ok());
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_TRUE(a.assigned.contains(moved));
  EXPECT_EQ(earlier.Commit(moved, 3, 50), Reason::PARTITION_NOT_HELD);
  EXPECT_EQ(CommittedAt(moved), Offset(9));
  EXPECT_EQ(a.Commit(moved, 10, 1), Reason::OK) << "numbers begin anew with each holding";
}

// A member that was removed is brought back by its first join, which arrives late; what it knows is
// older than what others have done meanwhile.
TEST_F(GroupCoreTest, AMembershipThatEndedDoesNotGoOn) {
  GroupClient a(host, "a"), b(host, "b");
  MemberHeartbeat first_join = a.beat;
  first_join.subscription = a.wants;
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  host.Pass(10 * kSecond);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  EXPECT_EQ(b.Commit(At(1, 0), 50, 1), Reason::OK);
  ASSERT_TRUE(host.core->Leave(host.times.now, "g", "b", 1).ok());
  ASSERT_TRUE(host.core->Heartbeat(host.times, first_join).ok());
  host.Failover();
  EXPECT_EQ(a.BeatReason(), Reason::UNKNOWN_MEMBER);
  EXPECT_NE(a.Commit(At(1, 0), 10, 2), Reason::OK);
  EXPECT_EQ(CommittedAt(At(1, 0)), Offset(50));
}

TEST_F(GroupCoreTest, ACommitThatWasOvertakenIsRefusedAndARewindIsNot) {
  GroupClient a(host, "a");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  EXPECT_EQ(a.Commit(At(1, 0), 10, 5), Reason::OK);
  EXPECT_EQ(a.Commit(At(1, 0), 8, 4), Reason::STALE_COMMIT);
  host.Failover();
  EXPECT_EQ(a.Commit(At(1, 0), 8, 4), Reason::STALE_COMMIT);
  EXPECT_EQ(a.Commit(At(1, 0), 10, 5), Reason::OK) << "sent again";
  EXPECT_EQ(a.Commit(At(1, 0), 2, 6), Reason::OK);
  EXPECT_EQ(CommittedAt(At(1, 0)), Offset(2));
}

TEST_F(GroupCoreTest, WithoutAMemberOffsetsOfAnEmptyGroupAloneAreSet) {
  const auto commit = [&](int64_t offset) {
    const auto results =
        host.core->Commit(host.times, {"g", "", 0, {}, 0, {{At(1, 0), Offset(offset), "m", 1}}});
    return ReasonOf(results.status());
  };
  EXPECT_EQ(commit(5), Reason::OK);
  GroupClient a(host, "a");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  EXPECT_EQ(commit(6), Reason::GROUP_NOT_EMPTY);
  EXPECT_EQ(ReasonOf(host.core->Reset(host.times, "g", {{At(1, 0), Offset(0), "", 0}})),
            Reason::GROUP_NOT_EMPTY);
  EXPECT_EQ(ReasonOf(host.core->Delete("g")), Reason::GROUP_NOT_EMPTY);
  ASSERT_TRUE(host.core->Leave(host.times.now, "g", "a", 1).ok());
  EXPECT_EQ(ReasonOf(host.core->Reset(host.times, "g", {{At(1, 0), Offset(0), "", 0}})),
            Reason::OK);
  EXPECT_EQ(CommittedAt(At(1, 0)), Offset(0));
}

TEST_F(GroupCoreTest, ADeletedGroupLeavesNothingAndItsIdIsNotUsedAgain) {
  GroupClient a(host, "a");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_EQ(a.Commit(At(1, 0), 10, 5), Reason::OK);
  const ConsumerGroupId id = host.core->Find("g")->id;
  EXPECT_EQ(id.value() & 0xffff, 3u);  // the coordinator's number
  ASSERT_TRUE(host.core->Leave(host.times.now, "g", "a", 1).ok());
  ASSERT_TRUE(host.core->Delete("g").ok());
  host.Fold();
  EXPECT_EQ(host.fold.size(), 1u);  // the coordinator's own
  EXPECT_EQ(ReasonOf(host.core->Delete("g")), Reason::UNKNOWN_GROUP);
  host.Failover();
  GroupClient again(host, "a");
  ASSERT_EQ(again.BeatReason(), Reason::OK);
  EXPECT_GT(host.core->Find("g")->id, id);
  EXPECT_EQ(CommittedAt(At(1, 0)), Offset(-1));
}

// --- Transactions

TEST_F(GroupCoreTest, OffsetsOfATransactionWaitForItsEnd) {
  GroupClient a(host, "a");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  const OffsetTransaction first{"copy", {7, 0}}, second{"copy", {7, 1}};
  ASSERT_EQ(a.Commit(At(1, 0), 3, 1), Reason::OK);
  ASSERT_EQ(a.Commit(At(1, 0), 5, 2, first), Reason::OK);
  EXPECT_EQ(CommittedAt(At(1, 0)), Offset(3));
  EXPECT_EQ(a.Commit(At(1, 0), 9, 3), Reason::UNSTABLE_OFFSET_COMMIT);
  EXPECT_EQ(a.Commit(At(1, 0), 9, 3, second), Reason::UNSTABLE_OFFSET_COMMIT);
  EXPECT_EQ(a.Commit(At(1, 0), 6, 4, first), Reason::OK) << "it may say more";
  EXPECT_EQ(a.Commit(At(1, 0), 5, 2, first), Reason::STALE_COMMIT);
  host.Failover();
  EXPECT_TRUE(host.core->EndTransaction(host.times, first.pair, TransactionOutcome::kCommitted));
  host.Fold();
  EXPECT_EQ(CommittedAt(At(1, 0)), Offset(6));
  ASSERT_EQ(a.Commit(At(1, 0), 8, 5, second), Reason::OK);
  EXPECT_TRUE(host.core->EndTransaction(host.times, second.pair, TransactionOutcome::kAborted));
  host.Fold();
  EXPECT_EQ(CommittedAt(At(1, 0)), Offset(6));
  EXPECT_EQ(a.Commit(At(1, 0), 9, 6), Reason::OK);
}

// Only who still decides may say so.
TEST_F(GroupCoreTest, TheEndOfATransactionIsWrittenAlsoWhenNothingIsPending) {
  EXPECT_TRUE(host.core->EndTransaction(host.times, {7, 0}, TransactionOutcome::kCommitted));
  EXPECT_EQ(host.core->TakeChanges().size(), 1u);
}

TEST_F(GroupCoreTest, APendingOffsetGoesWithItsGroupAndHoldsAResetOff) {
  const OffsetTransaction copy{"copy", {7, 0}};
  OffsetsToCommit commit{"g", "", 0, {}, 0, {{At(1, 0), Offset(5), "", 0}}, copy};
  ASSERT_TRUE(host.core->Commit(host.times, commit).ok());
  host.Fold();
  EXPECT_EQ(ReasonOf(host.core->Reset(host.times, "g", {{At(1, 0), Offset(0), "", 0}})),
            Reason::UNSTABLE_OFFSET_COMMIT);
  ASSERT_TRUE(host.core->Delete("g").ok());
  host.Fold();
  EXPECT_EQ(host.fold.size(), 1u) << "the number of the next group alone is left";
  EXPECT_TRUE(host.core->EndTransaction(host.times, copy.pair, TransactionOutcome::kCommitted));
  EXPECT_EQ(host.core->Find("g"), nullptr);
}

// --- What is counted

TEST_F(GroupCoreTest, WhatHappensToAGroupIsCountedOnce) {
  GroupClient a(host, "a"), b(host, "b");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  EXPECT_EQ(a.Commit(At(1, 0), 10, 5), Reason::OK);
  EXPECT_EQ(a.Commit(At(1, 0), 8, 4), Reason::STALE_COMMIT);
  GroupCounts counts = host.core->TakeCounts()["g"];
  EXPECT_EQ(counts.rebalances, 2u) << "each came, and nothing else changed";
  EXPECT_EQ(counts.commits, 1u);
  ASSERT_EQ(counts.causes.size(), 2u);
  EXPECT_EQ(counts.causes[1].reason, RebalanceCause::kJoined);
  EXPECT_EQ(counts.members_expired, 0u);
  EXPECT_TRUE(host.core->TakeCounts().empty());

  host.Pass(9 * kSecond);
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  host.Pass(9 * kSecond);
  counts = host.core->TakeCounts()["g"];
  EXPECT_EQ(counts.members_expired, 1u) << "b was silent for its session timeout";
  EXPECT_EQ(counts.rebalances, 1u);
  ASSERT_EQ(counts.causes.size(), 1u);
  EXPECT_EQ(counts.causes[0].reason, RebalanceCause::kSilent);
  EXPECT_EQ(counts.causes[0].member, "b");
  host.Failover();
  EXPECT_TRUE(host.core->TakeCounts().empty()) << "another coordinator changes nothing";
  ASSERT_TRUE(host.core->Leave(host.times.now, "g", "a", 1).ok());
  ASSERT_TRUE(host.core->Delete("g").ok());
  EXPECT_TRUE(host.core->TakeCounts().contains("g")) << "its counts are to be forgotten";
}

}  // namespace
}  // namespace varve::server
