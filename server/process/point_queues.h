// PointQueues: lists the queues of a restore point, without a broker.
#ifndef VARVE_SERVER_PROCESS_POINT_QUEUES_H_
#define VARVE_SERVER_PROCESS_POINT_QUEUES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "server/object_storage/backup/partition_jobs.h"

namespace varve::server {

struct QueueInPoint {
  std::string virtual_host;
  std::string name;
  uint64_t messages = 0;  // ready, unacknowledged and delayed ones, and dead letters on their way
  uint64_t bytes = 0;     // of those messages as they are stored
};

// Reads the logs of @queues, and keeps only the records that describe queues. Confined to the
// store's executor. The point must outlive it.
class PointQueues {
 public:
  PointQueues(AsyncStore store, const Manifest& point);

  // What Run reads.
  [[nodiscard]] uint64_t bytes() const { return bytes_; }
  // In the order of virtual hosts and names. DATA_LOSS.
  AsyncOr<std::vector<QueueInPoint>> Run();

 private:
  AsyncStatus Read(AsyncStore store, DirectoryId generation, const stored::LogImage& image);
  [[nodiscard]] absl::StatusOr<std::vector<QueueInPoint>> Queues() const;

  PartitionJobs jobs_;
  uint64_t bytes_ = 0;
  KeyedValues values_;  // A queue's id is unique among the partitions.
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_POINT_QUEUES_H_
