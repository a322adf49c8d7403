// ChunkFetch: reads chunks of queued messages back from a partition's log.
#ifndef VARVE_SERVER_QUEUES_COORDINATOR_CHUNK_FETCH_H_
#define VARVE_SERVER_QUEUES_COORDINATOR_CHUNK_FETCH_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "common/env/lifetime.h"
#include "server/partition/partition.h"
#include "server/queues/core/chunk_cache.h"
#include "server/queues/core/chunk_positions.h"

namespace varve::server {

// Reads in order of offset and decodes each batch once. Confined to the partition's shard;
// destroying it cancels the fetch.
class ChunkFetch {
 public:
  // `done` may destroy the fetch.
  using Done = absl::AnyInvocable<void(absl::StatusOr<queues::FetchedChunks>)>;

  ChunkFetch(Partition& partition, queues::ChunkPositions& positions)
      : partition_(partition), positions_(positions) {}

  // `stored` is what the state store has for the key: one row, or none if the chunk is gone.
  absl::Status Add(const std::string& key, const std::vector<queues::Row>& stored);
  // Call it once, after every Add.
  void Start(Done done);

 private:
  void ReadNext();
  void ReadAround(Offset offset);
  absl::Status Take(const ReadOutcome& read);
  // With the position of the entry in its file, it also notes those of the other delayed messages.
  absl::Status TakeFrom(const Entry& entry, std::optional<uint64_t> in_file);

  Partition& partition_;
  queues::ChunkPositions& positions_;
  std::map<Offset, std::string> wanted_;
  std::set<Offset> scattered_;  // wanted chunks whose neighbours may be wanted at other times
  queues::FetchedChunks fetched_;
  bool met_damage_ = false;
  Done done_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_QUEUES_COORDINATOR_CHUNK_FETCH_H_
