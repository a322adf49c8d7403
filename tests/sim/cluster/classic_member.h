// ClassicMember: a Kafka consumer of the classic group protocol, with the eager assignment.
#ifndef VARVE_TESTS_SIM_CLUSTER_CLASSIC_MEMBER_H_
#define VARVE_TESTS_SIM_CLUSTER_CLASSIC_MEMBER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "server/api/kafka_group_service.h"
#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

// What the members of the group have been told. No generation has two leaders or two assignments,
// whichever coordinator answers.
struct GenerationBook {
  std::map<int32_t, std::string> leaders;                   // dynamic ones
  std::map<std::pair<int32_t, Place>, std::string> owners;  // member id, or instance id
  std::map<int32_t, size_t> partitions;                     // how many the leader knew of
};

// Joins, syncs, reads its partitions and commits them; World::group judges that. Now and then it
// dies without a word and starts again. Member 0 is static.
class ClassicMember {
 public:
  ClassicMember(World& world, uint32_t number, std::shared_ptr<GenerationBook> book)
      : world_(world), number_(number), book_(std::move(book)) {}
  // Sends whatever is due.
  void Act();

 private:
  enum class Stage : uint8_t { kJoin, kSync, kRead };
  struct Work {
    std::optional<Offset> next;  // absent: the committed offset has not been fetched
    bool must_commit = false;
    bool waits = false;
  };

  void Join();
  void Sync();
  void Beat();
  void Step(const Place& place, Work& work);
  void FetchOffset(const Place& place);
  void Read(const Place& place, Offset from);
  void Commit(const Place& place, Offset offset);
  // Joins again if the error says so.
  void TakeError(const absl::Status& status);
  void Rejoin();
  // Sends a request to the coordinator. `use` runs unless the member has rejoined by then.
  template <class Answer, class Request>
  void Ask(void (server::KafkaGroupService::*method)(server::RequestContext, Request,
                                                     server::Reply<Answer>),
           Request request, std::function<void(const absl::StatusOr<Answer>&)> use);

  World& world_;
  const uint32_t number_;
  const std::shared_ptr<GenerationBook> book_;
  server::KafkaMemberId id_;
  server::ClassicJoinReply joined_;
  Stage stage_ = Stage::kJoin;
  uint64_t round_ = 0;  // answers to earlier ones are void
  bool waits_ = false;  // for a join, sync or heartbeat
  MonoTime next_beat_;
  std::map<Place, Work> work_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_CLASSIC_MEMBER_H_
