#include "server/peer/peer_queue_link.h"

#include <grpcpp/generic/generic_stub.h>

#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "server/peer/peer_link.h"
#include "server/peer/queue_inbox.h"
#include "varve/state/v1/queue_link.pb.h"

namespace varve::server {
namespace {

constexpr size_t kQueueChunkBytes = limits::kMiB;
// Credit keeps the backlog far below this unless the receiver has stopped reading.
constexpr size_t kMaxQueueBacklogBytes = 128 * limits::kMiB;

// One connection and its stream. It owns itself from Open until gRPC is done with it, and is then
// disconnected on the loop. Thread-safe.
class QueueStream final : public grpc::ClientBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>,
                          public std::enable_shared_from_this<QueueStream> {
 public:
  QueueStream(Executor& loop, std::shared_ptr<LiveCalls> live, std::string address)
      : loop_(loop), live_(std::move(live)), address_(std::move(address)) {}

  void Open(const PeerHandshake& handshake, const CertificateStore* tls) {
    live_->Add();
    self_ = shared_from_this();
    loop_.Post([this, handshake, tls] { Connect(handshake, tls); });
  }

  void Send(const grpc::Slice& packet) {
    std::lock_guard lock(mutex_);
    if (broken_) return;
    if (backlog_bytes_ > kMaxQueueBacklogBytes) return Break();
    for (size_t at = 0; at < packet.size(); at += kQueueChunkBytes)
      backlog_.push_back(packet.sub(at, std::min(at + kQueueChunkBytes, packet.size())));
    backlog_bytes_ += packet.size();
    WriteNext();
  }

  void Close() {
    std::lock_guard lock(mutex_);
    Break();
  }

  // A stream that failed at once is not replaced at once.
  [[nodiscard]] bool IsDueForReplacement(const std::string& address) {
    std::lock_guard lock(mutex_);
    return address != address_ || (broken_ && RealClock().Now() - opened_ >= 2 * kFirstBackoff);
  }

 private:
  void Connect(const PeerHandshake& handshake, const CertificateStore* tls) {
    to_ = handshake.to;
    stub_ = std::make_unique<grpc::GenericStub>(OpenPeerChannel(address_, "queues", {}, tls));
    auto context = std::make_unique<grpc::ClientContext>();
    WriteHandshake(handshake, context.get());
    stub_->PrepareBidiStreamingCall(context.get(), kQueueStreamMethod, {}, this);
    {
      std::lock_guard lock(mutex_);
      context_ = std::move(context);
      if (broken_) context_->TryCancel();
    }
    timeout_ = loop_.RunAt(RealClock().Now() + kAttemptTimeout, [this] {
      std::lock_guard lock(mutex_);
      if (!accepted_) Break();
    });
    AddHold();  // Writes start on other threads.
    StartRead(&unexpected_);
    StartCall();
  }

  void OnReadInitialMetadataDone(bool ok) override {
    std::lock_guard lock(mutex_);
    accepted_ = ok && ReadAccepted(to_, context_->GetServerInitialMetadata());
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
    loop_.Post([self = std::move(self_)] { self->Disconnect(); });
  }

  void Disconnect() {
    loop_.Cancel(timeout_);
    std::unique_ptr<grpc::ClientContext> context;
    {
      std::lock_guard lock(mutex_);
      context = std::move(context_);
    }
    context.reset();
    stub_.reset();
    live_->Remove();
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

  Executor& loop_;
  const std::shared_ptr<LiveCalls> live_;
  const std::string address_;
  const MonoTime opened_ = RealClock().Now();
  std::shared_ptr<QueueStream> self_;
  NodeId to_;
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

class GrpcQueueLink final : public PeerQueueLink {
 public:
  GrpcQueueLink(Executor& loop, const CertificateStore* tls) : loop_(loop), tls_(tls) {}
  ~GrpcQueueLink() override {
    for (const auto& [node, stream] : streams_) stream->Close();
    live_->WaitForNone();
  }

  void SetIdentity(ClusterId cluster, NodeId node, uint64_t process_epoch) override {
    inbox_->SetIdentity(cluster, node);
    std::lock_guard lock(mutex_);
    handshake_ = {cluster, node, NodeId(), process_epoch, raft::Lane::kBulk};
  }
  [[nodiscard]] std::shared_ptr<QueueInbox> inbox() const override { return inbox_; }
  void SetReceiver(Receiver receiver) override { inbox_->SetReceiver(std::move(receiver)); }

  void Send(NodeId to, const std::string& address, const state::v1::LinkPacket& packet) override {
    const size_t size = packet.ByteSizeLong();
    const grpc::Slice bytes(sizeof(uint32_t) + size);
    auto* data = const_cast<uint8_t*>(bytes.begin());  // Nobody shares the new slice yet.
    StoreLittle(reinterpret_cast<char*>(data), static_cast<uint32_t>(size));
    packet.SerializeWithCachedSizesToArray(data + sizeof(uint32_t));
    StreamTo(to, address)->Send(bytes);
  }

 private:
  std::shared_ptr<QueueStream> StreamTo(NodeId to, const std::string& address) {
    std::lock_guard lock(mutex_);
    std::shared_ptr<QueueStream>& stream = streams_[to];
    if (stream != nullptr && !stream->IsDueForReplacement(address)) return stream;
    if (stream != nullptr) stream->Close();
    stream = std::make_shared<QueueStream>(loop_, live_, address);
    handshake_.to = to;
    stream->Open(handshake_, tls_);
    return stream;
  }

  Executor& loop_;
  const CertificateStore* const tls_;
  const std::shared_ptr<QueueInbox> inbox_ = std::make_shared<QueueInbox>();
  const std::shared_ptr<LiveCalls> live_ = std::make_shared<LiveCalls>();
  std::mutex mutex_;
  PeerHandshake handshake_;
  std::map<NodeId, std::shared_ptr<QueueStream>> streams_;
};

}  // namespace

std::unique_ptr<PeerQueueLink> NewPeerQueueLink(Executor& loop, const CertificateStore* tls) {
  return std::make_unique<GrpcQueueLink>(loop, tls);
}

}  // namespace varve::server
