// QueueConsumeStream: one bidirectional QueueService/Consume call.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CONSUME_STREAM_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CONSUME_STREAM_H_

#include <memory>
#include <string>
#include <vector>

#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/client_heartbeats.h"
#include "server/listeners/grpc/incoming.h"
#include "server/listeners/grpc/outgoing.h"
#include "server/listeners/grpc/queues/queue_holder.h"
#include "varve/v1/queue.pb.h"

namespace varve::server {

// gRPC's reactions only post to the QueueThread, where all other state lives. The stream ends when
// the client has half-closed and its settlements are answered, on the first invalid request, when
// the queue is deleted, and soon after Move. It lives until the call is done and its tasks have
// run.
class QueueConsumeStream final
    : public grpc::ServerBidiReactor<grpc::ByteBuffer, varve::v1::ConsumeQueueReply>,
      public MovableStream,
      public std::enable_shared_from_this<QueueConsumeStream> {
 public:
  static QueueConsumeStream* Begin(const DoorParts& parts, QueueHolders& holders,
                                   grpc::CallbackServerContext* call);
  QueueConsumeStream(const DoorParts& parts, QueueHolders& holders,
                     const grpc::CallbackServerContext& call);

  void OnReadDone(bool ok) override;
  void OnWriteDone(bool ok) override;
  void OnCancel() override;
  void OnDone() override;
  void Move() override;

 private:
  template <class Action>
  void Post(Action action) {
    holders_.thread()->Post([self = shared_from_this(), action = std::move(action)] {
      if (!self->stopped_) action();
    });
  }
  absl::Status Handle(const varve::v1::ConsumeQueueRequest& request);
  absl::Status Open(const varve::v1::ConsumeQueueRequest::Open& open);
  absl::Status Settle(const varve::v1::ConsumeQueueRequest::Settle& settle);
  void Deliver(std::vector<ChannelDelivery> deliveries);
  void ReportExpired(std::vector<std::string> receipts);
  // Checks the client's heartbeats and sends the broker's, until the stream stops.
  void ExchangeHeartbeats();
  void UpdatePause();
  void StopIfFinished();
  // Ends the call without what is queued if the broker's lease has run out. Runs on any thread.
  void AbortIfLeaseExpired();
  // Ends the call after what is queued. The unsettled deliveries return to the queue.
  void Stop(const absl::Status& why);

  const DoorParts parts_;
  QueueHolders& holders_;
  RequestContext context_;
  const absl::StatusOr<bool> sends_heartbeats_;
  Incoming<varve::v1::ConsumeQueueRequest> incoming_;
  Outgoing<QueueConsumeStream, varve::v1::ConsumeQueueReply> outgoing_;
  std::shared_ptr<QueueConsumeStream> self_;

  std::shared_ptr<QueueHolder> holder_;          // null until the stream is opened
  std::shared_ptr<DeliveryLease> broker_lease_;  // set before the first write
  ClientHeartbeats heartbeats_;
  size_t settles_in_flight_ = 0;
  bool unresponsive_ = false;  // A lease has ended since the client's last request.
  bool paused_ = false;
  bool half_closed_ = false;
  bool leaving_ = false;   // The client's program takes no further delivery.
  bool draining_ = false;  // The broker stops, and waits for the client's settlements.
  bool stopped_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CONSUME_STREAM_H_
