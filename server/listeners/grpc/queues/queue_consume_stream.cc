#include "server/listeners/grpc/queues/queue_consume_stream.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "common/base/error.h"
#include "server/api/broker_metrics.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/listeners/grpc/queues/queue_calls.h"
#include "server/listeners/grpc/queues/queue_convert.h"

namespace varve::server {
namespace {

constexpr uint32_t kMaxConsumePrefetch = 10'000;
// A reply with deliveries ends at this size, well below gRPC's default limit for clients.
constexpr size_t kConsumeReplyBytes = 512 * limits::kKiB;
// Deliveries pause while the client has this much to read.
constexpr size_t kConsumeBacklogBytes = 4 * limits::kMiB;

}  // namespace

QueueConsumeStream* QueueConsumeStream::Begin(const DoorParts& parts, QueueHolders& holders,
                                              grpc::CallbackServerContext* call) {
  const auto stream = std::make_shared<QueueConsumeStream>(parts, holders, *call);
  stream->self_ = stream;
  parts.streams.Insert(stream.get(), *call);
  stream->outgoing_.ReadNext();
  return stream.get();
}

QueueConsumeStream::QueueConsumeStream(const DoorParts& parts, QueueHolders& holders,
                                       const grpc::CallbackServerContext& call)
    : parts_(parts),
      holders_(holders),
      context_(ContextOf(call, parts)),
      sends_heartbeats_(MetadataFlag(call, ClientHeartbeats::kMetadata)),
      incoming_(parts, context_.client,
                [this](const absl::Status& decoded, const varve::v1::ConsumeQueueRequest& request) {
                  Post([this, decoded, request] {
                    const absl::Status handled = decoded.ok() ? Handle(request) : decoded;
                    handled.ok() ? outgoing_.ReadNext() : Stop(handled);
                  });
                }),
      outgoing_(*this, parts.gate, context_.client, incoming_.buffer()) {}

void QueueConsumeStream::OnReadDone(bool ok) {
  if (ok) return incoming_.Decode();
  Post([this] {
    half_closed_ = true;
    UpdatePause();
    StopIfFinished();
  });
}

void QueueConsumeStream::OnWriteDone(bool ok) {
  AbortIfLeaseExpired();
  outgoing_.Written(ok);
  Post([this] { UpdatePause(); });
}

void QueueConsumeStream::OnCancel() {
  outgoing_.Abort(grpc::Status(grpc::StatusCode::CANCELLED, "the client went away"));
}

// A delivery that returned to the queue at once would reach another worker while its job runs.
void QueueConsumeStream::Move() {
  Post([this] {
    draining_ = true;
    UpdatePause();
    StopIfFinished();
    holders_.thread()->RunAt(holders_.Now() + kStreamDrainTime, [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->Stop(BrokerStopping());
    });
  });
}

void QueueConsumeStream::OnDone() {
  incoming_.Close();
  parts_.streams.Erase(this);
  Post([this] { Stop(absl::OkStatus()); });
  self_.reset();
}

absl::Status QueueConsumeStream::Handle(const varve::v1::ConsumeQueueRequest& request) {
  VARVE_RETURN_IF_ERROR(sends_heartbeats_.status());
  heartbeats_.NoteMessage(holders_.Now());
  if (holder_ == nullptr && request.has_open()) {
    absl::Status opened = Open(request.open());
    if (!opened.ok()) parts_.gate.metrics().CountRefusal(Rpc::kConsumeQueue, ReasonOf(opened));
    return opened;
  }
  if (holder_ != nullptr && request.has_settle()) return Settle(request.settle());
  if (holder_ != nullptr && *sends_heartbeats_ && !request.has_open()) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST,
                   "the first request of Consume must be open, and each later one settle");
}

absl::Status QueueConsumeStream::Open(const varve::v1::ConsumeQueueRequest::Open& open) {
  VARVE_RETURN_IF_ERROR(RequireQueueName(open.queue()));
  VARVE_RETURN_IF_ERROR(CheckFeatures(Features(open.required_features())));
  VARVE_ASSIGN_OR_RETURN(const Nanos lease, LeaseFromProto(open.lease_ms()));
  if (open.prefetch() > kMaxConsumePrefetch)
    return MakeError(Reason::INVALID_REQUEST, "prefetch is ", open.prefetch(), ", more than ",
                     kMaxConsumePrefetch);
  const uint32_t prefetch = std::max(open.prefetch(), 1u);
  context_.deadline = holders_.Now() + kDefaultDeadline;
  context_.virtual_host = open.virtual_host();
  VARVE_RETURN_IF_ERROR(
      parts_.gate.Admit(context_, Rpc::kConsumeQueue, RequestScope().AddQueue(open.queue()))
          .status());
  VARVE_ASSIGN_OR_RETURN(MemoryPermit memory, holders_.ReserveLeases(context_, prefetch));
  VARVE_ASSIGN_OR_RETURN(holder_, holders_.Open(context_));
  broker_lease_ = holder_->broker_lease();
  holder_->Keep(std::move(memory));
  holder_->SetLeaseLength(lease);
  if (open.reports_starts()) holder_->ExpectStartReports();
  // These references to the stream end when the holder closes.
  const auto self = shared_from_this();
  holder_->SetHandlers({.deliveries = std::bind_front(&QueueConsumeStream::Deliver, self),
                        .expired = std::bind_front(&QueueConsumeStream::ReportExpired, self),
                        .lost = std::bind_front(&QueueConsumeStream::Stop, self)});
  holder_->channel().SetPrefetch(PrefetchScope::kNewConsumers, prefetch);
  holder_->channel().Consume(
      {.queue = open.queue(),
       .tag = {},
       .exclusive = open.exclusive(),
       .priority = open.priority()},
      holder_->OnThread([this, began = holders_.Now()](const absl::StatusOr<std::string>& tag) {
        parts_.gate.metrics().CountRequest(Rpc::kConsumeQueue, tag.status(),
                                           holders_.Now() - began);
        if (!tag.ok()) return shared_from_this()->Stop(tag.status());
        varve::v1::ConsumeQueueReply reply;
        reply.mutable_opened();
        outgoing_.Send(std::move(reply));
        if (*sends_heartbeats_) ExchangeHeartbeats();
      }));
  return absl::OkStatus();
}

