// A classic group under random members, pauses, restarts and failovers; then peace, in which it has
// to settle. Every planted defect of classic groups is noticed.
#include <gtest/gtest.h>

#include "common/env/random.h"
#include "server/groups/group_defect.h"
#include "tests/server/groups/classic_host.h"

namespace varve::server {
namespace {

class ClassicWorld : private ClassicHost {
 public:
  explicit ClassicWorld(uint64_t seed) : random_(SeededRandom(seed)), clients_(4) {
    clients_[0].id.instance = "static";
  }

  // The first violation; empty if there is none.
  std::string Run() {
    for (int step = 0; step < 600; ++step) {
      Client& client = clients_[random_->Below(clients_.size())];
      if (random_->OneIn(40)) Disturb(client);
      Act(client);
      Wait(100 * kMillisecond);
    }
    for (int step = 0; step < 100; ++step) {
      for (Client& client : clients_) Act(client);
      Wait(kSecond);
    }
    for (const Client& client : clients_)
      Require(client.stage == Stage::kReading && client.generation == group().classic.generation,
              "a member has not settled");
    Require(group().member_count() == clients_.size(), "the group has a ghost");
    return violation_;
  }

 private:
  enum class Stage : uint8_t { kIdle, kJoining, kSyncing, kReading };
  struct Client {
    KafkaMemberId id;
    Stage stage = Stage::kIdle;
    ClassicTicket ticket = 0;
    int32_t generation = -1;
    MonoTime paused_until;
  };

  void Require(bool holds, const char* what) {
    if (!holds && violation_.empty()) violation_ = what;
  }
  void Disturb(Client& client) {
    const uint64_t how = random_->Below(4);
    if (how == 0) client.paused_until = times.now + 15 * kSecond;
    if (how == 1) Leave(client.id);
    if (how == 1 || how == 2) client = {{"", client.id.instance}};
    if (how != 3) return;
    Failover();
    for (Client& other : clients_)
      if (other.stage != Stage::kReading && !answers.contains(other.ticket))
        other.stage = Stage::kIdle;
  }
  void Fail(Client& client, Reason reason) {
    client.stage = Stage::kIdle;
    if (reason == Reason::UNKNOWN_MEMBER) client.id.member.clear();
  }
  void Act(Client& client) {
    if (times.now < client.paused_until) return;
    if (client.stage == Stage::kIdle) {
      ClassicJoinRequest request = JoinOf(client.id.member, client.id.instance);
      request.id_first = random_->OneIn(2);
      client.ticket = Join(request);
      client.stage = Stage::kJoining;
    } else if (client.stage == Stage::kReading) {
      Read(client);
    } else if (answers.contains(client.ticket)) {
      if (ErrorOf(client.ticket) != Reason::OK) return Fail(client, ErrorOf(client.ticket));
      client.stage == Stage::kJoining ? TakeJoin(client) : TakeSync(client);
    }
  }
  // An assignment names its generation and its member; a static one by its instance id.
  static std::string AssignmentOf(const KafkaMemberId& id, int32_t generation) {
    return StrCat(generation, id.instance.empty() ? id.member : id.instance);
  }
  void TakeJoin(Client& client) {
    const ClassicJoinReply reply = Joined(client.ticket);
    client.id.member = reply.member;
    if (reply.id_only) return Fail(client, Reason::OK);
    Require(reply.generation >= client.generation, "a generation went back");
    client.generation = reply.generation;
    std::vector<ClassicSyncRequest::Assignment> assignments;
    assignments.reserve(reply.members.size());
    for (const auto& member : reply.members)
      assignments.push_back({member.id.member, AssignmentOf(member.id, reply.generation)});
    client.ticket = Sync(client.id, client.generation, std::move(assignments));
    client.stage = Stage::kSyncing;
  }
  void TakeSync(Client& client) {
    Require(Assigned(client.ticket) == AssignmentOf(client.id, client.generation),
            "a member got another assignment than the leader sent");
    for (const Client& other : clients_)
      Require(other.stage != Stage::kReading || other.generation >= client.generation ||
                  !other.id.instance.empty() || Beat(other.id, -1) == Reason::UNKNOWN_MEMBER,
              "a generation began while a member still read in the former one");
    client.stage = Stage::kReading;
  }
  void Read(Client& client) {
    const int32_t generation = client.generation - (random_->OneIn(5) ? 1 : 0);
    if (Commit(client.id, generation, At(1, 0), generation) == Reason::OK)
      Require(generation == group().classic.generation, "a former generation committed");
    if (const Reason reason = Beat(client.id, client.generation); reason != Reason::OK)
      return Fail(client, reason);
    // A client repeats its sync when the connection broke.
    if (random_->OneIn(5))
      Require(Assigned(Sync(client.id, client.generation)) ==
                  AssignmentOf(client.id, client.generation),
              "an assignment changed within a generation");
  }

  const std::unique_ptr<Random> random_;
  std::vector<Client> clients_;
  std::string violation_;
};

TEST(ClassicPropertyTest, InvariantsHoldAndTheGroupSettles) {
  for (uint64_t seed = 1; seed <= 100; ++seed) ASSERT_EQ(ClassicWorld(seed).Run(), "") << seed;
}

#if VARVE_PLANTED_DEFECTS
TEST(ClassicPropertyTest, EachPlantedDefectIsNoticed) {
  for (const GroupDefect defect :
       {GroupDefect::kJoinBarrierSkipped, GroupDefect::kAssignmentUnwritten,
        GroupDefect::kGenerationUnchecked}) {
    planted_group_defect = defect;
    std::string violation;
    for (uint64_t seed = 1; seed <= 100 && violation.empty(); ++seed)
      violation = ClassicWorld(seed).Run();
    planted_group_defect = GroupDefect::kNone;
    EXPECT_NE(violation, "") << static_cast<int>(defect);
  }
}
#endif

}  // namespace
}  // namespace varve::server
