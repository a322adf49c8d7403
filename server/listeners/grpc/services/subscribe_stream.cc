#include "server/listeners/grpc/services/subscribe_stream.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/message_fields.h"
#include "server/api/used_rights.h"
#include "server/listeners/grpc/convert/subscribe_encoding.h"
#include "server/listeners/grpc/raw_service.h"

namespace varve::server {

SubscribeStream::SubscribeStream(const DoorParts& parts, grpc::CallbackServerContext* call)
    : parts_(parts),
      context_(StreamContextOf(*call, parts)),
      incoming_(parts, context_.client, std::bind_front(&SubscribeStream::OnMessage, this)),
      outgoing_(*this, parts.gate, context_.client, incoming_.buffer(), parts.external) {
  parts_.streams.Insert(this, *call);
  ArmWatch();
  outgoing_.ReadNext();
}

void SubscribeStream::OnReadDone(bool ok) {
  if (!ok) return outgoing_.End(grpc::Status::OK);
  incoming_.Decode();
}

void SubscribeStream::OnMessage(const absl::Status& decoded,
                                const varve::v1::SubscribeRequest& request) {
  if (decoded.ok() ? Handle(request) : Fail(decoded)) outgoing_.ReadNext();
}

void SubscribeStream::OnWriteDone(bool ok) {
  outgoing_.Written(ok);
  if (ok && opened_.load()) PassCredit({});
}

void SubscribeStream::PassCredit(SessionCredit granted) {
  // A client that grants without end gains nothing: the sums stay far from overflow.
  constexpr int64_t kCeiling = int64_t{1} << 40;
  SessionCredit now;
  {
    std::lock_guard lock(credit_mutex_);
    granted_bytes_ =
        std::min(kCeiling, granted_bytes_ + std::clamp<int64_t>(granted.bytes, 0, kCeiling));
    const int64_t room =
        kWindowBytes - passed_on_bytes_ - static_cast<int64_t>(outgoing_.queued_bytes());
    now = {std::clamp<int64_t>(room, 0, granted_bytes_), granted.records};
    granted_bytes_ -= now.bytes;
    passed_on_bytes_ += now.bytes;
  }
  if (now.bytes > 0 || now.records > 0) session_->AddCredit(now);
}

bool SubscribeStream::Fail(const absl::Status& status) {
  outgoing_.End(ToGrpcStatus(status));
  return false;
}

bool SubscribeStream::Handle(const varve::v1::SubscribeRequest& request) {
  using varve::v1::SubscribeRequest;
  if (request.message_case() == SubscribeRequest::kOpen) return HandleOpen(request.open());
  if (!session_) return Fail(MakeError(Reason::INVALID_REQUEST, "the first message must be open"));
  switch (request.message_case()) {
    case SubscribeRequest::kCredit:
      PassCredit({request.credit().bytes(), request.credit().records()});
      return true;
    case SubscribeRequest::kSeek: {
      const varve::v1::SubscribeSeek& seek = request.seek();
      auto to = ReadPosition(seek.to());
      if (!to.ok()) return Fail(to.status());
      session_->Seek(seek.handle(), seek.generation(), std::move(*to),
                     Term(seek.to().leader_epoch()));
      return true;
    }
    case SubscribeRequest::kAdd:
      return AddPartition(request.add().partition());
    case SubscribeRequest::kRemove:
      session_->Remove(request.remove().handle());
      return true;
    case SubscribeRequest::kOpen:
    case SubscribeRequest::MESSAGE_NOT_SET:
      break;
  }
  return Fail(MakeError(Reason::INVALID_REQUEST, "a message holds none of the known kinds"));
}

bool SubscribeStream::HandleOpen(const varve::v1::SubscribeOpen& open) {
  if (session_) return Fail(MakeError(Reason::INVALID_REQUEST, "the stream is open already"));
  // Each partition beyond the session's limit is answered by an error of its own.
  if (constexpr size_t kMost = 2 * size_t{limits::kMaxRequestItems};
      static_cast<size_t>(open.partitions_size()) > kMost)
    return Fail(MakeError(Reason::REQUEST_TOO_LARGE, "the open names ", open.partitions_size(),
                          " partitions, more than ", kMost));
  const auto isolation = FromProto(open.isolation());
  if (!isolation.ok()) return Fail(isolation.status());
  SubscribeOptions options{open.max_message_bytes(), *isolation,
                           Features(open.required_features())};
  if (open.omit_repeated_progress()) progress_filter_.emplace();
  auto session = parts_.service.OpenSubscribe(context_, std::move(options), *this);
  if (!session.ok()) return Fail(session.status());
  session_ = std::move(*session);
  opened_.store(true);
  for (const auto& partition : open.partitions())
    if (!AddPartition(partition)) return false;
  PassCredit({open.credit().bytes(), open.credit().records()});
  return true;
}

bool SubscribeStream::AddPartition(const varve::v1::SubscribePartition& partition) {
  auto from = ReadPosition(partition.from());
  if (!from.ok()) return Fail(from.status());
  session_->Add({partition.handle(), partition.topic(), PartitionId(partition.partition()),
                 std::move(*from), Term(partition.from().leader_epoch())});
  return true;
}

void SubscribeStream::OnCancel() {
  outgoing_.Abort(grpc::Status(grpc::StatusCode::CANCELLED, "the client went away"));
}

void SubscribeStream::OnDone() {
  incoming_.Close();
  parts_.streams.Erase(this);
  if (session_) session_->Close();
  // On the timers' executor, where the watch runs: nothing else touches this object any more.
  parts_.timers.Post([this] { delete this; });
}

void SubscribeStream::Move() {
  outgoing_.End(ToGrpcStatus(MakeError(Reason::SHUTTING_DOWN, "the broker is stopping")));
}

// The session has ended the partitions concerned with PERMISSION_DENIED. The stream's own status is
// retryable, because clients apply it to all other partitions.
void SubscribeStream::CheckRights() {
  const absl::Status rights = UsedRights::Check(parts_.gate, context_);
  if (!rights.ok())
    outgoing_.End(ToGrpcStatus(MakeErrorText(Reason::UNAVAILABLE, MessageOf(rights))));
}

// --- Watching for clients that do nothing

void SubscribeStream::ArmWatch() {
  parts_.timers.RunAt(parts_.clock.Now() + kWatchInterval, lifetime_.Guard([this] { Watch(); }));
}

void SubscribeStream::Watch() {
  if (!opened_.load())
    return outgoing_.Abort(
        ToGrpcStatus(MakeError(Reason::INVALID_REQUEST, "the stream was not opened within 30 s")));
  if (outgoing_.Stuck())
    return outgoing_.Abort(
        ToGrpcStatus(MakeError(Reason::CONSUMER_TOO_SLOW, "a message was not read for ",
                               2 * kWatchInterval / kSecond, " s")));
  ArmWatch();
}

// --- Events

grpc::ByteBuffer SubscribeStream::Encode(varve::v1::SubscribeReply reply) const {
  if (parts_.external != nullptr) parts_.external->Rewrite(&reply);
  return EncodeReply(reply);
}

void SubscribeStream::OnOpened(uint32_t handle, uint64_t generation, const Opened& opened) {
  varve::v1::SubscribeReply reply;
  auto* out = reply.mutable_opened();
  out->set_handle(handle);
  out->set_generation(generation);
  out->set_topic_id(IdBytes(opened.topic));
  out->set_next_offset(opened.next_offset.value());
  out->set_high_watermark(opened.bounds.high_watermark.value());
  out->set_log_start(opened.bounds.log_start.value());
  out->set_leader_epoch(static_cast<uint32_t>(opened.leader_epoch.value()));
  outgoing_.Send(Encode(std::move(reply)));
}

void SubscribeStream::OnData(uint32_t handle, uint64_t generation, Data data) {
  varve::v1::SubscribeData out;
  out.set_handle(handle);
  out.set_generation(generation);
  out.set_records(data.records);
  out.set_next_offset(data.next_offset.value());
  out.set_high_watermark(data.high_watermark.value());
  out.set_leader_epoch(static_cast<uint32_t>(data.leader_epoch.value()));
  {
    std::lock_guard lock(credit_mutex_);
    for (const Entry& entry : data.entries) passed_on_bytes_ -= entry.header.payload_bytes;
  }
  if (progress_filter_) progress_filter_->NoteData(out);
  outgoing_.Send(EncodeSubscribeData(out, data.entries));
}

void SubscribeStream::OnProgress(uint32_t handle, uint64_t generation, const ReadPoint& next,
                                 const LogBounds& bounds) {
  varve::v1::SubscribeReply reply;
  auto* out = reply.mutable_progress();
  out->set_handle(handle);
  out->set_generation(generation);
  out->set_next_offset(next.offset.value());
  out->set_high_watermark(bounds.high_watermark.value());
  out->set_log_start(bounds.log_start.value());
  out->set_leader_epoch(static_cast<uint32_t>(next.leader_epoch.value()));
  if (progress_filter_ && progress_filter_->IsRepetition(*out)) return;
  outgoing_.SendUnlessBehind(Encode(std::move(reply)));
}

void SubscribeStream::OnRefused(Request request, uint32_t handle, uint64_t generation,
                                absl::Status why) {
  varve::v1::SubscribeReply reply;
  auto* out = reply.mutable_refused();
  out->set_request(request == Request::kAdd ? varve::v1::SubscribeRefused::REQUEST_ADD
                                            : varve::v1::SubscribeRefused::REQUEST_SEEK);
  out->set_handle(handle);
  out->set_generation(generation);
  EncodeStatus(why, out->mutable_error());
  outgoing_.Send(Encode(std::move(reply)));
}

void SubscribeStream::OnEnd(uint32_t handle, uint64_t generation, const ReadPoint& next,
                            absl::Status why) {
  if (progress_filter_) progress_filter_->Forget(handle);
  varve::v1::SubscribeReply reply;
  auto* out = reply.mutable_end();
  out->set_handle(handle);
  out->set_generation(generation);
  out->set_next_offset(next.offset.value());
  out->set_leader_epoch(static_cast<uint32_t>(next.leader_epoch.value()));
  EncodeStatus(why, out->mutable_error());
  outgoing_.Send(Encode(std::move(reply)));
}

}  // namespace varve::server
