// GroupMember: reads topics together with others, and commits what it has worked on.
#ifndef VARVE_TESTS_SIM_CLUSTER_GROUP_MEMBER_H_
#define VARVE_TESTS_SIM_CLUSTER_GROUP_MEMBER_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "server/api/group_service.h"
#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

// By the rules of proto/varve/v1/group.proto. Now and then it dies without a word, and comes back
// as a newer session of the same member or as somebody else.
class GroupMember {
 public:
  GroupMember(World& world, uint32_t number) : world_(world), number_(number) {}
  // Whatever is to be done next.
  void Act();

 private:
  enum class Stage : uint8_t { kNew, kReading, kRead };
  struct Work {
    Stage stage = Stage::kNew;
    Offset next;  // to be read, or, when read, to be committed
    bool at_end = false;
    bool waits = false;
  };
  void Begin();
  void Beat();
  void Take(const absl::StatusOr<server::HeartbeatReply>& reply);
  void Step(const Place& place, Work& work);
  void Ask(const Place& place);
  void Read(const Place& place, Offset from);
  void TakeRecords(const Place& place, Work& work, const server::FetchResult& result);
  void Commit(const Place& place, Offset offset);
  // The work on a place that an answer of this life is for; null when it is over.
  Work* WorkOf(const Place& place, uint64_t life);

  World& world_;
  const uint32_t number_;
  uint32_t names_ = 0;
  uint64_t life_ = 0;  // answers to earlier ones are void
  server::HeartbeatRequest beat_;
  bool beats_ = false;
  MonoTime next_beat_;
  std::set<Place> assigned_;
  std::map<Place, Work> work_;  // held until what is under way has been answered
  uint64_t commits_ = 0;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_GROUP_MEMBER_H_
