#include "server/listeners/grpc/services/group_session_stream.h"

#include <functional>
#include <utility>

#include "common/base/error.h"
#include "server/api/used_rights.h"

namespace varve::server {

GroupSessionStream* GroupSessionStream::Begin(const DoorParts& parts, GroupService& service,
                                              grpc::CallbackServerContext* call) {
  const auto stream = std::make_shared<GroupSessionStream>(parts, service, call);
  stream->self_ = stream;
  parts.streams.Insert(stream.get(), *call);
  stream->outgoing_.ReadNext();
  return stream.get();
}

GroupSessionStream::GroupSessionStream(const DoorParts& parts, GroupService& service,
                                       grpc::CallbackServerContext* call)
    : parts_(parts),
      service_(service),
      call_(call),
      context_(StreamContextOf(*call, parts)),
      incoming_(parts, context_.client, std::bind_front(&GroupSessionStream::Ask, this)),
      outgoing_(*this, parts.gate, context_.client, incoming_.buffer(), parts.external) {}

void GroupSessionStream::OnReadDone(bool ok) {
  if (ok) return incoming_.Decode();
  {
    std::lock_guard lock(mutex_);
    if (!end_) end_ = grpc::Status::OK;
  }
  EndIfOver();
}

void GroupSessionStream::Ask(const absl::Status& decoded,
                             const varve::v1::HeartbeatRequest& message) {
  absl::StatusOr<HeartbeatRequest> request = decoded.ok() ? server::FromProto(message) : decoded;
  if (!request.ok()) return Stop(ToGrpcStatus(request.status()));
  RequestContext context = ContextOf(*call_, parts_);
  context.used_rights = context_.used_rights;
  uint64_t number = 0;
  {
    std::lock_guard lock(mutex_);
    if (end_) return;
    number = ++asked_;
    under_way_.emplace(number, context.cancellation);
  }
  outgoing_.Expect();
  service_.Heartbeat(std::move(context), *std::move(request),
                     [self = shared_from_this(), number](absl::StatusOr<HeartbeatReply> answer) {
                       self->OnAnswer(number, answer);
                     });
  outgoing_.ReadNext();
}

void GroupSessionStream::OnAnswer(uint64_t number, const absl::StatusOr<HeartbeatReply>& answer) {
  if (answer.ok()) {
    varve::v1::HeartbeatReply reply;
    ToProto(*answer, &reply);
    outgoing_.Answer(std::move(reply));
  }
  {
    std::lock_guard lock(mutex_);
    under_way_.erase(number);
    // A half-close that comes before Stop must not end the call with OK.
    if (!answer.ok() && (!end_ || end_->ok())) end_ = ToGrpcStatus(answer.status());
  }
  if (!answer.ok()) return Stop(ToGrpcStatus(answer.status()));
  EndIfOver();
}

void GroupSessionStream::Stop(const grpc::Status& why) {
  std::map<uint64_t, std::shared_ptr<Cancellation>> dropped;
  {
    std::lock_guard lock(mutex_);
    if (!end_ || end_->ok()) end_ = why;
    dropped = under_way_;
  }
  for (const auto& [number, cancellation] : dropped) cancellation->Cancel();
  EndIfOver();
}

void GroupSessionStream::EndIfOver() {
  std::optional<grpc::Status> end;
  {
    std::lock_guard lock(mutex_);
    if (under_way_.empty()) end = end_;
  }
  if (end) outgoing_.End(*end);
}

void GroupSessionStream::OnCancel() {
  Stop(grpc::Status(grpc::StatusCode::CANCELLED, "the client went away"));
}

void GroupSessionStream::Move() {
  Stop(ToGrpcStatus(MakeError(Reason::SHUTTING_DOWN, "the broker is stopping")));
}

void GroupSessionStream::CheckRights() {
  const absl::Status rights = UsedRights::Check(parts_.gate, context_);
  if (!rights.ok()) Stop(ToGrpcStatus(rights));
}

void GroupSessionStream::OnDone() {
  incoming_.Close();
  parts_.streams.Erase(this);
  self_.reset();
}

}  // namespace varve::server
