// ChunkFetch: reads chunks of queued messages back from a partition's log.
#ifndef VARVE_SERVER_QUEUES_COORDINATOR_CHUNK_FETCH_H_
#define VARVE_SERVER_QUEUES_COORDINATOR_CHUNK_FETCH_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "server/partition/partition.h"
#include "server/queues/core/step.h"

namespace varve::server {

// Reads in order of offset and decodes each batch once. Confined to the partition's shard;
// destroying it cancels the fetch.
class ChunkFetch {
 public:
  // `done` may destroy the fetch.
  using Done = absl::AnyInvocable<void(absl::Status)>;

  explicit ChunkFetch(Partition& partition) : partition_(partition) {}

  // `stored` is what the state store has for the key: one row, or none if the chunk is gone.
  absl::Status Add(const std::string& key, const std::vector<queues::Row>& stored);
  // Call it once, after every Add.
  void Start(Done done);

  std::vector<queues::Row> TakeFound() { return std::move(found_); }
  [[nodiscard]] const std::vector<std::string>& missing() const { return missing_; }
  // The chunks whose batches are damaged.
  [[nodiscard]] const std::vector<std::string>& unreadable() const { return unreadable_; }
  // The chunks whose messages were damaged on every replica.
  [[nodiscard]] const std::vector<std::string>& lost() const { return lost_; }

 private:
  void ReadNext();
  absl::Status Take(const ReadOutcome& read);

  Partition& partition_;
  std::map<Offset, std::string> wanted_;
  std::vector<queues::Row> found_;
  std::vector<std::string> missing_;
  std::vector<std::string> unreadable_;
  std::vector<std::string> lost_;
  bool met_damage_ = false;
  Done done_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

}  // namespace varve::server

#endif  // VARVE_SERVER_QUEUES_COORDINATOR_CHUNK_FETCH_H_
