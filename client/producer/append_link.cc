#include "client/producer/append_link.h"

#include "client/core/link_listener.h"
#include "client/core/status_mapping.h"

namespace varve::client {
namespace {

constexpr uint32_t kAppendHandle = 1;

}  // namespace

AppendLink::~AppendLink() {
  if (stream_) stream_->Cancel();
}

void AppendLink::Start(ClientCore& core, const std::string& topic) {
  using Listener = LinkListener<AppendLink, wire::ProduceStreamReply>;
  stream_ = core.connector().OpenStream(address_, "/varve.v1.LogService/ProduceStream",
                                        std::make_shared<Listener>(core, *this, "produce"));
  wire::ProduceStreamRequest request;
  request.mutable_open()->set_handle(kAppendHandle);
  request.mutable_open()->set_topic(topic);
  request.mutable_open()->add_required_features(
      scope_ == AppendScope::kKeys ? "key_condition" : "conditional_append");
  stream_->Write({request.SerializeAsString(), nullptr});
}

void AppendLink::Send(uint32_t partition, const std::string& batch, const LogPosition& expected,
                      AppendScope scope, Done done) {
  unsent_.emplace();
  unsent_bytes_ = std::ssize(batch);
  wire::ConditionalBatch& request = scope == AppendScope::kKeys
                                        ? *unsent_->mutable_if_keys_unchanged()
                                        : *unsent_->mutable_conditional();
  request.mutable_batch()->set_handle(kAppendHandle);
  request.mutable_batch()->set_partition(partition);
  request.mutable_batch()->set_batch(batch);
  request.mutable_expected()->set_offset(expected.offset);
  request.mutable_expected()->set_leader_epoch(expected.leader_epoch);
  request.mutable_expected()->set_topic_id(expected.topic_id);
  done_ = std::move(done);
  WriteIfAllowed();
}

void AppendLink::WriteIfAllowed() {
  if (!unsent_ || !topic_id_ || credit_bytes_ <= 0 || credit_batches_ <= 0) return;
  credit_bytes_ -= unsent_bytes_;
  --credit_batches_;
  stream_->Write({unsent_->SerializeAsString(), nullptr});
  unsent_.reset();
}

void AppendLink::OnMessage(const wire::ProduceStreamReply& reply) {
  if (reply.has_ack()) {
    const wire::ProduceAck& ack = reply.ack();
    if (Status status = FromWire(ack.error()); !status.ok()) return Report(status);
    return Report(LogPosition{ack.base_offset(), ack.leader_epoch(), topic_id_.value_or("")});
  }
  if (reply.has_moved()) {
    usable_ = false;
    stream_->FinishWrites();
    if (unsent_)
      Report(Error(Reason::SHUTTING_DOWN, "broker ", address_, ": ", reply.moved().why()));
    return;
  }
  if (reply.has_opened()) {
    if (Status status = FromWire(reply.opened().error()); !status.ok()) return OnClosed(status);
    topic_id_ = reply.opened().topic_id();
  }
  const wire::Credit& credit = reply.credit();
  credit_bytes_ += credit.bytes();
  credit_batches_ += credit.records();
  WriteIfAllowed();
}

void AppendLink::OnClosed(const Status& status) {
  usable_ = false;
  // Through a forwarding broker, the batch is a call whose method an older broker does not know.
  const bool in_doubt = in_flight() && !HasReason(status, Reason::UNSUPPORTED_FEATURE);
  Report(WithOutcome(status, in_doubt ? RequestOutcome::kUnknown : RequestOutcome::kNotApplied));
}

void AppendLink::Report(const Result<LogPosition>& result) {
  const auto self = shared_from_this();  // The owner may drop the link.
  unsent_.reset();
  if (const Done done = std::exchange(done_, nullptr)) done(result);
}

}  // namespace varve::client
