// QueueCall: one unary gRPC call while the queue service works on it.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CALL_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CALL_H_

#include <memory>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "server/listeners/grpc/queues/queue_holder.h"
#include "server/listeners/grpc/unary_call.h"

namespace varve::server {

// Lives on the QueueThread, and owns itself through the timer of its deadline. The first of Answer,
// Refuse, the deadline and a cancellation ends the call; later ones do nothing.
class QueueCall : public std::enable_shared_from_this<QueueCall> {
 public:
  QueueCall(QueueHolders& holders, BrokerMetrics& metrics, Rpc rpc, RequestContext context,
            MemoryPermit memory, UnaryCall& call)
      : holders_(holders),
        metrics_(metrics),
        rpc_(rpc),
        began_(holders.Now()),
        context_(std::move(context)),
        memory_(std::move(memory)),
        call_(&call) {}

  // Opens the call's holder. False: the call has ended.
  [[nodiscard]] bool Start();
  void Answer(const google::protobuf::Message& reply);
  // For a reply that reports these results, one for each item of the request.
  void Answer(const google::protobuf::Message& reply, const std::vector<absl::Status>& results);
  void Refuse(const absl::Status& status);

  // A reply for the channel that answers the call. `encode(answer, &proto)` fills the ProtoReply.
  template <class ProtoReply, class Encode>
  auto AnswerWith(Encode encode) {
    return holder_->OnThread([self = weak_from_this(), encode](auto result) {
      const auto call = self.lock();
      if (!call) return;
      if (!result.ok()) return call->Refuse(result.status());
      ProtoReply reply;
      encode(*result, &reply);
      call->Answer(reply);
    });
  }

  [[nodiscard]] bool ended() const { return call_ == nullptr; }
  [[nodiscard]] const RequestContext& context() const { return context_; }
  QueueHolders& holders() { return holders_; }
  // These require !ended().
  [[nodiscard]] bool broker_stops() const { return call_->broker_stops(); }
  QueueHolder& holder() { return *holder_; }
  QueueChannel& channel() { return holder_->channel(); }
  // Replaces the holder's handlers. The loss of the holder still ends the call.
  void SetHandlers(QueueHolder::Handlers handlers);

 private:
  // Counts the call and returns the gRPC call to finish, or null if it has ended already.
  UnaryCall* End(const absl::Status& status);

  QueueHolders& holders_;
  BrokerMetrics& metrics_;
  const Rpc rpc_;
  const MonoTime began_;
  const RequestContext context_;
  MemoryPermit memory_;  // until the holder takes it
  UnaryCall* call_;
  std::shared_ptr<QueueHolder> holder_;
  TimerId deadline_;
};

using QueueCallRef = std::shared_ptr<QueueCall>;
// What a call does on the QueueThread once it is admitted.
using QueueWork = absl::AnyInvocable<void(const QueueCallRef&)>;

// Wraps a reply of the channel that needs the call, and drops it if the call has ended.
template <class Callback>
auto WhileOpen(const QueueCallRef& call, Callback callback) {
  return call->holder().OnThread([weak = std::weak_ptr(call), callback](auto result) {
    if (const QueueCallRef open = weak.lock(); open && !open->ended())
      callback(open, std::move(result));
  });
}

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_CALL_H_
