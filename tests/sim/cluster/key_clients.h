// KeyClients: callers that repeat ids, a transactional writer, and readers by key.
#ifndef VARVE_TESTS_SIM_CLUSTER_KEY_CLIENTS_H_
#define VARVE_TESTS_SIM_CLUSTER_KEY_CLIENTS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

inline constexpr char kIndexedTopic[] = "keyed";

// They share one partition of an indexed topic. An id must have one offset for everybody. A read
// must have all that was acknowledged before it began, and nothing that nobody asked to commit.
class KeyClients {
 public:
  explicit KeyClients(World& world) : world_(world) {}

  void StoreOnce();
  void Transact();
  // Once the work is over, it reads the history of each key.
  void Read(bool working);
  [[nodiscard]] bool done() const { return final_reads_ == kKeys; }

 private:
  // The last key is that of the transactions. The value of any other record is its id.
  static constexpr uint64_t kKeys = 9;
  static constexpr uint64_t kKeyOfTransactions = kKeys - 1;
  enum class Stage : uint8_t { kNew, kReady, kSent };

  std::optional<size_t> ChooseBroker();
  void NoteOffset(uint64_t id, int64_t offset);
  void OpenProducer(size_t node);
  void SendInTransaction(size_t node);
  void EndTransaction(size_t node);
  void ReadLatest(size_t node, uint64_t key);
  void ReadHistory(size_t node, uint64_t key, bool final);
  void CheckShown(uint64_t key, const v1::PlainRecord& record);

  World& world_;
  uint64_t newest_id_ = 3;
  std::map<uint64_t, int64_t> offsets_;                 // by id
  std::map<uint64_t, std::set<int64_t>> acknowledged_;  // the offsets, by key
  std::map<size_t, uint32_t> storing_;                  // the calls at each broker
  size_t last_leader_ = 0;
  uint32_t reading_ = 0;
  uint64_t final_reads_ = 0;

  Stage stage_ = Stage::kNew;
  bool transacting_ = false;
  ProducerPair pair_;
  int32_t sequence_ = 0;
  int64_t open_offset_ = 0;
  std::set<int64_t> asked_to_commit_;  // offsets
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_KEY_CLIENTS_H_
