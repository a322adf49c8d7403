// A QueueStream on gRPC, for older brokers.
#include <grpcpp/generic/generic_stub.h>

#include <algorithm>
#include <deque>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "server/listeners/peer/peer_link.h"
#include "server/listeners/peer/queue_inbox.h"
#include "server/listeners/peer/queue_stream.h"

namespace varve::server {
namespace {

// One connection and its stream. It owns itself from Open until gRPC is done with it, and is then
// disconnected on the loop. Thread-safe.
class GrpcQueueStream final : public QueueStream,
                              public grpc::ClientBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>,
                              public std::enable_shared_from_this<GrpcQueueStream> {
 public:
  explicit GrpcQueueStream(QueueStreamParts parts) : parts_(std::move(parts)) {}

  void Open() {
    parts_.live->Add();
    self_ = shared_from_this();
    parts_.loop.Post([this] { Connect(); });
  }

  void Send(const SharedBytes& packet) override {
    std::lock_guard lock(mutex_);
    if (broken_) return;
    if (backlog_bytes_ > kMaxQueueBacklogBytes) return Break();
    for (size_t at = 0; at < packet.size(); at += kQueueChunkBytes)
      backlog_.emplace_back(packet.view().data() + at,
                            std::min(kQueueChunkBytes, packet.size() - at));
    backlog_bytes_ += packet.size();
    WriteNext();
  }

  void Close() override {
    std::lock_guard lock(mutex_);
    Break();
  }

  bool IsBroken() override {
    std::lock_guard lock(mutex_);
    return broken_;
  }

 private:
  void Connect() {
    stub_ = std::make_unique<grpc::GenericStub>(
        OpenPeerChannel(parts_.address, "queues", {}, parts_.tls));
    auto context = std::make_unique<grpc::ClientContext>();
    WriteHandshake(parts_.handshake, context.get());
    stub_->PrepareBidiStreamingCall(context.get(), kQueueStreamMethod, {}, this);
    {
      std::lock_guard lock(mutex_);
      context_ = std::move(context);
      if (broken_) context_->TryCancel();
    }
    timeout_ = parts_.loop.RunAt(RealClock().Now() + kAttemptTimeout, [this] {
      std::lock_guard lock(mutex_);
      if (!accepted_) Break();
    });
    AddHold();  // Writes start on other threads.
    StartRead(&unexpected_);
    StartCall();
  }

  void OnReadInitialMetadataDone(bool ok) override {
    std::lock_guard lock(mutex_);
    accepted_ = ok && ReadAccepted(parts_.handshake.to, context_->GetServerInitialMetadata());
    WriteNext();
  }

  void OnWriteDone(bool ok) override {
    std::lock_guard lock(mutex_);
    outgoing_.Clear();
    writing_ = !ok;
    WriteNext();
  }

  // The receiver sends nothing, so the end of this read is the end of the stream.
  void OnReadDone(bool /*ok*/) override {
    Close();
    RemoveHold();
  }

  void OnDone(const grpc::Status& /*status*/) override {
    parts_.loop.Post([self = std::move(self_)] { self->Disconnect(); });
  }

  void Disconnect() {
    parts_.loop.Cancel(timeout_);
    std::unique_ptr<grpc::ClientContext> context;
    {
      std::lock_guard lock(mutex_);
      context = std::move(context_);
    }
    context.reset();
    stub_.reset();
    parts_.live->Remove();
  }

  // These two require the mutex.
  void WriteNext() {
    if (!accepted_ || broken_ || writing_ || backlog_.empty()) return;
    std::vector<grpc::Slice> slices;
    for (size_t bytes = 0; !backlog_.empty() && bytes < kQueueChunkBytes; backlog_.pop_front()) {
      bytes += backlog_.front().size();
      backlog_bytes_ -= backlog_.front().size();
      slices.push_back(std::move(backlog_.front()));
    }
    writing_ = true;
    outgoing_ = grpc::ByteBuffer(slices.data(), slices.size());
    StartWrite(&outgoing_);
  }
  void Break() {
    if (std::exchange(broken_, true)) return;
    backlog_.clear();
    if (context_ != nullptr) context_->TryCancel();
  }

  const QueueStreamParts parts_;
  std::shared_ptr<GrpcQueueStream> self_;
  TimerId timeout_;
  std::unique_ptr<grpc::GenericStub> stub_;
  grpc::ByteBuffer unexpected_;

  std::mutex mutex_;  // guards the rest
  std::unique_ptr<grpc::ClientContext> context_;
  bool accepted_ = false;
  bool broken_ = false;
  bool writing_ = false;
  grpc::ByteBuffer outgoing_;
  std::deque<grpc::Slice> backlog_;
  size_t backlog_bytes_ = 0;
};

}  // namespace

std::shared_ptr<QueueStream> OpenGrpcQueueStream(const QueueStreamParts& parts) {
  auto stream = std::make_shared<GrpcQueueStream>(parts);
  stream->Open();
  return stream;
}

}  // namespace varve::server
