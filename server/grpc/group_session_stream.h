// GroupSessionStream: one bidirectional GroupService/Session call, heartbeat by heartbeat.
#ifndef VARVE_SERVER_GRPC_GROUP_SESSION_STREAM_H_
#define VARVE_SERVER_GRPC_GROUP_SESSION_STREAM_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>

#include "server/api/group_service.h"
#include "server/grpc/call_context.h"
#include "server/grpc/outgoing.h"
#include "varve/v1/group.grpc.pb.h"

namespace varve::server {

// Each heartbeat is a request of its own to the service, with a deadline of its own. The call ends
// when the client has half-closed and every heartbeat is answered, with the status of the first
// heartbeat that is refused, and on Move. It lives until the call is done and nobody answers it.
class GroupSessionStream final
    : public grpc::ServerBidiReactor<varve::v1::HeartbeatRequest, varve::v1::HeartbeatReply>,
      public MovableStream,
      public std::enable_shared_from_this<GroupSessionStream> {
 public:
  static GroupSessionStream* Begin(GroupService& service, const Clock& clock, OpenStreams& streams,
                                   grpc::CallbackServerContext* call);
  GroupSessionStream(GroupService& service, const Clock& clock, OpenStreams& streams,
                     grpc::CallbackServerContext* call)
      : service_(service), clock_(clock), streams_(streams), call_(call), outgoing_(*this) {}

  void OnReadDone(bool ok) override;
  void OnWriteDone(bool ok) override {
    if (outgoing_.Written(ok)) StartRead(&request_);
  }
  void OnCancel() override;
  void OnDone() override;
  void Move() override;

 private:
  void Ask();
  void OnAnswer(uint64_t number, const absl::StatusOr<HeartbeatReply>& answer);
  // Heartbeats under way are answered at once, as to a caller that went away.
  void Stop(const grpc::Status& why);
  void EndIfOver();

  GroupService& service_;
  const Clock& clock_;
  OpenStreams& streams_;
  grpc::CallbackServerContext* const call_;
  varve::v1::HeartbeatRequest request_;
  Outgoing<GroupSessionStream, varve::v1::HeartbeatReply> outgoing_;
  std::shared_ptr<GroupSessionStream> self_;

  std::mutex mutex_;  // guards the rest; not held while calling out
  uint64_t asked_ = 0;
  std::map<uint64_t, std::shared_ptr<Cancellation>> under_way_;
  std::optional<grpc::Status> end_;  // once nothing is under way
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GRPC_GROUP_SESSION_STREAM_H_
