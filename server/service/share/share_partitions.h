// SharePartitions: the share windows of this broker, each on its partition's shard.
#ifndef VARVE_SERVER_SERVICE_SHARE_SHARE_PARTITIONS_H_
#define VARVE_SERVER_SERVICE_SHARE_SHARE_PARTITIONS_H_

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "server/api/gate.h"
#include "server/api/slow_requests.h"
#include "server/service/share/share_partition.h"

namespace varve::server {

// Where a partition of a request lives.
struct SharePlace {
  absl::Status status;  // UNKNOWN_TOPIC, UNKNOWN_PARTITION
  TopicPartition partition;
  GroupId log;
  Executor* shard = nullptr;  // never null, even after an error
};

ShareMember ShareMemberOf(const std::string& id);

// Calls in flight share it, and may outlive the broker. On a shard they may use its parts only
// while it has not stopped.
class SharePartitions : public std::enable_shared_from_this<SharePartitions> {
 public:
  explicit SharePartitions(ShareDeliveryParts parts);

  // On any thread, while the broker exists.
  [[nodiscard]] SharePlace Locate(TopicPartition partition) const;
  void BeginStop() { stopping_.store(true); }
  void Stop();

  // On the place's shard. Fails unless this broker leads the partition, and with OVERLOADED.
  absl::StatusOr<SharePartition*> Open(const std::string& group, const SharePlace& place);
  // The same, but returns null instead of making a window.
  absl::StatusOr<SharePartition*> Find(const std::string& group, const SharePlace& place);

  // On a shard. Null once the broker has stopped.
  [[nodiscard]] SlowRequests* slow_requests() const {
    return stopped_.load() ? nullptr : &parts_.gate.slow_requests();
  }
  [[nodiscard]] const Clock& clock() const { return parts_.clock; }
  [[nodiscard]] Executor& any_shard() const { return *shards_.back().executor; }

 private:
  using Key = std::pair<GroupId, std::string>;
  struct Shard {
    Executor* executor = nullptr;
    std::map<Key, std::unique_ptr<SharePartition>> windows;
  };
  Shard& ShardOf(GroupId log);
  void OnClosed(const Key& key, bool was_loaded);
  SharePartition::GroupCells HoldSeries(const std::string& group);
  void ReleaseSeries(const std::string& group);

  const ShareDeliveryParts parts_;
  std::vector<Shard> shards_;
  std::atomic<bool> stopping_{false};
  std::atomic<bool> stopped_{false};
  struct GroupUse {
    size_t windows = 0;
    MemoryPermit::Counter bytes = std::make_shared<std::atomic<size_t>>(0);
  };
  std::mutex mutex_;  // guards the next
  std::map<std::string, GroupUse> groups_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SHARE_SHARE_PARTITIONS_H_
