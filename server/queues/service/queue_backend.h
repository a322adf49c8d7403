// QueueBackend: the part of the queue service that faces the cluster.
#ifndef VARVE_SERVER_QUEUES_SERVICE_QUEUE_BACKEND_H_
#define VARVE_SERVER_QUEUES_SERVICE_QUEUE_BACKEND_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/env/await.h"
#include "server/queues/service/dead_letter_forwarder.h"
#include "server/queues/service/dispatcher.h"
#include "server/queues/service/policy_distributor.h"
#include "server/queues/service/topic_feed.h"

namespace varve::server::queueing {

// Owns the sessions and the producers that the clients of one shard share. For that shard's
// partitions, while this broker leads them, it also forwards dead letters, removes the bindings of
// deleted queues and feeds queues from topics. Confined to its shard.
class QueueBackend final : private SessionObserver {
 public:
  using SessionEnded = std::function<void(uint32_t partition, const absl::Status& why)>;
  QueueBackend(const ServiceParts& parts, SharedRoutes& routes, uint64_t seed,
               SessionEnded on_session_ended);

  // Whether @queues and @routes exist.
  [[nodiscard]] bool is_open();
  // Creates them.
  void Open(StatusDone done);

  // Takes events and results.
  void Receive(pb::LinkPacket& packet);
  // Starts and stops feeds to match the queues that this broker leads in the partition.
  void UpdateFeeds(uint32_t partition, const std::vector<pb::QueueInfo>& led);
  void Tick();
  // After a pause of the process, a client's operation or a packet may run before the next Tick.
  // Each calls this first, so a client that has lost its deliveries hears of that before all else.
  void EndExpiredSessions();
  // Asks the leaders to end the sessions. `has_left` tells when they all have.
  void Leave();
  [[nodiscard]] bool has_left() const;
  void FailAll(const absl::Status& why);

  [[nodiscard]] const ServiceParts& parts() const { return parts_; }
  PartitionSession& session(uint32_t partition) { return sessions_[partition]; }
  // Submits a command that names its queue to the session of that queue's partition.
  void Submit(pb::QueueCommand command, CommandDone done) {
    PartitionSession& target = session(PartitionOfQueue(command.queue()));
    target.Submit(std::move(command), std::move(done));
  }
  LeaderCalls& calls() { return calls_; }
  RouteCache& routes() { return routes_; }
  PolicyDistributor& policies() { return policies_; }
  Dispatcher& dispatcher() { return dispatcher_; }
  AsyncScope& procedures() { return procedures_; }
  // For connections and consumers; unique within the broker, and never 0.
  uint64_t NewId() { return ++parts_.counts.last_id; }
  // `prefix` and 22 random characters.
  std::string NewName(std::string_view prefix);

 private:
  void OnAttached(PartitionSession& session) override;
  void OnDeadLetter(const HeldMessage& held, pb::QueueDeadLetter& letter) override;
  void OnQueueDeleted(PartitionSession& session, uint64_t queue_id) override;
  void OnEnded(uint32_t partition, const absl::Status& why) override;
  void CreateNextTopic();

  const ServiceParts& parts_;
  const SessionEnded on_session_ended_;
  const std::unique_ptr<Random> random_;
  LeaderCalls calls_;
  RouteCache routes_;
  TopicAppender topics_;
  Sessions sessions_;
  Dispatcher dispatcher_;
  DeadLetterForwarder dead_letters_;
  PolicyDistributor policies_{parts_, sessions_};
  std::array<std::map<uint64_t, std::shared_ptr<TopicFeed>>, kQueuesPartitions> feeds_;  // by queue
  bool open_ = false;
  bool leaving_ = false;
  std::vector<StatusDone> opening_;
  MonoTime opening_since_;
  AsyncScope procedures_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_QUEUE_BACKEND_H_