absl::Status QueueConsumeStream::Settle(const varve::v1::ConsumeQueueRequest::Settle& settle) {
  VARVE_RETURN_IF_ERROR(CheckSettlements(settle.settlements()));
  if (const auto& started = settle.started_receipts(); !started.empty()) {
    VARVE_RETURN_IF_ERROR(CheckItemCount(static_cast<size_t>(started.size())));
    holder_->NoteStarted(started);
  }
  if (settle.has_leaving()) {
    const auto& seen = settle.leaving().seen_receipts();
    if (!seen.empty()) VARVE_RETURN_IF_ERROR(CheckItemCount(static_cast<size_t>(seen.size())));
    holder_->SetSeen(seen);
    leaving_ = true;
  }
  unresponsive_ = false;
  UpdatePause();
  if (settle.id() == 0 && settle.settlements().empty() && !settle.started_receipts().empty())
    return absl::OkStatus();  // Nobody waits for the reply to this report.
  QueueHolder::Settlements settlements;
  settlements.reserve(static_cast<size_t>(settle.settlements_size()));
  for (const varve::v1::QueueSettlement& settlement : settle.settlements())
    settlements.push_back(&settlement);
  outgoing_.Expect();
  ++settles_in_flight_;
  holder_->Settle(settlements, [self = shared_from_this(),
                                id = settle.id()](const std::vector<absl::Status>& results) {
    varve::v1::ConsumeQueueReply reply;
    reply.mutable_settled()->set_id(id);
    ResultsToProto(results, reply.mutable_settled()->mutable_results());
    self->outgoing_.Answer(std::move(reply));
    --self->settles_in_flight_;
    self->StopIfFinished();
  });
  return absl::OkStatus();
}

void QueueConsumeStream::Deliver(std::vector<ChannelDelivery> deliveries) {
  varve::v1::ConsumeQueueReply reply;
  size_t bytes = 0;
  for (ChannelDelivery& delivery : deliveries) {
    varve::v1::QueueDelivery* added = reply.mutable_deliveries()->add_deliveries();
    DeliveryToProto(delivery, added);
    added->set_receipt(holder_->Lease(delivery.tag));
    bytes += added->ByteSizeLong();
    if (bytes < kConsumeReplyBytes && &delivery != &deliveries.back()) continue;
    outgoing_.Send(std::exchange(reply, {}));
    bytes = 0;
  }
  UpdatePause();
}

void QueueConsumeStream::ReportExpired(std::vector<std::string> receipts) {
  varve::v1::ConsumeQueueReply reply;
  for (std::string& receipt : receipts) reply.mutable_expired()->add_receipts(std::move(receipt));
  outgoing_.Send(std::move(reply));
  unresponsive_ = true;
  UpdatePause();
}

void QueueConsumeStream::ExchangeHeartbeats() {
  holders_.thread()->RunAt(
      holders_.Now() + ClientHeartbeats::kCheckInterval, [weak = weak_from_this()] {
        const auto self = weak.lock();
        if (self == nullptr || self->stopped_) return;
        const absl::Status alive = self->heartbeats_.Check(self->holders_.Now());
        if (!alive.ok() && !self->half_closed_) return self->Stop(alive);
        if (self->outgoing_.queued_bytes() == 0) self->outgoing_.SendUnlessBehind({});
        self->ExchangeHeartbeats();
      });
}

void QueueConsumeStream::UpdatePause() {
  if (holder_ == nullptr || holder_->closed()) return;
  const size_t backlog = outgoing_.queued_bytes();
  const bool pause = half_closed_ || leaving_ || draining_ || unresponsive_ ||
                     backlog > kConsumeBacklogBytes ||
                     (backlog > 0 && parts_.gate.Exhausted(context_.client, MemoryUse::kReplies));
  if (std::exchange(paused_, pause) != pause) holder_->channel().SetPaused(pause);
}

void QueueConsumeStream::StopIfFinished() {
  if (settles_in_flight_ > 0) return;
  if (half_closed_) return Stop(absl::OkStatus());
  if (draining_ && (holder_ == nullptr || !holder_->has_leases())) Stop(BrokerStopping());
}

void QueueConsumeStream::AbortIfLeaseExpired() {
  if (broker_lease_ != nullptr && broker_lease_->Expired())
    outgoing_.Abort(ToGrpcStatus(DeliveryLeaseExpired()));
}

void QueueConsumeStream::Stop(const absl::Status& why) {
  if (std::exchange(stopped_, true)) return;
  AbortIfLeaseExpired();
  if (holder_) holder_->Close();
  outgoing_.End(why.ok() ? grpc::Status::OK : ToGrpcStatus(why));
}

}  // namespace varve::server
