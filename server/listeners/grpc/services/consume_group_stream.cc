#include "server/listeners/grpc/services/consume_group_stream.h"

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "common/env/random.h"
#include "server/api/broker_metrics.h"
#include "server/api/rpc_table.h"
#include "server/consumer/hosted_consumer.h"
#include "server/listeners/grpc/client_heartbeats.h"
#include "server/listeners/grpc/forwarder.h"
#include "server/listeners/grpc/incoming.h"
#include "server/listeners/grpc/outgoing.h"

namespace varve::server {
namespace {

constexpr Nanos kOpenTimeout = 30 * kSecond;
// The status waits behind the replies that the client has not read.
constexpr Nanos kUnreadStatusTimeout = 60 * kSecond;
constexpr size_t kMostQueuedBytes = 256 * limits::kKiB;
// A message holds at most a subscription, or the ids of the largest credit.
constexpr DecodeLimits kConsumeRequestLimits{
    .bytes = limits::kMiB, .fields = 200'000, .objects = 20'000};

grpc::ByteBuffer EncodeWithRecords(const v1::ConsumeGroupReply& reply, std::string records) {
  auto* const owner = new std::string(std::move(records));
  const auto release = [](void* released) { delete static_cast<std::string*>(released); };
  const std::array slices{grpc::Slice(reply.SerializeAsString()),
                          grpc::Slice(owner->data(), owner->size(), release, owner)};
  return {slices.data(), slices.size()};
}

// gRPC's threads only post. The consumer runs on the timers' executor, as does the destructor.
class ConsumeGroupStream final : public RawService::Stream<grpc::ByteBuffer>,
                                 public MovableStream,
                                 private ConsumerSink,
                                 private ClusterCalls {
 public:
  ConsumeGroupStream(const DoorParts& parts, grpc::CallbackServerContext* call)
      : parts_(parts),
        context_(StreamContextOf(*call, parts)),
        sends_heartbeats_(MetadataFlag(*call, ClientHeartbeats::kMetadata)),
        incoming_(parts, context_.client, std::bind_front(&ConsumeGroupStream::OnMessage, this),
                  kConsumeRequestLimits),
        outgoing_(*this, parts.gate, context_.client, incoming_.buffer(), parts.external),
        call_(call) {
    timer_ = parts_.timers.RunAt(parts_.clock.Now() + kOpenTimeout, lifetime_.Guard([this] {
      if (consumer_ == nullptr)
        End(MakeError(Reason::INVALID_REQUEST, "the call was not opened within 30 s"));
    }));
    parts_.streams.Insert(this, *call);
    outgoing_.ReadNext();
  }
  ~ConsumeGroupStream() override { parts_.timers.Cancel(timer_); }

  void OnReadDone(bool ok) override {
    if (ok) return incoming_.Decode();
    Post([this] { End(absl::OkStatus()); });
  }
  void OnWriteDone(bool ok) override {
    outgoing_.Written(ok);
    if (!backed_up_.exchange(false)) return;
    Post([this] {
      if (consumer_ != nullptr) consumer_->Deliver();
    });
  }
  void OnCancel() override {
    Post([this] { End(MakeError(Reason::CANCELLED, "the client went away")); });
  }
  void OnDone() override {
    incoming_.Close();
    parts_.streams.Erase(this);
    {
      const std::lock_guard lock(call_mutex_);
      call_ = nullptr;
    }
    parts_.timers.Post([this] { delete this; });
  }

  void Move() override {
    Post([this] {
      const absl::Status why = MakeError(Reason::SHUTTING_DOWN, "the broker is stopping");
      if (consumer_ == nullptr) return End(why);
      consumer_->Drain(why, kStreamDrainTime);
    });
  }
  void CheckRights() override {
    Post([this] {
      if (consumer_ != nullptr) consumer_->CheckRights();
    });
  }

 private:
  void Post(Task task) { parts_.timers.Post(lifetime_.Guard(std::move(task))); }

  void OnMessage(const absl::Status& decoded, const v1::ConsumeGroupRequest& request) {
    Post([this, decoded, request] {
      if (finished_) return;
      const absl::Status handled = decoded.ok() ? Handle(request) : decoded;
      if (!handled.ok()) return End(handled);
      outgoing_.ReadNext();
    });
  }

  absl::Status Handle(const v1::ConsumeGroupRequest& request) {
    if (request.has_open() != (consumer_ == nullptr))
      return MakeError(Reason::INVALID_REQUEST, "the first message, and no other, must have open");
    heartbeats_.NoteMessage(parts_.clock.Now());
    if (request.has_open()) {
      VARVE_RETURN_IF_ERROR(sends_heartbeats_.status());
      const Topology* topology = parts_.forwarder ? parts_.forwarder->topology() : nullptr;
      if (topology == nullptr) return MakeError(Reason::STARTING, "the broker is starting");
      const ConsumerParts parts{parts_.clock, parts_.timers, parts_.gate, *topology, *this};
      auto opened =
          HostedConsumer::Open(parts, context_, request.open(), SystemRandom()->Next(), *this);
      BrokerMetrics& metrics = parts_.forwarder->metrics();
      metrics.rpc(Rpc::kConsumeGroup).requests.Add(1);
      if (!opened.ok()) metrics.CountError(Rpc::kConsumeGroup, ReasonOf(opened.status()));
      VARVE_ASSIGN_OR_RETURN(consumer_, std::move(opened));
      if (*sends_heartbeats_) CheckHeartbeats();
    }
    return consumer_->Handle(request);
  }

  void CheckHeartbeats() {
    if (finished_) return;
    const MonoTime now = parts_.clock.Now();
    if (const absl::Status alive = heartbeats_.Check(now); !alive.ok()) return End(alive);
    parts_.timers.Cancel(timer_);
    timer_ = parts_.timers.RunAt(now + ClientHeartbeats::kCheckInterval,
                                 lifetime_.Guard([this] { CheckHeartbeats(); }));
  }

  void End(const absl::Status& why) {
    if (consumer_ != nullptr) return consumer_->Close(why);
    Finished(why);
  }

  void Call(NodeId node, Rpc rpc, RequestContext caller, std::string request, Done done) override {
    parts_.forwarder->Send(node, rpc, caller, std::move(request), std::move(done));
  }

  void Send(v1::ConsumeGroupReply reply, const absl::Status& problem,
            std::string records) override {
    if (!problem.ok())
      EncodeStatus(problem, reply.id() != 0 ? reply.mutable_gap() : reply.mutable_warning());
    outgoing_.Send(records.empty() ? EncodeReply(reply)
                                   : EncodeWithRecords(reply, std::move(records)));
  }

  [[nodiscard]] bool IsBackedUp() const override {
    if (outgoing_.queued_bytes() < kMostQueuedBytes) return false;
    backed_up_.store(true);
    // The last write may have ended before the flag was set.
    return outgoing_.queued_bytes() >= kMostQueuedBytes;
  }

  // The consumer is destroyed first, because the broker may be gone soon after the call.
  void Finished(const absl::Status& status) override {
    if (std::exchange(finished_, true)) return;
    Post([this, status] {
      consumer_.reset();
      parts_.timers.Cancel(timer_);
      timer_ =
          parts_.timers.RunAt(parts_.clock.Now() + kUnreadStatusTimeout, lifetime_.Guard([this] {
            const std::lock_guard lock(call_mutex_);
            if (call_ != nullptr) call_->TryCancel();
          }));
      // Replies that are still queued belong to partitions that the member no longer has.
      outgoing_.Abort(ToGrpcStatus(status));
    });
  }

  const DoorParts parts_;
  const RequestContext context_;
  const absl::StatusOr<bool> sends_heartbeats_;
  ClientHeartbeats heartbeats_;
  Incoming<v1::ConsumeGroupRequest> incoming_;
  Outgoing<ConsumeGroupStream, grpc::ByteBuffer> outgoing_;
  mutable std::atomic<bool> backed_up_{false};
  std::mutex call_mutex_;
  grpc::CallbackServerContext* call_;  // null when the call is done
  std::unique_ptr<HostedConsumer> consumer_;
  bool finished_ = false;
  TimerId timer_;
  Lifetime lifetime_;
};

}  // namespace

RawService::Stream<grpc::ByteBuffer>* NewConsumeGroupStream(const DoorParts& parts,
                                                            grpc::CallbackServerContext* call) {
  return new ConsumeGroupStream(parts, call);
}

}  // namespace varve::server
