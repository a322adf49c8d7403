// QueueHolder: the channel of one gRPC call or stream, and the leases of its deliveries.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_HOLDER_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_HOLDER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/env/random.h"
#include "server/api/gate.h"
#include "server/api/queue_service.h"
#include "server/listeners/grpc/queues/queue_leases.h"
#include "server/listeners/grpc/queues/queue_thread.h"
#include "varve/v1/queue.pb.h"

namespace varve::server {

class QueueHolders;

// The lease that a request's lease_ms asks for. INVALID_REQUEST if it is out of range.
absl::StatusOr<Nanos> LeaseFromProto(uint32_t lease_ms);
// INVALID_REQUEST or REQUEST_TOO_LARGE if any of the settlements is malformed.
absl::Status CheckSettlements(
    const google::protobuf::RepeatedPtrField<varve::v1::QueueSettlement>& settlements);

// Lives on the QueueThread, and QueueHolders owns it until Close. The holder of a Receive call
// outlives the call: it stays until its last lease is settled or has ended. Nothing here is
// durable; if the broker fails, the queue's leader takes the deliveries back.
class QueueHolder : public std::enable_shared_from_this<QueueHolder> {
 public:
  // Any of them may be empty. None is called after Close.
  struct Handlers {
    std::function<void(std::vector<ChannelDelivery>)> deliveries = {};
    std::function<void(std::vector<PublishOutcome>)> published = {};
    std::function<void(std::vector<std::string> receipts)> expired = {};
    std::function<void(const absl::Status&)> lost = {};  // The holder has closed itself.
  };
  using Settlements = std::vector<const varve::v1::QueueSettlement*>;
  using Settled = std::function<void(std::vector<absl::Status>)>;

  QueueHolder(QueueHolders& owner, uint64_t id) : owner_(owner), id_(id) {}

  absl::Status Connect(QueueService& service, const RequestContext& context);
  void SetHandlers(Handlers handlers) { handlers_ = std::move(handlers); }
  // Requires !closed().
  QueueChannel& channel() { return *channel_; }
  [[nodiscard]] bool closed() const { return channel_ == nullptr; }
  // The broker's own lease on the deliveries.
  [[nodiscard]] const std::shared_ptr<DeliveryLease>& broker_lease() const { return broker_lease_; }
  [[nodiscard]] const std::string& user() const { return user_; }

  // Wraps a callback for the channel, so that it runs on the QueueThread and never after Close.
  template <class Callback>
  auto OnThread(Callback callback) {
    return [thread = thread_, weak = weak_from_this(),
            callback = std::move(callback)](auto result) mutable {
      thread->Post([weak, callback = std::move(callback), result = std::move(result)]() mutable {
        if (const auto self = weak.lock(); self && self->CheckLease()) callback(std::move(result));
      });
    };
  }

  // Keeps `memory` until the channel has closed, which completes its operations.
  void Keep(MemoryPermit memory) { memory_.push_back(std::move(memory)); }
  void SetLeaseLength(Nanos length) { lease_length_ = length; }
  // Starts the lease of a delivery, and returns its receipt.
  std::string Lease(uint64_t tag);
  [[nodiscard]] bool has_leases() const { return !leases_.empty(); }
  // `done` gets a result for each settlement once all are durable, or when the holder closes.
  void Settle(const Settlements& settlements, Settled done);
  // From now on, a delivery that comes back by itself uses up an attempt only after NoteStarted.
  void ExpectStartReports() { started_.emplace(); }
  void NoteStarted(const google::protobuf::RepeatedPtrField<std::string>& receipts);
  // Only these deliveries count as attempts when the holder closes.
  void SetSeen(const google::protobuf::RepeatedPtrField<std::string>& receipts);

  // Closes the holder as soon as it has no lease and no settlement in flight.
  void CloseWhenIdle();
  // The unsettled deliveries return to their queue. Idempotent.
  void Close();

 private:
  class Events;
  struct PendingSettle {
    std::vector<absl::Status> results;
    std::vector<size_t> sent;  // the results that depend on the channel's answer
    Settled done;
  };

  void FinishSettle(uint64_t number, const absl::Status& status);
  void ScheduleExpiry();
  void Expire();
  void CloseIfIdle();
  void Lose(const absl::Status& why);
  // Closes the holder if the broker's lease has run out. Returns whether it is still open.
  bool CheckLease();

  QueueHolders& owner_;
  const uint64_t id_;
  std::shared_ptr<QueueThread> thread_;
  std::string user_;
  std::unique_ptr<QueueConnection> connection_;
  std::unique_ptr<QueueChannel> channel_;
  std::shared_ptr<DeliveryLease> broker_lease_;
  Handlers handlers_;

  std::vector<MemoryPermit> memory_;
  Nanos lease_length_ = 0;
  QueueLeases leases_;
  std::optional<std::set<uint64_t>> started_;  // tags of leases; absent: the client reports none
  bool knows_seen_ = false;
  TimerId expiry_timer_;
  MonoTime expiry_due_;  // of expiry_timer_, if that is set
  uint64_t settles_begun_ = 0;
  std::map<uint64_t, PendingSettle> pending_settles_;
  bool close_when_idle_ = false;
};

// The open holders of one listener, and their thread. Except for the constructor, the destructor
// and thread(), use it on that thread only. The service and the gate must outlive it.
class QueueHolders {
 public:
  QueueHolders(QueueService& service, Gate& gate, const Clock& clock);
  ~QueueHolders();

  [[nodiscard]] const std::shared_ptr<QueueThread>& thread() const { return thread_; }
  [[nodiscard]] MonoTime Now() const { return clock_.Now(); }

  absl::StatusOr<std::shared_ptr<QueueHolder>> Open(const RequestContext& context);
  // The memory of a holder with so many leases. OVERLOADED if the budget for streams is used up.
  absl::StatusOr<MemoryPermit> ReserveLeases(const RequestContext& context, size_t leases);
  // Settles leases of any holders that belong to `user`.
  void Settle(const std::string& user,
              const google::protobuf::RepeatedPtrField<varve::v1::QueueSettlement>& settlements,
              QueueHolder::Settled done);
  void Forget(uint64_t id) { open_.erase(id); }

 private:
  QueueService& service_;
  Gate& gate_;
  const Clock& clock_;
  const std::shared_ptr<QueueThread> thread_;
  // Ids are random, so that a receipt of another broker or an earlier process names no lease here.
  const std::unique_ptr<Random> random_ = SystemRandom();
  std::map<uint64_t, std::shared_ptr<QueueHolder>> open_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_HOLDER_H_
