// ClientConnection and ChannelScope: what the parts of a client's channels share.
#ifndef VARVE_SERVER_QUEUES_SERVICE_CLIENT_CONNECTION_H_
#define VARVE_SERVER_QUEUES_SERVICE_CLIENT_CONNECTION_H_

#include <atomic>
#include <bitset>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/base/limits.h"
#include "server/api/gate.h"
#include "server/api/queue_service.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/api/throttle.h"
#include "server/queues/service/queue_backend.h"

namespace varve::server::queueing {

// Publishes that have no outcome yet. Beyond this limit, or the broker's in its MemoryPlan, a
// connection stops reading.
inline constexpr size_t kConnectionPublishBytes = 4 * limits::kMiB;

// A call of QueueChannel::Publish.
struct PublishBatch {
  std::vector<PublishRequest> messages;
  std::vector<size_t> costs;  // what each counts against the limits above; 0: it is refused
  bool pauses = false;        // The listener waits for OnResume.
  size_t quota_bytes = 0;     // 0 without a quota
};

// The identity, the publish window and the events of one client connection. Admit and lease may be
// called on the listener's thread; the rest is confined to its shard.
class ClientConnection : public std::enable_shared_from_this<ClientConnection> {
 public:
  ClientConnection(const ServiceParts& parts, RequestContext context,
                   queues::VirtualHost virtual_host, std::shared_ptr<QueueConnectionEvents> events)
      : parts_(parts),
        context_(std::move(context)),
        virtual_host_(std::move(virtual_host)),
        events_(std::move(events)) {}

  // `on_lost` must close the connection.
  void Register(uint64_t id, std::function<void()> on_lost);
  // Notifies the listener, and refuses every later operation with `why`.
  void Lose(const absl::Status& why);
  // Loses the connection if its virtual host was deleted.
  void CheckVirtualHost();
  void Silence() { events_.reset(); }

  // Counts the messages against the limits.
  PublishBatch Admit(std::vector<PublishRequest> messages);
  void NoteBatch(const PublishBatch& batch);
  // Ends the count of a message.
  void Release(size_t cost);
  // As Gate::Reserve, for this connection.
  [[nodiscard]] absl::StatusOr<MemoryPermit> Reserve(MemoryUse use, size_t bytes) const {
    return parts_.gate.Reserve(context_.client, use, bytes);
  }
  void ResumeIfDue();
  void NoteWaitingForDisk(bool begins);
  // Runs `start` when the quota allows a batch that was noted, and charges it.
  void PayForBatch(size_t quota_bytes, size_t cost, Task start);
  [[nodiscard]] const Throttle& delivery_throttle() const { return delivery_throttle_; }

  // The rights are those in the connection's virtual host, and the names are plain.
  [[nodiscard]] absl::Status Authorize(Operation operation, Resource::Kind kind,
                                       std::string_view name) const;
  // The right to send messages to an exchange. Through the default exchange it is the right to
  // write to the queue, or to the exchange amq.default if the queue is not known yet.
  [[nodiscard]] absl::Status AuthorizeSending(std::string_view exchange,
                                              std::optional<std::string_view> queue) const;
  // The topic permission for publishing (Write) or binding (Read) on an exchange of the type topic.
  [[nodiscard]] absl::Status AuthorizeRoutingKey(Operation operation, std::string_view exchange,
                                                 std::string_view key) const;
  // Writes a change to the audit log as AuditChange does, if clients can log in. It adds the
  // virtual host to `what`.
  void Audit(std::string_view action, const std::string& what, const absl::Status& outcome) const;
  [[nodiscard]] bool MayDescribe(Resource::Kind kind, std::string_view name) const;
  // For a stored name of any virtual host. False if that was deleted.
  [[nodiscard]] bool MayDescribeStored(Resource::Kind kind, std::string_view stored) const;

  [[nodiscard]] const queues::VirtualHost& virtual_host() const { return virtual_host_; }
  [[nodiscard]] uint64_t id() const { return id_; }
  [[nodiscard]] const RequestContext& context() const { return context_; }
  [[nodiscard]] const Identity& identity() const { return context_.identity; }
  [[nodiscard]] const ClientOrigin& origin() const { return context_.origin; }
  [[nodiscard]] const std::shared_ptr<ConnectionLease>& lease() const { return lease_; }
  [[nodiscard]] const absl::Status& lost() const { return lost_; }
  // The partitions in which the connection has declared an exclusive queue.
  std::bitset<kQueuesPartitions>& exclusive_partitions() { return exclusive_partitions_; }

 private:
  const ServiceParts& parts_;
  const RequestContext context_;
  const queues::VirtualHost virtual_host_;
  std::shared_ptr<QueueConnectionEvents> events_;
  const std::shared_ptr<ConnectionLease> lease_ =
      std::make_shared<ConnectionLease>(parts_.clock, parts_.leases);
  std::atomic<size_t> window_bytes_{0};

  uint64_t id_ = 0;
  std::function<void()> on_lost_;
  absl::Status lost_;
  bool paused_ = false;
  const Throttle publish_throttle_{parts_.gate, context_, Traffic::kProduce};
  const Throttle delivery_throttle_{parts_.gate, context_, Traffic::kConsume};
  size_t unpaid_batches_ = 0;
  size_t waiting_for_disk_ = 0;
  std::bitset<kQueuesPartitions> exclusive_partitions_;
};

// Confined to its shard.
struct ChannelScope {
  QueueBackend& backend;
  const std::shared_ptr<ClientConnection> connection;
  std::shared_ptr<QueueChannelEvents> events;  // null once the channel has closed
  const ChannelOptions options;
  bool failed = false;           // An operation has failed.
  bool closing = false;          // Close was called, perhaps behind operations that still run.
  std::string reply_queue = {};  // of direct reply-to

  [[nodiscard]] QueueChannelEvents* listener() const {
    return connection->lost().ok() ? events.get() : nullptr;
  }
  // Counts an operation as the gRPC method that does the same, if the options ask for that.
  void CountRequest(Rpc rpc, const absl::Status& status, MonoTime began) const;
  // Why the channel takes no more operations, if so.
  [[nodiscard]] absl::Status refusal() const;
  [[nodiscard]] const queues::VirtualHost& virtual_host() const {
    return connection->virtual_host();
  }
  // A command of this connection to a queue, and the session that takes it. Both take a plain name.
  [[nodiscard]] pb::QueueCommand CommandFor(const std::string& queue) const;
  [[nodiscard]] PartitionSession& SessionOf(std::string_view queue) const {
    return backend.session(PartitionOfQueue(virtual_host().Qualify(queue)));
  }
  // For a command that was sent at `began`. `leader` may be 0, and the plain name `queue` empty.
  void ReportIfSlow(std::string_view request, std::string_view queue, NodeId leader,
                    MonoTime began) const;
  // Checks the length of the name and the user's right.
  [[nodiscard]] absl::Status AdmitQueue(Operation operation, std::string_view queue) const;
};
using ScopeRef = std::shared_ptr<ChannelScope>;

// UNKNOWN_TOPIC if the exchange is varve.topic.NAME and there is no such topic.
absl::Status CheckTopicOfExchange(const Catalogue& catalogue, std::string_view exchange,
                                  const queues::VirtualHost& host);
using queues::UnknownQueue;
// INVALID_MESSAGE if the stored message does not parse.
absl::StatusOr<ChannelDelivery> ToChannelDelivery(const pb::QueueDelivery& delivery);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_CLIENT_CONNECTION_H_
