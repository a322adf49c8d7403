// Members of Kafka's consumer protocol (KIP-848).
#include "server/groups/consumer_protocol.h"

#include <gtest/gtest.h>

#include "tests/server/groups/classic_host.h"

namespace varve::server {
namespace {

class ConsumerProtocolTest : public testing::Test, protected ClassicHost {
 protected:
  struct Consumer {
    KafkaMemberId id;
    int32_t epoch = 0;
    std::set<TopicPartition> assigned = {};
  };

  // What the member would send next; it reports no owned partitions.
  static ConsumerHeartbeatRequest RequestOf(const Consumer& member) {
    ConsumerHeartbeatRequest request;
    request.group = "g";
    request.id = member.id;
    request.epoch = member.epoch;
    if (member.epoch != 0) return request;
    request.rebalance_timeout = 20 * kSecond;
    request.topics = {"t1"};
    return request;
  }
  Reason Send(Consumer& member, const ConsumerHeartbeatRequest& request) {
    const auto reply = HandleConsumerHeartbeat(*core, times, request, "given");
    Fold();
    if (!reply.ok()) return ReasonOf(reply.status());
    member.id.member = reply->member;
    member.epoch = reply->epoch;
    if (reply->assignment) member.assigned = {reply->assignment->begin(), reply->assignment->end()};
    return Reason::OK;
  }
  Reason Poll(Consumer& member) { return Send(member, RequestOf(member)); }
  Reason Acknowledge(Consumer& member) {
    ConsumerHeartbeatRequest request = RequestOf(member);
    request.owned = member.assigned;
    return Send(member, request);
  }

  Consumer a{{"a", ""}}, b{{"b", ""}};
};

TEST_F(ConsumerProtocolTest, APartitionMovesWhenItsOwnerHasAcknowledgedTheRevocation) {
  ASSERT_EQ(Poll(a), Reason::OK);
  EXPECT_EQ(a.assigned.size(), 4u);
  for (Consumer* member : {&b, &a, &a, &b}) ASSERT_EQ(Poll(*member), Reason::OK);
  EXPECT_EQ(a.assigned.size(), 2u);
  EXPECT_TRUE(b.assigned.empty());
  Failover();
  ASSERT_EQ(Acknowledge(a), Reason::OK);
  ASSERT_EQ(Poll(b), Reason::OK);
  EXPECT_EQ(b.assigned.size(), 2u);
  a.epoch = kLeaveEpoch;
  ASSERT_EQ(Poll(a), Reason::OK);
  ASSERT_EQ(Poll(b), Reason::OK);
  EXPECT_EQ(b.assigned.size(), 4u);
}

TEST_F(ConsumerProtocolTest, AnOlderEpochCommitsOnlyWhatTheMemberStillHolds) {
  Poll(a);
  const int32_t first = a.epoch;
  Poll(b);
  EXPECT_EQ(Commit(a.id, first, At(1, 3), 1), Reason::OK) << "revoked, and not given up yet";
  Poll(a);
  Acknowledge(a);
  EXPECT_EQ(Commit(a.id, first, At(1, 0), 1), Reason::OK);
  EXPECT_EQ(Commit(a.id, first, At(1, 3), 2), Reason::STALE_COMMIT);
  EXPECT_EQ(Commit(a.id, a.epoch + 9, At(1, 0), 2), Reason::STALE_COMMIT);
  EXPECT_EQ(Commit({"stranger", ""}, first, At(1, 0), 2), Reason::UNKNOWN_MEMBER);
  EXPECT_EQ(Commit({}, -1, At(1, 0), 2), Reason::UNKNOWN_MEMBER);
}

TEST_F(ConsumerProtocolTest, AMemberEndsBySilenceOrByKeepingRevokedPartitions) {
  Poll(a);
  Wait(40 * kSecond);
  ASSERT_EQ(Poll(a), Reason::OK) << "the rebalance timeout is shorter, and does not apply";
  Poll(b);
  Wait(19 * kSecond);
  ASSERT_EQ(Poll(a), Reason::OK);
  Wait(kSecond);
  EXPECT_EQ(Poll(a), Reason::UNKNOWN_MEMBER);
  Wait(25 * kSecond);
  EXPECT_EQ(Poll(b), Reason::UNKNOWN_MEMBER);
}

TEST_F(ConsumerProtocolTest, AStaticMemberHandsItsPartitionsToItsSuccessor) {
  a.id.instance = "i";
  for (Consumer* member : {&a, &b, &a}) Poll(*member);
  Acknowledge(a);
  Poll(b);
  Consumer next{{"next", "i"}};
  EXPECT_EQ(Poll(next), Reason::UNRELEASED_INSTANCE_ID);
  const int32_t epoch_of_b = b.epoch;
  a.epoch = kStaticLeaveEpoch;
  ASSERT_EQ(Poll(a), Reason::OK);
  Failover();
  ASSERT_EQ(Poll(next), Reason::OK);
  Failover();
  EXPECT_EQ(next.assigned, a.assigned);
  EXPECT_EQ(group().members.size(), 2u);
  Poll(b);
  EXPECT_EQ(b.epoch, epoch_of_b);
  a.epoch = 1;
  EXPECT_EQ(Poll(a), Reason::MEMBER_FENCED);
}

TEST_F(ConsumerProtocolTest, APatternFollowsNewTopics) {
  ConsumerHeartbeatRequest request = RequestOf(a);
  request.topics.reset();
  request.pattern = "t[";
  EXPECT_EQ(Send(a, request), Reason::INVALID_PATTERN);
  request.pattern = "t[23]";
  ASSERT_EQ(Send(a, request), Reason::OK);
  EXPECT_TRUE(a.assigned.empty());
  SetTopic(2, 1);
  Poll(a);
  EXPECT_EQ(a.assigned, std::set{At(2, 0)});
  request = RequestOf(a);
  request.pattern = "";
  ASSERT_EQ(Send(a, request), Reason::OK);
  EXPECT_TRUE(a.assigned.empty());
}

TEST_F(ConsumerProtocolTest, WrongRequestsAreRefusedByName) {
  ConsumerHeartbeatRequest request = RequestOf(a);
  request.assignor = "roundrobin";
  EXPECT_EQ(Send(a, request), Reason::UNSUPPORTED_ASSIGNOR);
  request.rebalance_timeout.reset();
  EXPECT_EQ(Send(a, request), Reason::INVALID_REQUEST);
  Consumer unnamed;
  ASSERT_EQ(Poll(unnamed), Reason::OK);
  EXPECT_EQ(unnamed.id.member, "given");
  ++unnamed.epoch;
  EXPECT_EQ(Poll(unnamed), Reason::FENCED_MEMBER_EPOCH);
  unnamed = {unnamed.id};
  ASSERT_EQ(Poll(unnamed), Reason::OK);
  EXPECT_EQ(unnamed.assigned.size(), 4u);
  EXPECT_EQ(ErrorOf(Join(JoinOf())), Reason::INCONSISTENT_GROUP_PROTOCOL);
  EXPECT_EQ(GroupClient(*this, "n").BeatReason(), Reason::INCONSISTENT_GROUP_PROTOCOL);
}

}  // namespace
}  // namespace varve::server
