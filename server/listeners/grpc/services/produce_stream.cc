#include "server/listeners/grpc/services/produce_stream.h"

#include <cstring>
#include <functional>
#include <utility>

#include "common/base/error.h"
#include "common/env/wake_batch.h"
#include "server/api/used_rights.h"

namespace varve::server {
namespace {

const varve::v1::ConditionalBatch& ConditionalBatchOf(
    const varve::v1::ProduceStreamRequest& request) {
  return request.has_conditional() ? request.conditional() : request.if_keys_unchanged();
}

absl::StatusOr<AppendCondition> ConditionOf(const varve::v1::ProduceStreamRequest& request) {
  return FromProto(ConditionalBatchOf(request).expected(),
                   request.has_conditional() ? ConditionScope::kPartition : ConditionScope::kKeys);
}

}  // namespace

ProduceStream::ProduceStream(const DoorParts& parts, grpc::CallbackServerContext* call)
    : parts_(parts),
      context_(StreamContextOf(*call, parts)),
      incoming_(parts, context_.client, std::bind_front(&ProduceStream::OnMessage, this)),
      outgoing_(*this, parts.gate, context_.client, incoming_.buffer(), parts.external) {
  parts_.streams.Insert(this, *call);
  auto session = parts_.service.OpenProduce(context_, *this);
  if (!session.ok()) {
    outgoing_.End(ToGrpcStatus(session.status()));
    return;
  }
  session_ = std::move(*session);
  ArmWatch();
  outgoing_.ReadNext();
}

void ProduceStream::ArmWatch() {
  parts_.timers.RunAt(parts_.clock.Now() + kWatchInterval, lifetime_.Guard([this] { Watch(); }));
}

// On the timers' executor. Every acknowledgement that waits for its reader holds memory.
void ProduceStream::Watch() {
  if (!opened_.load())
    return outgoing_.Abort(
        ToGrpcStatus(MakeError(Reason::INVALID_REQUEST, "the stream opened no topic within 30 s")));
  if (outgoing_.Stuck())
    return outgoing_.Abort(ToGrpcStatus(
        MakeError(Reason::OUTCOME_UNKNOWN, "an acknowledgement was not read for ",
                  2 * kWatchInterval / kSecond, " s: batches without one may be in the log")));
  ArmWatch();
}

void ProduceStream::OnReadDone(bool ok) {
  if (!ok) return EndInput(grpc::Status::OK);
  // The stream may be gone when the batch ends.
  const bool small = incoming_.buffer()->Length() <= WakeBatch::kLargestReadBeforeBorrowing;
  const WakeBatch batch(small ? WakeBatch::AtEnd::kBorrow : WakeBatch::AtEnd::kWake);
  incoming_.Decode();
}

void ProduceStream::OnMessage(const absl::Status& decoded,
                              const varve::v1::ProduceStreamRequest& request) {
  if (!decoded.ok()) return EndInput(ToGrpcStatus(decoded));
  if (request.message_case() == varve::v1::ProduceStreamRequest::MESSAGE_NOT_SET)
    return EndInput(
        ToGrpcStatus(MakeError(Reason::INVALID_REQUEST, "a message holds neither open nor batch")));
  if (request.has_conditional() || request.has_if_keys_unchanged()) {
    const auto condition = ConditionOf(request);
    if (!condition.ok()) return EndInput(ToGrpcStatus(condition.status()));
  }
  {
    const std::lock_guard lock(input_mutex_);
    if (input_ended_) return;
    Handle(request);
  }
  outgoing_.ReadNext();
}

// An error says nothing of the batches that the stream has taken, so they are acknowledged first.
void ProduceStream::EndInput(grpc::Status status) {
  {
    const std::lock_guard lock(input_mutex_);
    if (std::exchange(input_ended_, true)) return;
    end_ = std::move(status);
  }
  Release();
}

// A client that follows `moved` takes its other topics to a new stream, and sees no error for them.
void ProduceStream::CheckRights() {
  if (lost_right_) return;
  const absl::Status rights = UsedRights::Check(parts_.gate, context_);
  if (rights.ok()) return;
  lost_right_ = true;
  MoveWithin(kLostRightPatience, rights);
}

void ProduceStream::Move() { MoveWithin(kStreamDrainTime, BrokerStopping()); }

void ProduceStream::MoveWithin(Nanos patience, const absl::Status& why) {
  OnMoved(std::string(MessageOf(why)));
  parts_.timers.RunAt(parts_.clock.Now() + patience,
                      lifetime_.Guard([this, status = ToGrpcStatus(why)] { EndInput(status); }));
}

void ProduceStream::Handle(const varve::v1::ProduceStreamRequest& request) {
  using varve::v1::ProduceStreamRequest;
  switch (request.message_case()) {
    case ProduceStreamRequest::kOpen: {
      const auto& open = request.open();
      const auto acks = FromProto(open.acks());
      opened_.store(true);
      under_way_.fetch_add(1);
      outgoing_.Expect();
      if (!acks.ok()) return OnOpened(open.handle(), acks.status());
      return session_->Open(open.handle(), open.topic(), open.transactional_id(), *acks,
                            Features(open.required_features()));
    }
    case ProduceStreamRequest::kBatch: {
      const auto& batch = request.batch();
      FrameBuffer frame(batch.batch().size());
      std::memcpy(frame.payload(), batch.batch().data(), batch.batch().size());
      under_way_.fetch_add(1);
      outgoing_.Expect();
      return session_->Append(batch.request_id(), batch.handle(), PartitionId(batch.partition()),
                              std::move(frame));
    }
    case ProduceStreamRequest::kConditional:
    case ProduceStreamRequest::kIfKeysUnchanged: {
      const auto& batch = ConditionalBatchOf(request).batch();
      under_way_.fetch_add(1);
      outgoing_.Expect();
      return session_->AppendIf(*ConditionOf(request), batch.request_id(), batch.handle(),
                                PartitionId(batch.partition()), FrameBuffer::Copy(batch.batch()));
    }
    case ProduceStreamRequest::MESSAGE_NOT_SET:
      return;
  }
}

void ProduceStream::Release() {
  if (under_way_.fetch_sub(1) == 1) outgoing_.End(end_);
}

void ProduceStream::OnCancel() {
  outgoing_.Abort(grpc::Status(grpc::StatusCode::CANCELLED, "the client went away"));
}

void ProduceStream::OnDone() {
  incoming_.Close();
  parts_.streams.Erase(this);
  if (session_) session_->Close();
  // On the timers' executor, where the watch runs: nothing else touches this object any more.
  parts_.timers.Post([this] { delete this; });
}

void ProduceStream::OnOpened(uint32_t handle, absl::StatusOr<Opened> opened) {
  varve::v1::ProduceStreamReply reply;
  auto* out = reply.mutable_opened();
  out->set_handle(handle);
  if (opened.ok()) {
    out->set_topic_id(IdBytes(opened->topic));
    out->set_partitions(opened->partitions);
    out->set_max_batch_bytes(opened->max_batch_bytes);
  } else {
    EncodeStatus(opened.status(), out->mutable_error());
  }
  outgoing_.Answer(std::move(reply));
  Release();
}

void ProduceStream::OnAck(uint64_t request_id, const ProduceResult& result) {
  varve::v1::ProduceStreamReply reply;
  auto* out = reply.mutable_ack();
  out->set_request_id(request_id);
  out->set_partition(result.partition.value());
  if (result.status.ok()) {
    out->set_base_offset(result.base_offset.value());
    out->set_append_time_ms(result.append_time.value());
    out->set_leader_epoch(static_cast<uint32_t>(result.leader_epoch.value()));
    out->set_duplicate(result.duplicate);
  } else {
    EncodeStatus(result.status, out->mutable_error());
  }
  outgoing_.Answer(std::move(reply));
  Release();
}

// A message costs as much as a small batch. What is held back is 1/32 of a stream's credit at most.
// An empty credit says that a quota withholds the real one, and is always sent.
void ProduceStream::OnCredit(SessionCredit more) {
  if (more.records != 0) {
    if (initial_credit_bytes_ == 0) initial_credit_bytes_ = more.bytes;
    untold_.bytes += more.bytes;
    untold_.records += more.records;
    if (untold_.bytes < initial_credit_bytes_ / 32 && untold_.records < 128) return;
    more = std::exchange(untold_, {});
  }
  varve::v1::ProduceStreamReply reply;
  reply.mutable_credit()->set_bytes(more.bytes);
  reply.mutable_credit()->set_records(more.records);
  outgoing_.Send(std::move(reply));
}

void ProduceStream::OnMoved(const std::string& why) {
  varve::v1::ProduceStreamReply reply;
  reply.mutable_moved()->set_why(why);
  outgoing_.Send(std::move(reply));
}

}  // namespace varve::server
