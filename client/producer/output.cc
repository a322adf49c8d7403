#include "varve/output.h"

#include <utility>

#include "client/core/status_mapping.h"
#include "client/producer/producer_core.h"
#include "client/producer/record_sender.h"
#include "client/producer/send_scope.h"

namespace varve {
namespace client {
namespace {

// Runs `send(producer)` as if the calling thread were that of the handler's call.
template <class R, class Send>
R SendForCall(const std::weak_ptr<ProducerCore>& weak, const std::shared_ptr<RecordSender>& call,
              const Send& send) {
  const std::shared_ptr<ProducerCore> producer = weak.lock();
  if (producer == nullptr) {
    if (call != nullptr) call->unread().Add(Closed("producer"));
    return Closed("producer");
  }
  if (call == nullptr) return send(*producer);
  if (!call->Join()) {
    const Status late = Error(Reason::INVALID_REQUEST,
                              "the handler that got this Output has already returned, so its input "
                              "may be committed without this record; let the handler wait for its "
                              "threads");
    producer->client()->ReportProblem(StrCat("a record was not sent: ", late.message()));
    return producer->NoteReturned(late);
  }
  const SendScope scope(call);
  R result = send(*producer);
  call->RemovePending(1);
  return result;
}

}  // namespace
}  // namespace client

inline namespace v0 {

Output::Output(Producer& producer) : producer_(producer.core_) {
  if (client::RecordSender* call = client::SendScope::CurrentSender())
    call_ = call->shared_from_this();
}

Status Output::Validate(const Producer& producer) {
  if (producer.core_->holds_commits()) return {};
  return client::Error(Reason::INVALID_CONFIG,
                       "holds_commits: must be true for the producer of a handler's Output");
}

Status Output::Send(const client::RecordRef& record, DeliveryCallback callback) const {
  return client::SendForCall<Status>(producer_, call_, [&](client::ProducerCore& producer) {
    return producer.SendForProgram(record, std::move(callback));
  });
}

Result<Delivery> Output::SendSync(const client::RecordRef& record) const {
  return client::SendForCall<Result<Delivery>>(
      producer_, call_, [&](client::ProducerCore& producer) { return producer.SendSync(record); });
}

}  // namespace v0
}  // namespace varve
