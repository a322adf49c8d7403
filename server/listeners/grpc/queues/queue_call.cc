#include "server/listeners/grpc/queues/queue_call.h"

#include "common/base/error.h"
#include "common/base/error_outcome.h"
#include "server/api/broker_metrics.h"

namespace varve::server {

bool QueueCall::Start() {
  const auto cancel = [weak = weak_from_this()] {
    if (const auto self = weak.lock())
      self->Refuse(MakeError(Reason::CANCELLED, "the caller went away"));
  };
  if (!context_.cancellation->Notify(
          [thread = holders_.thread(), cancel] { thread->Post(cancel); })) {
    cancel();
    return false;
  }
  absl::StatusOr<std::shared_ptr<QueueHolder>> holder = holders_.Open(context_);
  if (!holder.ok()) {
    Refuse(holder.status());
    return false;
  }
  holder_ = *std::move(holder);
  holder_->Keep(std::move(memory_));
  SetHandlers({});
  deadline_ = holders_.thread()->RunAt(context_.deadline, [self = shared_from_this()] {
    self->Refuse(MakeError(Reason::DEADLINE_EXCEEDED,
                           "the queue's leader did not answer before the deadline"));
  });
  return true;
}

void QueueCall::SetHandlers(QueueHolder::Handlers handlers) {
  handlers.lost = [weak = weak_from_this()](const absl::Status& why) {
    const auto self = weak.lock();
    if (self == nullptr) return;
    // A broker that stops or is suspended drops its holders, whatever they have sent to a leader.
    const RpcRow& row = RowOf(self->rpc_);
    const bool writes = row.kind == RpcKind::kChange || row.policy.writes_items;
    self->Refuse(writes && InfoOf(ReasonOf(why)).retryable ? AfterUnknownOutcome(why) : why);
  };
  holder_->SetHandlers(std::move(handlers));
}

UnaryCall* QueueCall::End(const absl::Status& status) {
  UnaryCall* call = std::exchange(call_, nullptr);
  if (call == nullptr) return nullptr;
  metrics_.CountRequest(rpc_, status, holders_.Now() - began_);
  holders_.thread()->Cancel(deadline_);
  if (holder_) holder_->CloseWhenIdle();
  return call;
}

void QueueCall::Answer(const google::protobuf::Message& reply) {
  if (UnaryCall* call = End(absl::OkStatus())) call->Answer(reply);
}

void QueueCall::Answer(const google::protobuf::Message& reply,
                       const std::vector<absl::Status>& results) {
  if (!ended()) metrics_.CountItemErrors(rpc_, results);
  Answer(reply);
}

void QueueCall::Refuse(const absl::Status& status) {
  if (UnaryCall* call = End(status)) call->Refuse(status);
}

}  // namespace varve::server
