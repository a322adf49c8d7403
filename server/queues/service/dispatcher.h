// Dispatcher: stores a routed message in each of its targets.
#ifndef VARVE_SERVER_QUEUES_SERVICE_DISPATCHER_H_
#define VARVE_SERVER_QUEUES_SERVICE_DISPATCHER_H_

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/queues/routes/router.h"
#include "server/queues/service/fan_out_share.h"
#include "server/queues/service/partition_session.h"
#include "server/queues/service/route_cache.h"
#include "server/queues/service/topic_appender.h"

namespace varve::server::queueing {

using Sessions = std::deque<PartitionSession>;  // by partition

// A publisher whose messages wait while a partition has no disk space.
class PatientPublisher {
 public:
  virtual ~PatientPublisher() = default;
  virtual void OnWaiting(bool begins) = 0;  // once for each target of each message
  [[nodiscard]] virtual bool gives_up() const = 0;
};

struct RoutedMessage {
  pb::QueuePublish publish;
  routes::Targets targets;
  std::string routing_key;  // set if there are topics among the targets
  std::shared_ptr<routes::Targets> stored_in = nullptr;  // if set, gets each target that stores it
  bool joined =
      false;  // Its queue commands are part of a group, so they cannot wait for disk space.
  // Routes the message again with the current table. It is used if `targets.has_fallback` is set
  // and a bound queue is gone. Without it, the message is then refused with UNAVAILABLE.
  std::function<absl::StatusOr<routes::Targets>(const pb::QueuePublish&)> reroute = nullptr;
  routes::Targets earlier = {};  // the targets of earlier routings that have not been found missing
  // For the delay queues among the targets. Null if no exchange may hold the message.
  std::shared_ptr<const pb::QueueHold> hold = nullptr;
  int64_t hold_ms = 0;
};

// Confined to its shard. Messages reach each queue in the order of the calls.
class Dispatcher {
 public:
  // `error` is the first refusal. A target that does not exist neither refuses nor stores.
  using Done = absl::AnyInvocable<void(const absl::Status& error, bool stored)>;

  Dispatcher(const ServiceParts& parts, Sessions& sessions, RouteCache& routes,
             TopicAppender& topics)
      : parts_(parts), sessions_(sessions), routes_(routes), topics_(topics) {}

  // Without a `publisher`, a full disk refuses the message. `done` may run within the call.
  void Send(RoutedMessage message, std::shared_ptr<PatientPublisher> publisher, Done done);
  void Tick();

  // Whether the queues of a partition share one copy of the message.
  [[nodiscard]] bool Shares(const RoutedMessage& message) const;
  // What the message's targets cost in bytes, beyond the first.
  [[nodiscard]] size_t FanOutCostOf(const RoutedMessage& message) const;
  [[nodiscard]] FanOutShare NewFanOutShare() { return FanOutShare(parts_.counts.fan_out_users); }

 private:
  struct Dispatch {
    RoutedMessage message;
    std::unique_ptr<pb::QueuePublish> held;  // what the delay queues get
    std::shared_ptr<PatientPublisher> publisher;
    Done done;
    std::vector<uint64_t> audiences;  // by partition, if the message is shared
    uint64_t number = 0;
    size_t left = 1;
    bool stored = false;
    absl::Status error;
    std::vector<uint64_t> gone;  // bound queues, if the message has a fallback
  };
  using DispatchRef = std::shared_ptr<Dispatch>;
  using Waiting = std::map<std::pair<uint64_t, size_t>, DispatchRef>;  // by number and target

  void Finish(const DispatchRef& dispatch, const absl::Status& status, bool has_stored);
  void AwaitRoutesWithoutGone(const DispatchRef& dispatch);
  void SendToFallbacks(const DispatchRef& dispatch);
  void Submit(uint32_t partition, const DispatchRef& dispatch, size_t target);
  void OnOutcome(const DispatchRef& dispatch, size_t target, const absl::Status& status);
  void Wait(uint32_t partition, const DispatchRef& dispatch, size_t target);

  const ServiceParts& parts_;
  Sessions& sessions_;
  RouteCache& routes_;
  TopicAppender& topics_;
  uint64_t last_number_ = 0;
  std::array<Waiting, kQueuesPartitions> waiting_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_DISPATCHER_H_
