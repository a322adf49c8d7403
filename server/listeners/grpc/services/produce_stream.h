// ProduceStream: one bidirectional LogService/ProduceStream call on a ProduceSession.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_PRODUCE_STREAM_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_PRODUCE_STREAM_H_

#include <atomic>
#include <memory>
#include <mutex>

#include "common/env/lifetime.h"
#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/incoming.h"
#include "server/listeners/grpc/outgoing.h"
#include "varve/v1/log.pb.h"

namespace varve::server {

// Reads on gRPC's threads, answers from the partitions' shards. Deletes itself when the call is
// done. The call ends when the client has half-closed and every batch is answered (on Move after
// the same), when it opens nothing in time, when it leaves a message unread for a minute, or when
// it has lost a right.
class ProduceStream final
    : public grpc::ServerBidiReactor<grpc::ByteBuffer, varve::v1::ProduceStreamReply>,
      public ProduceEvents,
      public MovableStream {
 public:
  ProduceStream(const DoorParts& parts, grpc::CallbackServerContext* call);

  // How often it is looked whether the stream has opened a topic and is being read.
  static constexpr Nanos kWatchInterval = 30 * kSecond;
  // How long a stream that has lost a right waits for its client to half-close.
  static constexpr Nanos kLostRightPatience = kSecond;

  void OnReadDone(bool ok) override;
  void OnWriteDone(bool ok) override { outgoing_.Written(ok); }
  void OnCancel() override;
  void OnDone() override;

  void OnOpened(uint32_t handle, absl::StatusOr<Opened> opened) override;
  void OnAck(uint64_t request_id, const ProduceResult& result) override;
  void OnCredit(SessionCredit more) override;
  void OnMoved(const std::string& why) override;
  void Move() override;
  void Refuse() override { outgoing_.End(ToGrpcStatus(BrokerStopping())); }
  void CheckRights() override;

 private:
  void OnMessage(const absl::Status& decoded, const varve::v1::ProduceStreamRequest& request);
  void Handle(const varve::v1::ProduceStreamRequest& request);
  // The stream takes no more messages, and ends with `status` once the others are answered.
  void EndInput(grpc::Status status);
  // Sends `moved`, and ends the input with `why` unless the client half-closes in time.
  void MoveWithin(Nanos patience, const absl::Status& why);
  void ArmWatch();
  void Watch();
  // One of: the client's half, or a batch or topic under way. The call ends when none is left.
  void Release();

  const DoorParts parts_;
  const RequestContext context_;
  std::unique_ptr<ProduceSession> session_;
  Incoming<varve::v1::ProduceStreamRequest> incoming_;
  Outgoing<ProduceStream, varve::v1::ProduceStreamReply> outgoing_;
  std::atomic<uint64_t> under_way_{1};
  std::mutex input_mutex_;  // held while a message is handled, and guards the next two
  bool input_ended_ = false;
  grpc::Status end_;         // set before the client's half is released
  bool lost_right_ = false;  // used on the timers' executor
  std::atomic<bool> opened_{false};
  SessionCredit untold_;  // events of a session come one at a time
  int64_t initial_credit_bytes_ = 0;
  Lifetime lifetime_;  // for the watch
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_PRODUCE_STREAM_H_
