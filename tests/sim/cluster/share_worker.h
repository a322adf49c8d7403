// ShareWorker: a member of a share group.
#ifndef VARVE_TESTS_SIM_CLUSTER_SHARE_WORKER_H_
#define VARVE_TESTS_SIM_CLUSTER_SHARE_WORKER_H_

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "server/api/share_delivery_service.h"
#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

inline constexpr char kDeadLettersOfShareGroup[] = "dead";

// What the members of the group have been told.
struct ShareBook {
  struct Record {
    // Of the latest delivery. The member is sure to hold the lock until `held_until`.
    uint64_t state_epoch = 0;
    uint16_t deliveries = 0;
    MonoTime held_until;
    // An acceptance was sent, or the record has a dead letter.
    bool may_be_finished = false;
    bool may_be_rejected = false;
    // When an acceptance or a rejection was confirmed, and the highest state epoch that was known
    // then.
    std::optional<MonoTime> confirmed_at;
    uint64_t confirmed_in = 0;
  };
  struct Partition {
    std::map<Offset, Record> records;
    Offset finished;  // All earlier records may be finished.
    uint64_t state_epoch = 0;
  };
  std::map<Place, Partition> partitions;
  bool configured = false;
  Offset next_letter;
  bool reads_letters = false;
};

// Fetches from all partitions, and accepts most records. It rejects, releases, renews or forgets
// the others, and always releases a few. World::group judges that each is accepted or has a dead
// letter.
class ShareWorker {
 public:
  ShareWorker(World& world, uint32_t number, std::shared_ptr<ShareBook> book)
      : world_(world), member_(StrCat("m", number)), book_(std::move(book)) {}
  // Sends whatever is due.
  void Act();

 private:
  struct Source {
    Place place;
    server::TopicPartition partition;
    size_t node;
  };
  void Coordinate();
  void Fetch(const Place& place);
  void Take(const Source& source, MonoTime asked_at, const server::ShareFetchResult& result);
  void CheckDelivery(const Place& place, Offset offset, MonoTime asked_at,
                     const server::ShareFetchResult& result, uint16_t deliveries);
  void Acknowledge(const Source& source, std::vector<server::ShareAck> acks);
  void FindEnd(const Source& source);
  void ReadDeadLetters();
  void CheckDeadLetter(const server::PlainRecord& letter);

  World& world_;
  const std::string member_;
  const std::shared_ptr<ShareBook> book_;
  std::set<Place> busy_;
  MonoTime next_beat_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_SHARE_WORKER_H_
