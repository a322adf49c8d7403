// TopicFeed: copies the committed records of a topic into one queue.
#ifndef VARVE_SERVER_QUEUES_SERVICE_TOPIC_FEED_H_
#define VARVE_SERVER_QUEUES_SERVICE_TOPIC_FEED_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "common/base/error.h"
#include "server/cluster/topic_entry.h"
#include "server/queues/core/queue_settings.h"
#include "server/queues/service/leader_calls.h"
#include "server/queues/service/partition_session.h"

namespace varve::server {
struct LookUpResult;
}

namespace varve::server::queueing {

class FeedMonitor;

// The feed pauses while its queue has this many ready messages, or their bodies this size.
inline constexpr uint64_t kFeedReadyMessages = 2'000;
inline constexpr uint64_t kFeedReadyBytes = uint64_t{16} << 20;

// Runs on the broker that leads the queue, and is confined to its shard. It keeps nothing
// durable. The queue commits records together with their cursor and refuses a stale cursor, so each
// record is copied once even if two brokers feed at the same time. Destroying it stops it.
class TopicFeed : public std::enable_shared_from_this<TopicFeed> {
 public:
  TopicFeed(const ServiceParts& parts, LeaderCalls& calls, PartitionSession& session,
            const pb::QueueInfo& queue, queues::QueueSettings settings);

  void Tick();
  // A policy may have changed them.
  void TakeLengthLimits(const pb::QueueInfo& queue);

 private:
  struct Source {  // one partition of the topic
    std::optional<pb::QueueTopicCursor> cursor;
    Reason failure = Reason::OK;  // of the last fetch
    uint64_t turn = 0;            // when it last had records or an error
    bool busy = false;
    MonoTime retry_at;
  };
  void Describe();
  void OnDescribed(const pb::QueueInfo& queue);
  // The topic if it exists and may be read. Otherwise the monitor learns why not.
  TopicRef ReadableTopic();
  void MeasureLag();
  void Continue();
  // Whether the cursor is in this topic, or in one that shares its history through a restore.
  [[nodiscard]] bool HasCursor(const TopicEntry& topic, uint32_t partition) const;
  // Goes back to the newest former cursor that shares the topic's history, if that lies beyond
  // `offset`. Returns whether it does.
  bool ReturnToFormerCursor(const TopicEntry& topic, uint32_t partition, int64_t offset);
  // The cursor's offset, or where the queue starts in a partition without a valid cursor.
  [[nodiscard]] Position PositionIn(const TopicEntry& topic, uint32_t partition) const;
  void Locate(const TopicRef& topic, uint32_t partition);
  void OnLocated(const TopicRef& topic, uint32_t partition, const LookUpResult& found);
  void Fetch(const TopicRef& topic, std::vector<uint32_t> partitions);
  void OnFetched(const TopicRef& topic, uint32_t partition, pb::LinkFetched& fetched);
  void OnFetchError(const TopicRef& topic, uint32_t partition, const pb::LinkFetched& fetched);
  void CutToLengthLimits(pb::LinkFetched& fetched);
  void Commit(const TopicRef& topic, uint32_t partition, int64_t next_offset, pb::QueueFeed feed);
  void Submit(pb::QueueFeed feed);
  // Reports why the partition cannot be copied now, and tries again after a pause.
  void Stall(uint32_t partition, const absl::Status& why);
  [[nodiscard]] std::string PlaceOf(uint32_t partition) const;
  void Release(uint32_t partition, Nanos pause);
  [[nodiscard]] bool IsFull() const;
  // Whether the queue's creator may still read the topic. The loss of that right is audited.
  bool MayRead();

  const ServiceParts& parts_;
  LeaderCalls& calls_;
  PartitionSession& session_;
  const pb::QueueInfo queue_;
  queues::QueueSettings settings_;
  const std::shared_ptr<FeedMonitor> monitor_;
  std::vector<Source> sources_;
  uint64_t ready_ = 0;  // These two grow with what is copied, until the queue reports them again.
  uint64_t ready_bytes_ = 0;
  uint64_t rights_revision_ = 0;  // of the Security, when may_read_ was set
  bool may_read_ = true;
  bool cursors_known_ = false;
  bool describing_ = false;
  size_t committing_ = 0;
  uint64_t turn_ = 0;
  MonoTime describe_at_;
  Nanos describe_pause_ = 0;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_TOPIC_FEED_H_
