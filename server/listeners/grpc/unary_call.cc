#include "server/listeners/grpc/unary_call.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/broker_metrics.h"
#include "server/api/rpc_table.h"
#include "server/api/throttle.h"
#include "server/api/unsafe_write.h"
#include "server/listeners/grpc/call_logins.h"
#include "server/listeners/grpc/convert/failed_items.h"
#include "server/listeners/grpc/convert/repeat_safety.h"
#include "server/listeners/grpc/external_rewriter.h"
#include "server/listeners/grpc/forwarder.h"
#include "server/listeners/grpc/raw_service.h"
#include "server/listeners/grpc/request_decoder.h"

namespace varve::server {
namespace {

constexpr Nanos kUnreadReplyTimeout = 60 * kSecond;

// The error of a call that the stopping broker has cancelled, and that its caller should repeat.
absl::Status EndedByStop(Rpc rpc) {
  if (RowOf(rpc).policy.long_poll == LongPoll::kForRecords) return BrokerStopping();
  return MakeError(Reason::UNAVAILABLE, "the broker stopped before the call had finished");
}

RequestContext UnaryContextOf(const grpc::CallbackServerContext& call, const DoorParts& parts,
                              Rpc rpc) {
  RequestContext context = ContextOf(call, parts);
  const RpcPolicy& policy = RowOf(rpc).policy;
  const bool has_quota =
      policy.traffic && Throttle(parts.gate, context, *policy.traffic).rate() != 0;
  const Nanos longest = has_quota ? kLongestQuotaWait : policy.longest;
  if (longest > kDefaultDeadline) {
    const std::chrono::nanoseconds left = call.deadline() - std::chrono::system_clock::now();
    context.deadline = parts.clock.Now() + std::min<Nanos>(left.count(), longest);
  }
  return context;
}

}  // namespace

UnaryCall* UnaryCall::Begin(const DoorParts& parts, const UnaryMethod& method,
                            grpc::CallbackServerContext* call, const grpc::ByteBuffer* request,
                            grpc::ByteBuffer* reply) {
  const auto self = std::make_shared<UnaryCall>(parts, method, call, reply);
  // The buffer belongs to this call, and gRPC would keep its bytes until the call is done.
  self->Start(const_cast<grpc::ByteBuffer*>(request));
  return self.get();
}

UnaryCall* UnaryCall::BeginOnStream(const DoorParts& parts, const UnaryMethod& method,
                                    grpc::CallbackServerContext* call, Stream& stream,
                                    grpc::ByteBuffer* request, grpc::ByteBuffer* reply) {
  const auto self = std::make_shared<UnaryCall>(parts, method, call, reply);
  self->stream_ = &stream;
  self->Start(request);
  return self.get();
}

void UnaryCall::Start(grpc::ByteBuffer* request) {
  self_ = shared_from_this();
  if (!parts_.streams.InsertUnary(*call_, method_.rpc, cancellation_))
    return RefuseEarly(BrokerStopping());
  Decode(request);
}

UnaryCall::UnaryCall(const DoorParts& parts, const UnaryMethod& method,
                     grpc::CallbackServerContext* call, grpc::ByteBuffer* reply)
    : parts_(parts),
      method_(method),
      context_(UnaryContextOf(*call, parts, method.rpc)),
      cancellation_(context_.cancellation),
      client_(context_.client),
      reply_(reply),
      call_(call) {}

void UnaryCall::BeginLocal(const DoorParts& parts, const UnaryMethod& method,
                           RequestContext context, Reach reach, const std::string& request,
                           LocalCalls::Done done) {
  const auto self = std::make_shared<UnaryCall>(parts, method, std::move(context));
  const grpc::Slice bytes(request);
  self->local_request_ = grpc::ByteBuffer(&bytes, 1);
  self->options_.reach = reach;
  self->local_done_ = std::move(done);
  self->self_ = self;
  self->Decode(&self->local_request_);
}

UnaryCall::UnaryCall(const DoorParts& parts, const UnaryMethod& method, RequestContext context)
    : parts_(parts),
      method_(method),
      context_(std::move(context)),
      cancellation_(context_.cancellation),
      client_(context_.client),
      reply_(nullptr),
      call_(nullptr) {}

void UnaryCall::EndLocal(absl::StatusOr<std::string> reply) {
  const std::shared_ptr<UnaryCall> self = std::move(self_);
  memory_ = MemoryPermit();
  local_done_(std::move(reply));
}

std::unique_ptr<google::protobuf::Message> UnaryCall::NewRequest() const {
  return std::unique_ptr<google::protobuf::Message>(method_.request_type->New());
}

void UnaryCall::Decode(grpc::ByteBuffer* request) {
  // A relayed connection pays for each open call, so only its own replies can get it refused.
  // Otherwise one fetch in flight would stop its other calls whenever strangers fill the share.
  const bool pays_for_calls = !local_done_ && parts_.logins != nullptr && parts_.logins->relays();
  const bool modest = Gate::memory_used(*client_, MemoryUse::kReplies) <=
                      parts_.gate.memory_limit(MemoryUse::kReplies) / 4 * 3;
  if (!(pays_for_calls && modest) && parts_.gate.Exhausted(client_, MemoryUse::kReplies)) {
    request->Clear();
    return RefuseEarly(
        MakeError(Reason::OVERLOADED, "this connection has not read its earlier replies"));
  }
  if (const auto message = NewRequest();
      DecodeRequest(*request, kCheapDecode, message.get()).ok()) {
    request->Clear();
    return Invoke(*message);
  }
  auto memory = parts_.gate.Reserve(client_, MemoryUse::kRequests, request->Length());
  if (!memory.ok()) {
    request->Clear();
    return RefuseEarly(memory.status());
  }
  memory_ = *std::move(memory);
  parts_.workers.Post(client_, [self = self_, request] { self->DecodeOnWorker(request); });
}

void UnaryCall::DecodeOnWorker(grpc::ByteBuffer* request) {
  const auto message = NewRequest();
  const absl::Status decoded = cancellation_->cancelled()
                                   ? MakeError(Reason::CANCELLED, "the caller went away")
                                   : DecodeRequest(*request, {}, message.get());
  request->Clear();
  memory_ = MemoryPermit();
  if (!decoded.ok()) return RefuseEarly(decoded);
  Invoke(*message);
}

void UnaryCall::Invoke(google::protobuf::Message& request) {
  if (!local_done_) {
    const absl::StatusOr<CallOptions> options = ReadCallOptions(*call_, method_.rpc, request);
    if (!options.ok()) return RefuseEarly(options.status());
    options_ = *options;
  }
  unsafe_to_repeat_ = IsUnsafeToRepeat(method_.rpc, request);
  const bool addressed = options_.addressed != NodeId();
  if (options_.reach == Reach::kCluster || addressed) {
    context_.forward = true;
    const auto done = [this](const absl::StatusOr<google::protobuf::Message*>& reply) {
      if (!reply.ok()) return Refuse(reply.status());
      if (parts_.external != nullptr) parts_.external->Rewrite(*reply);
      Answer(**reply);
    };
    if (parts_.forwarder != nullptr && addressed)
      return parts_.forwarder->ForwardTo(options_.addressed, method_.rpc, context_, request, done);
    if (parts_.forwarder != nullptr &&
        parts_.forwarder->Forward(method_.rpc, context_, request, done))
      return;
  }
  method_.invoke(std::move(context_), request, *this);
}

// The reply to a request that changed something must be sent, whatever memory is left.
absl::Status UnaryCall::HoldReply(size_t bytes) {
  if (RowOf(method_.rpc).kind == RpcKind::kLookUp) {
    VARVE_ASSIGN_OR_RETURN(memory_, parts_.gate.Reserve(client_, MemoryUse::kReplies, bytes));
  } else {
    memory_ = parts_.gate.Charge(client_, MemoryUse::kReplies, bytes);
  }
  unread_timer_ =
      parts_.timers.RunAt(parts_.clock.Now() + kUnreadReplyTimeout, [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->DropUnreadReply();
      });
  return absl::OkStatus();
}

// The JSON API makes its status from the items, but cannot tell that a write is unsafe to repeat.
// Other local callers, such as a forwarding broker, need every result.
absl::Status UnaryCall::ErrorOfItems(const google::protobuf::Message& reply) const {
  const bool may_fail =
      local_done_ ? unsafe_to_repeat_ && options_.reach == Reach::kCluster : !options_.item_errors;
  if (!may_fail || !RowOf(method_.rpc).policy.writes_items) return absl::OkStatus();
  const FailedItems failed = FindFailedItems(reply);
  if (failed.some_succeeded || (local_done_ && OutcomeOf(failed.error) != Outcome::UNKNOWN))
    return absl::OkStatus();
  return failed.error;
}

void UnaryCall::Answer(const google::protobuf::Message& reply) {
  if (const absl::Status error = ErrorOfItems(reply); !error.ok()) return Refuse(error);
  if (local_done_) return EndLocal(reply.SerializeAsString());
  if (const size_t bytes = reply.ByteSizeLong(); bytes > limits::kUncountedCallBytes)
    if (const absl::Status held = HoldReply(bytes); !held.ok()) return Refuse(held);
  *reply_ = EncodeReply(reply);
  if (stream_ != nullptr) return stream_->StartWriteAndFinish(reply_, {}, grpc::Status::OK);
  Finish(grpc::Status::OK);
}

void UnaryCall::RefuseEarly(const absl::Status& status) {
  parts_.gate.metrics().CountRefusal(method_.rpc, ReasonOf(status));
  Refuse(status);
}

void UnaryCall::Refuse(const absl::Status& status) {
  if (ReasonOf(status) == Reason::CANCELLED && broker_stops())
    return Refuse(EndedByStop(method_.rpc));
  const absl::Status error = unsafe_to_repeat_ ? ErrorOfUnsafeWrite(status) : status;
  if (local_done_) return EndLocal(error);
  grpc::Status refusal = ToGrpcStatus(error);
  if (parts_.external != nullptr) parts_.external->Rewrite(&refusal);
  if (stream_ != nullptr) return stream_->Finish(std::move(refusal));
  Finish(std::move(refusal));
}

void UnaryCall::DropUnreadReply() {
  const std::lock_guard lock(mutex_);
  if (call_ != nullptr) call_->TryCancel();
}

void UnaryCall::OnDone() {
  parts_.streams.EraseUnary(*call_);
  {
    const std::lock_guard lock(mutex_);
    call_ = nullptr;
  }
  if (unread_timer_ != TimerId{}) parts_.timers.Cancel(unread_timer_);
  memory_ = MemoryPermit();
  self_.reset();
}

}  // namespace varve::server
