// The rules of classic groups in docs/internals/groups.md, one by one.
#include "server/groups/classic_group.h"

#include <gtest/gtest.h>

#include "absl/strings/escaping.h"
#include "tests/server/groups/classic_host.h"

namespace varve::server {
namespace {

class ClassicGroupTest : public testing::Test, protected ClassicHost {
 protected:
  // Generation 1, stable: leader m1 has "A", and m2 has "B".
  void Form(const std::string& first = "", const std::string& second = "") {
    Join(JoinOf("", first));
    Join(JoinOf("", second));
    Wait(kInitialRebalanceDelay);
    Sync(m2, 1);
    ASSERT_EQ(Assigned(Sync(m1, 1, {{"m1", "A"}, {"m2", "B"}})), "A");
  }
  const KafkaMemberId m1{"m1", ""}, m2{"m2", ""}, m3{"m3", ""};
};

TEST_F(ClassicGroupTest, MembersThatStartTogetherShareOneGeneration) {
  const auto first = Join(JoinOf());
  Wait(kInitialRebalanceDelay / 2);
  const auto second = Join(JoinOf());
  Wait(kInitialRebalanceDelay / 2);
  EXPECT_TRUE(answers.empty());
  Wait(kInitialRebalanceDelay / 2);
  EXPECT_EQ(Joined(first).generation, 1);
  EXPECT_EQ(Joined(second).leader, "m1");
  ASSERT_EQ(Joined(first).members.size(), 2u);
  EXPECT_EQ(Joined(first).members[1].metadata, WriteSubscribedTopics({"t1"}));
  EXPECT_TRUE(Joined(second).members.empty());
  const auto follower = Sync(m2, 1);
  EXPECT_FALSE(answers.contains(follower));
  EXPECT_EQ(Assigned(Sync(m1, 1, {{"m2", "B"}, {"stranger", "X"}})), "");
  EXPECT_EQ(Assigned(follower), "B");
}

TEST_F(ClassicGroupTest, AClientFirstGetsAnIdThatExpiresUnlessItIsUsed) {
  ClassicJoinRequest request = JoinOf();
  request.id_first = true;
  EXPECT_TRUE(Joined(Join(request)).id_only);
  EXPECT_EQ(Joined(Join(request)).member, "m2");
  const auto joined = Join(JoinOf("m2"));
  Wait(9 * kSecond);
  EXPECT_EQ(Joined(joined).members.size(), 1u);
  Wait(kSecond);
  EXPECT_EQ(ErrorOf(Join(JoinOf("m1"))), Reason::UNKNOWN_MEMBER);
}

TEST_F(ClassicGroupTest, ANewMemberWaitsUntilTheOthersHaveCommittedAndJoined) {
  Form();
  const auto third = Join(JoinOf());
  EXPECT_EQ(Beat(m1, 1), Reason::REBALANCE_IN_PROGRESS);
  EXPECT_EQ(Commit(m1, 1, At(1, 0), 5), Reason::OK);
  Join(JoinOf("m1"));
  EXPECT_FALSE(answers.contains(third));
  Join(JoinOf("m2"));
  EXPECT_EQ(Joined(third).generation, 2);
  EXPECT_EQ(Commit(m1, 1, At(1, 0), 6), Reason::ILLEGAL_GENERATION);
  EXPECT_EQ(Commit(m1, 2, At(1, 0), 6), Reason::REBALANCE_IN_PROGRESS);
  EXPECT_EQ(Beat(m1, 2), Reason::OK);
  EXPECT_EQ(Committed(At(1, 0)), 5);
}

TEST_F(ClassicGroupTest, OnlyTheLeaderOrChangedMetadataBeginsARebalance) {
  Form();
  EXPECT_EQ(Joined(Join(JoinOf("m2"))).generation, 1);
  EXPECT_EQ(Assigned(Sync(m2, 1)), "B");
  // The second round of a cooperative rebalance: the member reports fewer owned partitions.
  ClassicJoinRequest revoked = JoinOf("m2");
  revoked.protocols[0].metadata += "owned";
  Join(revoked);
  EXPECT_EQ(Joined(Join(JoinOf("m1"))).members[1].metadata, revoked.protocols[0].metadata);
  Sync(m1, 2);
  Join(JoinOf("m1"));
  EXPECT_EQ(Beat(m2, 2), Reason::REBALANCE_IN_PROGRESS);
}

TEST_F(ClassicGroupTest, MembersVoteAmongTheProtocolsThatAllSupport) {
  const auto offer = [this](const std::vector<std::string>& names, const char* type = "connect") {
    ClassicJoinRequest request = JoinOf();
    request.protocol_type = type;
    request.protocols.clear();
    for (const std::string& name : names) request.protocols.push_back({name, "of " + name});
    return Join(request);
  };
  const auto first = offer({"a", "b", "c"});
  offer({"d", "c", "b", "a"});
  offer({"c", "b"});
  EXPECT_EQ(ErrorOf(offer({"a", "d"})), Reason::INCONSISTENT_GROUP_PROTOCOL);
  EXPECT_EQ(ErrorOf(offer({"c"}, "consumer")), Reason::INCONSISTENT_GROUP_PROTOCOL);
  Wait(kSecond);
  EXPECT_EQ(Joined(first).protocol, "c");
  EXPECT_EQ(Joined(first).members[2].metadata, "of c");
}

TEST_F(ClassicGroupTest, ASilentMemberExpiresButOneThatWaitsDoesNot) {
  Form();
  const auto leader = Join(JoinOf("m1"));
  Wait(9 * kSecond);
  EXPECT_FALSE(answers.contains(leader));
  Wait(kSecond);
  EXPECT_EQ(Joined(leader).members.size(), 1u);
  EXPECT_EQ(Beat(m2, 1), Reason::UNKNOWN_MEMBER);
  const GroupCounts counts = core->TakeCounts()["g"];
  EXPECT_EQ(counts.members_expired, 1u);
  ASSERT_EQ(counts.causes.size(), 4u) << "two joins, the leader's request and the timeout";
  EXPECT_EQ(counts.causes[2].member, "m1");
  EXPECT_EQ(counts.causes[3].member, "m2");
  EXPECT_EQ(counts.causes[3].reason, RebalanceCause::kSilent);
}

TEST_F(ClassicGroupTest, TheRebalanceTimeoutRemovesDynamicMembersOnly) {
  Form("", "b");
  const auto third = Join(JoinOf());
  for (int second = 0; second < 30; ++second) {
    ASSERT_EQ(Beat(m1, 1), Reason::REBALANCE_IN_PROGRESS);
    ASSERT_EQ(Beat(m2, 1), Reason::REBALANCE_IN_PROGRESS);
    Wait(kSecond);
  }
  EXPECT_EQ(Joined(third).leader, "m3");
  EXPECT_EQ(Joined(third).members.size(), 2u);
  EXPECT_EQ(Beat(m1, 1), Reason::UNKNOWN_MEMBER);
  EXPECT_EQ(Beat(m2, 1), Reason::ILLEGAL_GENERATION);
}

TEST_F(ClassicGroupTest, ALeaderThatNeverAssignsIsRemoved) {
  Join(JoinOf());
  Join(JoinOf());
  Wait(kSecond);
  const auto follower = Sync(m2, 1);
  for (int second = 0; second < 30; ++second) {
    ASSERT_EQ(Beat(m1, 1), Reason::OK);
    Wait(kSecond);
  }
  EXPECT_EQ(ErrorOf(follower), Reason::REBALANCE_IN_PROGRESS);
  EXPECT_EQ(Joined(Join(JoinOf("m2"))).leader, "m2");
}

TEST_F(ClassicGroupTest, ARestartedStaticMemberKeepsItsAssignmentAndFencesTheFormer) {
  Form("a", "b");
  const ClassicJoinReply old_client = Joined(Join(JoinOf("", "a")));
  EXPECT_EQ(old_client.generation, 1);
  EXPECT_NE(old_client.leader, old_client.member);
  ClassicJoinRequest request = JoinOf("", "a");
  request.can_skip_assignment = true;
  const ClassicJoinReply new_client = Joined(Join(request));
  EXPECT_TRUE(new_client.skip_assignment);
  EXPECT_EQ(new_client.leader, new_client.member);
  Failover();
  EXPECT_EQ(Assigned(Sync({new_client.member, "a"}, 1)), "A");
  EXPECT_EQ(Beat({"m1", "a"}, 1), Reason::MEMBER_FENCED);
  EXPECT_EQ(Commit({old_client.member, "a"}, 1, At(1, 0), 1), Reason::MEMBER_FENCED);
  EXPECT_EQ(Beat({"m2", "b"}, 1), Reason::OK);
  EXPECT_EQ(Leave({"", "a"}), Reason::OK);
  EXPECT_EQ(Beat({"m2", "b"}, 1), Reason::REBALANCE_IN_PROGRESS);
}

TEST_F(ClassicGroupTest, AStaticMemberThatRestartsWithOtherTopicsBeginsARebalance) {
  Form("a", "b");
  ClassicJoinRequest request = JoinOf("", "b");
  request.protocols[0].metadata = WriteSubscribedTopics({"t1", "t2"});
  EXPECT_FALSE(answers.contains(Join(request)));
  EXPECT_EQ(Beat({"m1", "a"}, 1), Reason::REBALANCE_IN_PROGRESS);
}

TEST_F(ClassicGroupTest, AFailoverCausesNoRebalanceAndHeartbeatsWriteNothing) {
  Form();
  Wait(9 * kSecond);
  const size_t written = records;
  Failover();
  Wait(9 * kSecond);
  EXPECT_EQ(Beat(m1, 1), Reason::OK);
  EXPECT_EQ(Assigned(Sync(m2, 1)), "B");
  EXPECT_EQ(records, written);
}

TEST_F(ClassicGroupTest, AFailoverContinuesARebalanceWithoutMembersThatHaveNoId) {
  Form();
  Join(JoinOf());
  Failover();
  EXPECT_EQ(Beat(m1, 1), Reason::REBALANCE_IN_PROGRESS);
  Join(JoinOf("m2"));
  EXPECT_EQ(Joined(Join(JoinOf("m1"))).members.size(), 2u);
  Failover();
  EXPECT_EQ(Joined(Join(JoinOf("m1"))).generation, 2);
  EXPECT_EQ(Assigned(Sync(m1, 2, {{"m1", "AB"}})), "AB");
  EXPECT_EQ(Assigned(Sync(m2, 2)), "");
}

TEST_F(ClassicGroupTest, AGroupHasMembersOfOneKindAtATime) {
  Form();
  GroupClient native(*this, "n");
  EXPECT_EQ(native.BeatReason(), Reason::INCONSISTENT_GROUP_PROTOCOL);
  EXPECT_EQ(ReasonOf(core->Delete("g")), Reason::GROUP_NOT_EMPTY);
  EXPECT_EQ(ReasonOf(core->CheckReset("g")), Reason::GROUP_NOT_EMPTY);
  EXPECT_EQ(Leave(m1), Reason::OK);
  EXPECT_EQ(Leave(m2), Reason::OK);
  EXPECT_EQ(fold.size(), 2u) << "the coordinator and the group";
  EXPECT_EQ(native.BeatReason(), Reason::OK);
  EXPECT_EQ(ErrorOf(Join(JoinOf())), Reason::INCONSISTENT_GROUP_PROTOCOL);
  EXPECT_EQ(Commit({}, -1, At(1, 0), 1), Reason::UNKNOWN_MEMBER);
  EXPECT_EQ(Commit({}, -1, At(1, 0), 1, OffsetTransaction{"x", {1, 0}}), Reason::UNKNOWN_MEMBER);
}

TEST_F(ClassicGroupTest, BlobsAndTimeoutsAreBounded) {
  ClassicJoinRequest request = JoinOf();
  request.session_timeout = kMillisecond;
  EXPECT_EQ(ErrorOf(Join(request)), Reason::INVALID_SESSION_TIMEOUT);
  request = JoinOf();
  request.protocols[0].metadata.resize(kMaxClassicMemberBytes);
  EXPECT_EQ(ErrorOf(Join(request)), Reason::INVALID_REQUEST);
  request.protocols[0].metadata.resize(kMaxClassicMemberBytes * 9 / 10);
  const auto leader = Join(request);
  for (int more = 0; more < 3; ++more) EXPECT_FALSE(answers.contains(Join(request)));
  EXPECT_EQ(ErrorOf(Join(request)), Reason::GROUP_FULL);
  Wait(kSecond);
  const std::string id = Joined(leader).member;
  EXPECT_EQ(ErrorOf(Sync({id, ""}, 1, {{id, std::string(kMaxClassicGroupBytes + 1, 'x')}})),
            Reason::GROUP_FULL);
}

TEST_F(ClassicGroupTest, AGroupHasMoreThanAThousandMembers) {
  const auto leader = Join(JoinOf());
  for (int i = 1; i < 1'100; ++i) Join(JoinOf());
  Wait(kSecond);
  EXPECT_EQ(Joined(leader).members.size(), 1'100u);
}

TEST_F(ClassicGroupTest, AllGroupsOfACoordinatorShareOneMemoryLimit) {
  ClassicJoinRequest request = JoinOf();
  request.protocols[0].metadata.resize(kMaxClassicMemberBytes -
                                       ClassicMemberBytes({{"range", ""}}));
  for (size_t i = 0; i < kMaxClassicCoordinatorBytes / kMaxClassicMemberBytes; ++i) {
    request.group = i == 0 ? "g" : StrCat("g", i);
    ASSERT_FALSE(answers.contains(Join(request)));
  }
  Wait(kSecond);
  Failover();
  EXPECT_EQ(ErrorOf(Join(JoinOf())), Reason::OVERLOADED);
  EXPECT_EQ(ErrorOf(Sync(m1, 1, {{"m1", "A"}})), Reason::OVERLOADED);
  ASSERT_EQ(Leave(m1), Reason::OK);
  EXPECT_FALSE(answers.contains(Join(JoinOf())));
}

// These bytes are in users' logs: a later version must go on from them.
TEST_F(ClassicGroupTest, TheStoredFormatStaysReadable) {
  const auto hex = [](const char* text) { return absl::HexStringToBytes(text); };
  const std::string id = hex("0000000000010003");
  const std::string offset = id + hex("0000000000000000000000000000000100000002");
  fold[hex("0101")] = hex("0802");
  fold[hex("02010764656661756c74") + id] =
      hex("0a016710022001321908031007"
          "1a08636f6e73756d6572"
          "220572616e6765"
          "2a026d31"
          "3801");
  fold[hex("0301") + id + "m1"] =
      hex("0a01611201631a016820904e28b0ea01"
          "320a0a0572616e676512014d"
          "3801");
  fold[hex("0401") + id + "m1"] = hex("0a0141");
  fold[hex("0501") + offset] = hex("08053802");
  fold[hex("0601") + offset] =
      hex("0a0208091201781807"
          "2a090a0208081201791808"
          "3004");
  Failover();
  EXPECT_EQ(Assigned(Sync({"m1", "a"}, 7)), "A");
  EXPECT_EQ(group().classic, (ClassicHeader{ClassicState::kStable, 7, "consumer", "range", "m1"}));
  EXPECT_EQ(group().idle_since, WallTime(1));
  const ClassicMember& member = core->FindClassic(group())->members().at("m1");
  EXPECT_EQ(member.rebalance_timeout, 30 * kSecond);
  EXPECT_EQ(*member.MetadataFor("range"), "M");
  EXPECT_EQ(group().offsets.at(At(1, 2)).metadata_index, Index(2));
  const PendingOffset& pending = group().pending.at(At(1, 2));
  EXPECT_EQ(pending.transaction, (OffsetTransaction{"x", {7, 0}, 4}));
  EXPECT_EQ(pending.earlier.at(0).offset.offset, Offset(8));
}

TEST(ConsumerBlobsTest, WhatIsWrittenIsReadAndWhatIsCutIsRefused) {
  const PartitionsByTopic partitions = {{"a", {0, 2}}, {"b", {}}};
  const std::string blob = WriteAssignedPartitions(partitions);
  EXPECT_EQ(ReadAssignedPartitions(blob + "fields of a later version"), partitions);
  for (size_t size = 0; size + 4 < blob.size(); ++size)
    EXPECT_EQ(ReadAssignedPartitions(blob.substr(0, size)), std::nullopt) << size;
  EXPECT_EQ(ReadSubscribedTopics(absl::HexStringToBytes("000100000001000174ffffffff00000000")),
            std::set<std::string>{"t"});
  EXPECT_EQ(ReadSubscribedTopics(absl::HexStringToBytes("00007fffffff0001ff")), std::nullopt);
}

}  // namespace
}  // namespace varve::server
