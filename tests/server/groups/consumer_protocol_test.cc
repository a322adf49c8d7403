// Members of Kafka's consumer protocol (KIP-848).
#include "server/groups/consumer_protocol.h"

#include <gtest/gtest.h>

#include <random>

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
  Acknowledge(a);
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
  Acknowledge(a);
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
  for (Consumer* member : {&a, &b, &a}) Acknowledge(*member);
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

TEST_F(ConsumerProtocolTest, AQuickRestartDoesNotInvolveTheOtherMember) {
  for (Consumer* member : {&a, &b, &a, &a, &b, &b}) Acknowledge(*member);
  const int32_t epoch_of_a = a.epoch;
  b.epoch = kLeaveEpoch;
  Poll(b);
  Consumer next{{"next", ""}};
  Poll(next);
  Poll(a);
  EXPECT_EQ(next.assigned.size(), 2u);
  EXPECT_EQ(a.epoch, epoch_of_a);
}

TEST_F(ConsumerProtocolTest, AGrantStandsUntilItIsAcknowledged) {
  for (Consumer* member : {&a, &b, &a, &a, &b}) Poll(*member);
  EXPECT_EQ(a.assigned.size(), 4u);
  EXPECT_TRUE(b.assigned.empty());
  Acknowledge(a);
  EXPECT_EQ(a.assigned.size(), 2u);
}

TEST_F(ConsumerProtocolTest, NobodyWaitsForAStaticMemberThatHasLeft) {
  a.id.instance = "i";
  Poll(a);
  a.epoch = kStaticLeaveEpoch;
  Poll(a);
  Poll(b);
  EXPECT_EQ(b.assigned.size(), 2u);
}

TEST_F(ConsumerProtocolTest, ADeletedTopicNeedsNoReport) {
  Poll(a);
  SetTopic(1, 0);
  Poll(a);
  Poll(a);
  EXPECT_TRUE(GroupCore::IsStable(group()));
}

// Sends only what librdkafka sends: its partitions once after it has applied a different
// assignment, and every field after an error. The application applies assignments when it likes,
// and one that has not been started is replaced by the next.
class ModelConsumer {
 public:
  using Partitions = std::set<TopicPartition>;
  explicit ModelConsumer(KafkaMemberId id) : id_(std::move(id)) {}

  void Beat(GroupHost& host, bool reply_is_lost = false) {
    ConsumerHeartbeatRequest request = Request(epoch_);
    if (full_) {
      request.rebalance_timeout = 300 * kSecond;
      request.topics = {"t1"};
      request.owned = reported_;
    }
    const bool acknowledges = applying_ == reading_;
    if (acknowledges) request.owned = reading_;
    const auto reply = HandleConsumerHeartbeat(*host.core, host.times, request, "");
    host.Fold();
    ASSERT_TRUE(reply.ok()) << reply.status();
    full_ = reply_is_lost;
    if (reply_is_lost) return;
    epoch_ = reply->epoch;
    if (reply->assignment) newest_ = {reply->assignment->begin(), reply->assignment->end()};
    if (acknowledges) reported_ = *std::exchange(applying_, std::nullopt);
  }
  void Work() {
    if (applying_) {
      reading_ = *applying_;
    } else if (newest_ != reported_) {
      applying_ = newest_;
    }
  }
  void Close(GroupHost& host) const {
    const int32_t epoch = id_.instance.empty() ? kLeaveEpoch : kStaticLeaveEpoch;
    EXPECT_TRUE(HandleConsumerHeartbeat(*host.core, host.times, Request(epoch), "").ok());
    host.Fold();
  }
  void LoseCoordinator() { full_ = true; }
  [[nodiscard]] const Partitions& reading() const { return reading_; }

 private:
  [[nodiscard]] ConsumerHeartbeatRequest Request(int32_t epoch) const {
    ConsumerHeartbeatRequest request;
    request.group = "g";
    request.id = id_;
    request.epoch = epoch;
    return request;
  }

  KafkaMemberId id_;
  int32_t epoch_ = 0;
  bool full_ = true;
  Partitions newest_, reading_, reported_;
  std::optional<Partitions> applying_;
};

// Up to four model consumers, of which the first is static. No time passes, so no timeout helps.
class ModelConsumerGroup {
 public:
  explicit ModelConsumerGroup(uint32_t seed) : random_(seed) {}

  void Disturb() {
    const size_t slot = random_() % 4;
    const size_t choice = random_() % 40;
    const auto at = members_.find(slot);
    if (at == members_.end()) {
      if (choice < 20) Start(slot);
    } else if (choice < 4) {
      at->second.Close(host_);
      members_.erase(at);
    } else if (choice == 4) {
      host_.Failover();
      for (auto& [number, member] : members_) member.LoseCoordinator();
    } else if (choice == 5) {
      host_.SetTopic(1, ++partitions_);
    } else if (choice < 24) {
      at->second.Beat(host_, /*reply_is_lost=*/choice < 10);
    } else {
      at->second.Work();
    }
    CountReadPartitions();
  }
  void ExpectConvergence() {
    if (!members_.contains(0)) Start(0);
    for (int round = 0; round < 12; ++round) {
      for (auto& [number, member] : members_) {
        member.Beat(host_);
        member.Work();
        CountReadPartitions();
      }
    }
    EXPECT_EQ(CountReadPartitions(), partitions_);
    EXPECT_TRUE(GroupCore::IsStable(host_.group()));
  }

 private:
  void Start(size_t slot) {
    const KafkaMemberId id{std::to_string(random_()), slot == 0 ? "static" : ""};
    members_.emplace(slot, ModelConsumer(id)).first->second.Beat(host_, random_() % 8 == 0);
  }
  size_t CountReadPartitions() {
    ModelConsumer::Partitions read;
    for (const auto& [number, member] : members_) {
      for (const TopicPartition& partition : member.reading()) {
        EXPECT_TRUE(read.insert(partition).second) << "two members read one partition";
      }
    }
    return read.size();
  }

  ClassicHost host_;
  std::mt19937 random_;
  std::map<size_t, ModelConsumer> members_;
  uint32_t partitions_ = 4;
};

TEST(ConsumerModelTest, NoPartitionHasTwoReadersAndEachGetsOneWithinAFewHeartbeats) {
  for (uint32_t seed = 1; seed <= 300 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    ModelConsumerGroup model(seed);
    for (int step = 0; step < 100; ++step) model.Disturb();
    model.ExpectConvergence();
  }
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
  EXPECT_EQ(GroupClient(*this, "n").BeatReason(), Reason::INCONSISTENT_GROUP_PROTOCOL);
}

}  // namespace
}  // namespace varve::server
