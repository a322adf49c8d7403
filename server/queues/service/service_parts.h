// What the classes of the queue service use of their broker, and small shared helpers.
#ifndef VARVE_SERVER_QUEUES_SERVICE_SERVICE_PARTS_H_
#define VARVE_SERVER_QUEUES_SERVICE_SERVICE_PARTS_H_

#include <array>
#include <atomic>
#include <bitset>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "common/base/murmur2.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "server/api/pending_forwards.h"
#include "server/api/queue_types/drops.h"
#include "server/api/request_context.h"
#include "server/queues/core/message.h"
#include "server/queues/service/connection_lease.h"
#include "server/queues/service/delivery_windows.h"
#include "server/queues/service/exchange_counts.h"
#include "server/queues/service/large_publish_window.h"
#include "varve/state/v1/queue_link.pb.h"

namespace varve::server {
class BrokerService;
class Catalogue;
class ClusterView;
class Gate;
class OffsetLookup;
}  // namespace varve::server

namespace varve::server::queueing {

namespace pb = ::varve::state::v1;

using StatusDone = absl::AnyInvocable<void(absl::Status)>;

// An operation fails when it has found no leader for this long.
inline constexpr Nanos kLeaderPatience = 30 * kSecond;

// The service runs on the shards that have a partition of @queues.
inline constexpr uint32_t kMaxServiceShards = kQueuesPartitions;
// The id of a session or a call, modulo this, is the `index` of the thread that gets the answers.
inline constexpr uint64_t kIdStride = 32;
static_assert(kMaxServiceShards < kIdStride);

// The thread on which a part of the service runs. Thread-safe, and copies are equivalent. Tasks are
// dropped once that part has stopped, so they may point to its objects.
class Home {
 public:
  explicit Home(Executor& executor) : executor_(&executor) {}
  void Post(Task task) const { executor_->Post(Guarded(std::move(task))); }
  void RunAt(MonoTime when, Task task) const { executor_->RunAt(when, Guarded(std::move(task))); }
  // Wraps a callback that is called once, on any thread, so that it runs on this one.
  template <class Callback>
  [[nodiscard]] auto Posting(Callback callback) const {
    return [home = *this, callback = std::move(callback)](auto... args) mutable {
      home.Post([run = std::move(callback), ... values = std::move(args)]() mutable {
        run(std::move(values)...);
      });
    };
  }
  void Stop() const { running_->store(false); }
  [[nodiscard]] bool running() const { return running_->load(); }
  [[nodiscard]] Executor& executor() const { return *executor_; }

 private:
  [[nodiscard]] Task Guarded(Task task) const {
    return [running = running_, task = std::move(task)]() mutable {
      if (running->load()) task();
    };
  }

  Executor* executor_;
  std::shared_ptr<std::atomic<bool>> running_ = std::make_shared<std::atomic<bool>>(true);
};

// What the shards of a broker count together, so that no budget grows with their number.
// Thread-safe.
struct BrokerCounts {
  std::atomic<uint64_t> last_id{0};      // of connections and consumers
  std::atomic<size_t> fan_out_users{0};  // see FanOutShare
  // The sessions with each partition that have unanswered commands.
  std::array<std::atomic<size_t>, kQueuesPartitions> busy_sessions{};
  std::array<LargePublishWindow, kQueuesPartitions> large_publishes;
  // What the leaders have last reported to any session.
  std::array<std::atomic<bool>, kQueuesPartitions> blocked{};
  DeliveryWindows delivery_windows;
  ExchangeCounts exchanges;
};

// Each thread of the service has its own. The references outlive the service.
struct ServiceParts {
  Home home;
  uint32_t index;  // of the shard; kMaxServiceShards for the service's own thread
  std::bitset<kQueuesPartitions> partitions;  // those of @queues that run on this shard
  WallTime started;                           // the same on every shard
  BrokerCounts& counts;
  const Clock& clock;
  Gate& gate;
  PendingForwards& forwards;
  const Catalogue& catalogue;
  const ClusterView& view;
  BrokerService& broker;
  const OffsetLookup& lookup;
  NodeId self;
  std::function<void(queues::Drop)> count_drop;  // for metrics and the log; thread-safe
  // Sends to any broker, this one included, as QueueLink describes. Thread-safe.
  std::function<void(NodeId to, pb::LinkPacket packet)> send;
  std::shared_ptr<SessionLeases> leases = std::make_shared<SessionLeases>();
};

// The context of a request that the broker makes for itself.
inline RequestContext InternalContext(MonoTime deadline) {
  RequestContext context;
  context.identity.method = LoginMethod::kInternal;
  context.listener = "queues";
  context.deadline = deadline;
  context.cancellation = std::make_shared<Cancellation>();
  return context;
}

inline uint32_t PartitionOfQueue(std::string_view name) {
  return PartitionForKey(name, kQueuesPartitions);
}

// It names no connection, so it also finds another connection's exclusive queue.
inline pb::QueueCommand DescribeCommand(const std::string& stored_name) {
  pb::QueueCommand command;
  command.set_queue(stored_name);
  command.mutable_describe();
  return command;
}

inline pb::LinkPacket ResultPacket(uint64_t call, const absl::Status& status,
                                   pb::LinkResult result = {}) {
  result.set_id(call);
  if (!status.ok()) *result.mutable_error() = queues::ToQueueError(status);
  pb::LinkPacket packet;
  *packet.mutable_result() = std::move(result);
  return packet;
}

inline std::string BytesOf(const TopicId& id) { return {id.bytes.begin(), id.bytes.end()}; }

// Makes `done` the callback of a command or a call whose reply says nothing of interest.
inline auto IgnoringReply(StatusDone done) {
  return [done = std::move(done)](const absl::Status& status, auto& /*reply*/) mutable {
    done(status);
  };
}

// Waits for several operations. `done` gets the first error, after Seal and after every callback
// from Add has run. Not thread-safe.
class Join {
 public:
  explicit Join(StatusDone done) : state_(std::make_shared<State>()) {
    state_->done = std::move(done);
  }
  [[nodiscard]] StatusDone Add() const {
    ++state_->left;
    return [state = state_](const absl::Status& status) { state->Finish(status); };
  }
  void Seal(const absl::Status& status = absl::OkStatus()) const { state_->Finish(status); }

 private:
  struct State {
    size_t left = 1;
    absl::Status status;
    StatusDone done;
    void Finish(const absl::Status& one) {
      status.Update(one);
      if (--left == 0 && done) std::exchange(done, nullptr)(status);
    }
  };
  std::shared_ptr<State> state_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_SERVICE_PARTS_H_
