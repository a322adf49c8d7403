// A group whose members restart with either Kafka protocol, under lost replies and coordinator
// failovers. The clients track what they own, and no partition may ever have two owners.
#include <gtest/gtest.h>
#include "common/env/random.h"
#include "server/groups/consumer_protocol.h"
#include "server/groups/group_defect.h"
#include "server/groups/group_migration.h"
#include "tests/server/groups/classic_host.h"

namespace varve::server::migration_test {
namespace {

using Owned = std::set<uint32_t>;
constexpr uint32_t kPartitions = 9;

// Version 1 appends the owned partitions, in the form that an assignment has.
std::string SubscriptionOwning(const Owned& owned) {
  const std::string list = WriteAssignedPartitions({{"t1", owned}});
  std::string blob = WriteSubscribedTopics({"t1"}) + list.substr(2, list.size() - 6);
  blob[1] = 1;
  return blob;
}

ConsumerHeartbeatRequest FullHeartbeat(const KafkaMemberId& id, int32_t epoch, const Owned& owned) {
  ConsumerHeartbeatRequest request;
  request.group = "g";
  request.id = id;
  request.epoch = epoch;
  request.rebalance_timeout = 30 * kSecond;
  request.topics = {"t1"};
  request.owned.emplace();
  for (const uint32_t partition : owned) request.owned->insert(At(1, partition));
  return request;
}

class World : private ClassicHost {
 public:
  explicit World(uint64_t seed)
      : random_(SeededRandom(seed)), cooperative_(seed % 2 == 0), clients_(4) {
    SetFeatureLevel(kLeastFeatureLevel);
    SetTopic(1, kPartitions);
    clients_[0].id.instance = "static";
  }

  // Returns the first violation; empty if there is none.
  std::string Run() {
    for (int step = 0; step < 600; ++step) {
      if (random_->OneIn(20)) Restart(AnyClient(), random_->OneIn(5));
      Step();
    }
    Settle();
    for (const bool modern : {true, false}) {
      for (Client& client : clients_) {
        Restart(client, modern);
        for (uint64_t steps = random_->Below(30); steps > 0; --steps) Step();
      }
      Settle();
      Require(group().type == (modern ? GroupType::kConsumer : GroupType::kClassic),
              "the group has the wrong type");
    }
    return violation_;
  }

 private:
  enum class Stage : uint8_t { kIdle, kJoining, kSyncing, kReading };
  struct Client {
    KafkaMemberId id;
    bool modern = false;
    Stage stage = Stage::kIdle;
    ClassicTicket ticket = 0;
    int32_t generation = 0;  // or member epoch
    Owned assigned = {};
    Owned owned = {};  // includes what it is still giving up
  };

  Client& AnyClient() { return clients_[random_->Below(clients_.size())]; }
  void Require(bool holds, const char* what) {
    if (!holds && violation_.empty()) violation_ = what;
  }
  void Step() {
    if (random_->OneIn(50)) {
      Failover();
      for (Client& client : clients_)
        if (client.stage != Stage::kReading && !answers.contains(client.ticket))
          client.stage = Stage::kIdle;
    }
    Act(AnyClient(), random_->OneIn(15));
    Wait(100 * kMillisecond);
  }
  void Settle() {
    for (int second = 0; second < 90; ++second) {
      for (Client& client : clients_) Act(client, false);
      Wait(kSecond);
    }
    size_t owned = 0;
    for (const Client& client : clients_) {
      owned += client.owned.size();
      Require(client.owned.size() >= 2, "a member lacks its share");
    }
    Require(owned == kPartitions && GroupCore::IsStable(group()), "the group has not settled");
    Require(group().member_count() == clients_.size(), "the group has a ghost");
  }
  void Restart(Client& client, bool modern) {
    const bool dynamic = client.id.instance.empty();
    const bool crashes = random_->OneIn(10);
    if (!crashes && client.modern) {
      client.generation = dynamic ? kLeaveEpoch : kStaticLeaveEpoch;
      client.assigned.clear();
      ActModern(client, true);
    }
    if (!crashes && !client.modern && dynamic) Leave(client.id);
    client = {{modern ? StrCat("c", ++restarts_) : "", client.id.instance}, modern};
  }
  void Take(Client& client, const Owned& assigned) {
    client.assigned = assigned;
    for (const uint32_t partition : assigned) {
      for (const Client& other : clients_)
        Require(&other == &client || !other.owned.contains(partition),
                "a partition has two owners");
      client.owned.insert(partition);
    }
  }
  void Act(Client& client, bool loses_reply) {
    if (client.modern) return ActModern(client, loses_reply);
    if (client.stage == Stage::kReading) return Read(client);
    if (client.stage == Stage::kIdle) {
      if (!cooperative_) client.assigned.clear();
      client.owned = client.assigned;
      ClassicJoinRequest request = JoinOf(client.id.member, client.id.instance);
      request.id_first = true;
      request.protocols.front().metadata = SubscriptionOwning(client.owned);
      client.ticket = Join(request);
      client.stage = Stage::kJoining;
    } else if (answers.contains(client.ticket)) {
      if (loses_reply || ErrorOf(client.ticket) != Reason::OK)
        return Fail(client, ErrorOf(client.ticket));
      if (client.stage == Stage::kJoining) return TakeJoin(client);
      Take(client,
           ReadAssignedPartitions(Assigned(client.ticket)).value_or(PartitionsByTopic{})["t1"]);
      client.stage = client.owned == client.assigned ? Stage::kReading : Stage::kIdle;
    }
  }
  void Fail(Client& client, Reason reason) {
    client.stage = Stage::kIdle;
    Require(client.owned.empty() || reason == Reason::OK || reason == Reason::REBALANCE_IN_PROGRESS,
            "a running classic member was fenced");
    Require(reason != Reason::INCONSISTENT_GROUP_PROTOCOL, "a classic member got a fatal error");
    if (reason == Reason::UNKNOWN_MEMBER) client.id.member.clear();
  }
  void Read(Client& client) {
    if (!client.owned.empty())
      Require(Commit(client.id, client.generation, At(1, *client.owned.begin()), 1) == Reason::OK,
              "an owner could not commit");
    if (const Reason reason = Beat(client.id, client.generation); reason != Reason::OK)
      Fail(client, reason);
  }
  // The leader deals the partitions out, and withholds those that another member still owns.
  void TakeJoin(Client& client) {
    const ClassicJoinReply reply = Joined(client.ticket);
    client.id.member = reply.member;
    if (reply.id_only) return Fail(client, Reason::OK);
    client.generation = reply.generation;
    std::map<uint32_t, size_t> owners;
    for (size_t i = 0; i < reply.members.size(); ++i) {
      PartitionsByTopic owned = ReadOwnedPartitions(reply.members[i].metadata).value();
      for (const uint32_t partition : owned["t1"]) owners[partition] = i;
    }
    std::vector<ClassicSyncRequest::Assignment> assignments;
    for (size_t i = 0; i < reply.members.size(); ++i) {
      Owned given;
      for (uint32_t partition = 0; partition < kPartitions; ++partition)
        if (partition % reply.members.size() == i &&
            owners.try_emplace(partition, i).first->second == i)
          given.insert(partition);
      assignments.push_back({reply.members[i].id.member, WriteAssignedPartitions({{"t1", given}})});
    }
    client.ticket = SyncAfter(reply, client.id, std::move(assignments));
    client.stage = Stage::kSyncing;
  }
  void ActModern(Client& client, bool loses_reply) {
    if (random_->OneIn(2)) client.owned = client.assigned;
    const auto reply = HandleConsumerHeartbeat(
        *core, times, FullHeartbeat(client.id, client.generation, client.owned), "");
    Fold();
    if (loses_reply) return;
    Require(reply.ok() || ReasonOf(reply.status()) == Reason::UNRELEASED_INSTANCE_ID,
            "a member of the consumer protocol was refused");
    if (!reply.ok()) return;
    client.generation = reply->epoch;
    Owned assigned;
    for (const TopicPartition& one : reply->assignment.value())
      assigned.insert(one.partition.value());
    Take(client, assigned);
  }

