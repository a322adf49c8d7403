// FeedMonitor: tells a queue how far behind its topic feed is, and why the feed cannot go on.
#ifndef VARVE_SERVER_QUEUES_SERVICE_FEED_MONITOR_H_
#define VARVE_SERVER_QUEUES_SERVICE_FEED_MONITOR_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/api/peer_service.h"
#include "server/queues/service/partition_session.h"

namespace varve::server::queueing {

// Confined to its shard. The queue's leader keeps the last report in memory only, so a
// report is repeated for as long as there is a lag or an obstacle.
class FeedMonitor : public std::enable_shared_from_this<FeedMonitor> {
 public:
  // In place of a partition, for an obstacle of all partitions.
  static constexpr int64_t kWholeTopic = -1;

  FeedMonitor(const ServiceParts& parts, PartitionSession& session, uint64_t queue_id)
      : parts_(parts), session_(session), queue_id_(queue_id) {}

  // The cause is reported once the partition has had obstacles for `grace`. Returns how long it
  // has.
  Nanos NoteObstacle(int64_t partition, std::string cause, Nanos grace);
  void ClearObstacle(int64_t partition) { obstacles_.erase(partition); }
  // Forgets the obstacles of the partitions that a topic with so many does not have.
  void SetPartitionCount(int64_t count) {
    obstacles_.erase(obstacles_.lower_bound(count), obstacles_.end());
  }
  [[nodiscard]] bool HasObstacle(int64_t partition) const { return obstacles_.contains(partition); }

  [[nodiscard]] bool wants_measurement() const { return parts_.clock.Now() >= measure_at_; }
  // Asks the topic's leaders what lies behind the cursors. A partition whose leader does not answer
  // keeps its last result.
  void MeasureLag(const std::vector<LookUpItem>& cursors);
  void ReportIfDue();

 private:
  struct Obstacle {
    MonoTime since;
    Nanos grace = 0;
    std::string cause = {};
  };
  void OnMeasured(const std::vector<LookUpItem>& cursors, const std::vector<LookUpResult>& results);
  [[nodiscard]] pb::QueueFeedStatus CurrentStatus() const;

  const ServiceParts& parts_;
  PartitionSession& session_;
  const uint64_t queue_id_;
  std::map<int64_t, Obstacle> obstacles_;
  std::map<GroupId, LookUpResult> measured_;
  MonoTime measure_at_;
  MonoTime report_at_;
  bool reported_all_clear_ = false;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_FEED_MONITOR_H_
