// GroupSessionStream: one bidirectional GroupService/Session call, heartbeat by heartbeat.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_GROUP_SESSION_STREAM_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_GROUP_SESSION_STREAM_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>

#include "server/api/group_service.h"
#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/incoming.h"
#include "server/listeners/grpc/outgoing.h"
#include "varve/v1/group.pb.h"

namespace varve::server {

// Each heartbeat is a request of its own to the service, with a deadline of its own. The call ends
// when the client has half-closed and every heartbeat is answered, with the status of the first
// heartbeat that is refused, on Move, and when it has lost a right. It lives until the call is done
// and nobody answers it.
class GroupSessionStream final
    : public grpc::ServerBidiReactor<grpc::ByteBuffer, varve::v1::HeartbeatReply>,
      public MovableStream,
      public std::enable_shared_from_this<GroupSessionStream> {
 public:
  static GroupSessionStream* Begin(const DoorParts& parts, GroupService& service,
                                   grpc::CallbackServerContext* call);
  GroupSessionStream(const DoorParts& parts, GroupService& service,
                     grpc::CallbackServerContext* call);

  void OnReadDone(bool ok) override;
  void OnWriteDone(bool ok) override { outgoing_.Written(ok); }
  void OnCancel() override;
  void OnDone() override;
  void Move() override;
  void CheckRights() override;

 private:
  void Ask(const absl::Status& decoded, const varve::v1::HeartbeatRequest& message);
  void OnAnswer(uint64_t number, const absl::StatusOr<HeartbeatReply>& answer);
  // Heartbeats under way are answered at once, as to a caller that went away.
  void Stop(const grpc::Status& why);
  void EndIfOver();

  const DoorParts parts_;
  GroupService& service_;
  grpc::CallbackServerContext* const call_;
  const RequestContext context_;  // Its UsedRights are those of all heartbeats.
  Incoming<varve::v1::HeartbeatRequest> incoming_;
  Outgoing<GroupSessionStream, varve::v1::HeartbeatReply> outgoing_;
  std::shared_ptr<GroupSessionStream> self_;

  std::mutex mutex_;  // guards the rest; not held while calling out
  uint64_t asked_ = 0;
  std::map<uint64_t, std::shared_ptr<Cancellation>> under_way_;
  std::optional<grpc::Status> end_;  // once nothing is under way
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_GROUP_SESSION_STREAM_H_