  const std::unique_ptr<Random> random_;
  const bool cooperative_;
  std::vector<Client> clients_;
  int restarts_ = 0;
  std::string violation_;
};

TEST(MigrationPropertyTest, NoPartitionHasTwoOwnersAndTheGroupSettles) {
  for (uint64_t seed = 1; seed <= 20; ++seed) EXPECT_EQ(World(seed).Run(), "") << seed;
}

TEST(MigrationPropertyTest, AGroupWithACustomAssignorStaysClassic) {
  ClassicHost host;
  host.SetFeatureLevel(kLeastFeatureLevel);
  host.Join(ClassicHost::JoinOf());
  host.Wait(kSecond);
  std::string assignment = WriteAssignedPartitions({{"t1", {0}}});
  assignment.back() = 5;
  host.Sync({"m1", ""}, 1, {{"m1", assignment + "tasks"}});
  const auto reply =
      HandleConsumerHeartbeat(*host.core, host.times, FullHeartbeat({"c", ""}, 0, {}), "");
  EXPECT_EQ(ReasonOf(reply.status()), Reason::INCONSISTENT_GROUP_PROTOCOL);
  EXPECT_EQ(host.Beat({"m1", ""}, 1), Reason::OK);
}

TEST(MigrationPropertyTest, ATransactionCannotCommitAPartitionOfAnotherMember) {
  ClassicHost host;
  host.SetFeatureLevel(kLeastFeatureLevel);
  ASSERT_TRUE(
      HandleConsumerHeartbeat(*host.core, host.times, FullHeartbeat({"c", ""}, 0, {}), "").ok());
  const int32_t generation = host.Joined(host.Join(ClassicHost::JoinOf())).generation;
  EXPECT_EQ(host.Commit({"m1", ""}, generation, At(1, 0), 1, OffsetTransaction{"t", {7, 0}}),
            Reason::ILLEGAL_GENERATION);
}

TEST(MigrationPropertyTest, AMemberJoinsAgainIfTheGroupBecameClassicBeforeItsSync) {
  ClassicHost host;
  host.SetFeatureLevel(kLeastFeatureLevel);
  const auto beat = [&](int32_t epoch) {
    return HandleConsumerHeartbeat(*host.core, host.times, FullHeartbeat({"c", ""}, epoch, {}), "");
  };
  ASSERT_TRUE(beat(0).ok());
  const ClassicJoinReply joined = host.Joined(host.Join(ClassicHost::JoinOf()));
  ASSERT_TRUE(beat(kLeaveEpoch).ok());
  host.Wait(kSecond);
  ASSERT_EQ(host.group().type, GroupType::kClassic);
  EXPECT_EQ(host.ErrorOf(host.SyncAfter(joined, {joined.member, ""})),
            Reason::REBALANCE_IN_PROGRESS);
}

#if VARVE_PLANTED_DEFECTS
TEST(MigrationPropertyTest, APlantedDefectIsNoticed) {
  planted_group_defect = GroupDefect::kJoinBarrierSkipped;
  std::string violation;
  for (uint64_t seed = 1; seed <= 60 && violation.empty(); ++seed) violation = World(seed).Run();
  planted_group_defect = GroupDefect::kNone;
  EXPECT_NE(violation, "");
}
#endif

}  // namespace
}  // namespace varve::server::migration_test
