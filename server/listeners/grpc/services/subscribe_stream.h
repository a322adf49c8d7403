// SubscribeStream: one bidirectional LogService/Subscribe call on a SubscribeSession.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_SUBSCRIBE_STREAM_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_SUBSCRIBE_STREAM_H_

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>

#include "common/env/lifetime.h"
#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/incoming.h"
#include "server/listeners/grpc/outgoing.h"
#include "server/listeners/grpc/services/progress_filter.h"
#include "varve/v1/log.pb.h"

namespace varve::server {

// Deletes itself when the call is done. The call ends when the client half-closes, when it opens
// nothing in time, when it leaves a message unread for a minute, or when it has lost a right.
class SubscribeStream final : public grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>,
                              public SubscribeEvents,
                              public MovableStream {
 public:
  SubscribeStream(const DoorParts& parts, grpc::CallbackServerContext* call);

  // Data read from the log and not yet taken by the transport, and credit that lets more be read:
  // together at most so much, whatever the client grants.
  static constexpr int64_t kWindowBytes = 4 << 20;
  // How often it is looked whether the stream has been opened and is being read; the second look
  // ends it.
  static constexpr Nanos kWatchInterval = 30 * kSecond;

  void OnReadDone(bool ok) override;
  void OnWriteDone(bool ok) override;
  void OnCancel() override;
  void OnDone() override;

  void OnOpened(uint32_t handle, uint64_t generation, const Opened& opened) override;
  void OnData(uint32_t handle, uint64_t generation, Data data) override;
  void OnProgress(uint32_t handle, uint64_t generation, const ReadPoint& next,
                  const LogBounds& bounds) override;
  void OnRefused(Request request, uint32_t handle, uint64_t generation, absl::Status why) override;
  void OnEnd(uint32_t handle, uint64_t generation, const ReadPoint& next,
             absl::Status why) override;
  void Move() override;
  void CheckRights() override;

 private:
  void OnMessage(const absl::Status& decoded, const varve::v1::SubscribeRequest& request);
  // False: the stream has been ended.
  bool Handle(const varve::v1::SubscribeRequest& request);
  bool HandleOpen(const varve::v1::SubscribeOpen& open);
  bool AddPartition(const varve::v1::SubscribePartition& partition);
  bool Fail(const absl::Status& status);
  [[nodiscard]] grpc::ByteBuffer Encode(varve::v1::SubscribeReply reply) const;
  // Passes on what the client has granted as far as the window allows.
  void PassCredit(SessionCredit granted);
  void ArmWatch();
  void Watch();

  const DoorParts parts_;
  const RequestContext context_;
  std::unique_ptr<SubscribeSession> session_;  // after open
  Incoming<varve::v1::SubscribeRequest> incoming_;
  Outgoing<SubscribeStream, grpc::ByteBuffer> outgoing_;
  std::optional<ProgressFilter> progress_filter_;  // The events of a session come one at a time.
  std::mutex credit_mutex_;
  int64_t granted_bytes_ = 0;    // by the client, and not yet passed on to the session
  int64_t passed_on_bytes_ = 0;  // to the session, less what it has used
  std::atomic<bool> opened_{false};
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_SUBSCRIBE_STREAM_H_
