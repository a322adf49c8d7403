#include "server/net/streams/link_connection.h"

#include <algorithm>
#include <mutex>
#include <utility>

#include "common/base/error.h"
#include "common/env/wake_batch.h"
#include "server/net/streams/dialer.h"
#include "server/net/streams/io_thread.h"
#include "server/net/streams/link_opening.h"
#include "server/net/streams/send_queue.h"
#include "server/net/streams/tcp_stream.h"
#include "server/net/streams/tls_stream.h"
#include "server/net/tls/certificate_store.h"

namespace varve::server {
namespace {

class AsioLink final : public LinkConnection, public std::enable_shared_from_this<AsioLink> {
 public:
  AsioLink(std::shared_ptr<IoThread> thread, const LinkOptions& options)
      : thread_(std::move(thread)), options_(options) {}

  void Dial(std::string address, const CertificateStore* tls,
            std::shared_ptr<LinkHandler> handler) override {
    thread_->Post([self = shared_from_this(), address = std::move(address), tls,
                   handler = std::move(handler)]() mutable {
      if (self->Begin(std::move(handler))) self->Connect(address, tls);
    });
  }
  void Adopt(UniqueFd socket, CertificateStore* tls,
             std::shared_ptr<LinkHandler> handler) override {
    thread_->Post([self = shared_from_this(), socket = std::move(socket), tls,
                   handler = std::move(handler)]() mutable {
      if (self->Begin(std::move(handler))) self->Accept(std::move(socket), tls);
    });
  }
  bool Send(std::vector<SharedBytes> frame, Task on_sent) override;
  void Close(absl::Status why, std::string farewell) override {
    if (closing_.exchange(true)) return;
    thread_->Post([self = shared_from_this(), why = std::move(why),
                   farewell = std::move(farewell)] { self->End({why}, farewell); });
  }
  void Establish(const LinkLimits& limits) override {
    {
      const std::lock_guard lock(mutex_);
      limits_ = limits;
    }
    thread_->Cancel(timer_);
    ArmTick();
  }
  void PauseReading() override { paused_ = true; }
  void ResumeReading() override;

 private:
  // All of these run on the thread. Begin returns false if the connection was closed before.
  bool Begin(std::shared_ptr<LinkHandler> handler);
  void Connect(const std::string& address, const CertificateStore* tls);
  void Accept(UniqueFd socket, CertificateStore* tls);
  // `dialled_host` is empty for an accepted socket.
  void Start(std::shared_ptr<TcpStream> tcp, const CertificateStore* tls,
             const std::string& dialled_host);
  void StartTls(const std::shared_ptr<TlsStream>& stream);
  void OnOpeningTimeout();
  void DeliverAndRead();
  void OnRead(const absl::StatusOr<size_t>& bytes);
  void WriteQueued();
  void OnWritten(const absl::StatusOr<size_t>& bytes);
  void ArmTick();
  void OnTick();
  void EndByOtherSide(const absl::Status& error);
  void End(LinkEnd end, std::string_view farewell = {});

  const std::shared_ptr<IoThread> thread_;  // First, because the sockets belong to its context.
  const LinkOptions options_;
  std::atomic<bool> closing_ = false;

  // Guards the next six members. Send holds it while it writes, so the socket cannot be closed and
  // its descriptor reused meanwhile.
  std::mutex mutex_;
  LinkLimits limits_;  // Only the thread changes them.
  SendQueue unsent_;
  int descriptor_ = -1;        // Of a plaintext socket that is open.
  TlsStream* tls_ = nullptr;   // After its handshake, while it is open.
  bool thread_writes_ = true;  // The thread will write what is queued, or has yet to connect.
  bool sent_lately_ = false;

  // The thread owns the rest.
  std::shared_ptr<LinkHandler> handler_;
  std::shared_ptr<Dialer> dialer_;
  std::shared_ptr<Stream> stream_;
  CertificateStore* refusals_ = nullptr;  // Set during the TLS handshake of an accepted socket.
  LinkFrameReader reader_;
  std::optional<LinkEnd> end_;
  TimerId timer_;
  Nanos silence_ = 0;  // Counted in ticks, so a stall of this process is not the other's silence.
  bool paused_ = false;
  bool delivering_ = false;
};

bool AsioLink::Begin(std::shared_ptr<LinkHandler> handler) {
  if (end_) {
    handler->OnEnd(*end_);
    return false;
  }
  handler_ = std::move(handler);
  timer_ = thread_->RunAt(RealClock().Now() + options_.opening_timeout,
                          [self = shared_from_this()] { self->OnOpeningTimeout(); });
  return true;
}

void AsioLink::OnOpeningTimeout() {
  if (refusals_ != nullptr)
    refusals_->NoteRefusal("peer", stream_->peer().address,
                           "the client did not complete the TLS handshake in time");
  End({MakeError(Reason::DEADLINE_EXCEEDED, "the other side did not answer within ",
                 options_.opening_timeout / kMillisecond, " ms")});
}

void AsioLink::Connect(const std::string& address, const CertificateStore* tls) {
  const absl::StatusOr<HostPort> target = ParseHostPort(address);
  if (!target.ok()) return End({MakeErrorText(Reason::UNAVAILABLE, MessageOf(target.status()))});
  const auto dialer = std::make_shared<Dialer>(
      thread_, *target,
      [self = shared_from_this(), tls, host = target->host](
          absl::StatusOr<std::shared_ptr<TcpStream>> tcp, bool refused) {
        self->dialer_.reset();
        if (!tcp.ok())
          return self->End(
              {tcp.status(), refused ? LinkEnd::Kind::kRefusedByHost : LinkEnd::Kind::kOther});
        self->Start(*std::move(tcp), tls, host);
      });
  dialer_ = dialer;
  dialer->Start();
}

void AsioLink::Accept(UniqueFd socket, CertificateStore* tls) {
  auto tcp = TcpStream::Adopt(thread_->context(), socket.Release());
  if (!tcp.ok()) return End({tcp.status()});
  refusals_ = tls;
  Start(*std::move(tcp), tls, "");
}

void AsioLink::Start(std::shared_ptr<TcpStream> tcp, const CertificateStore* tls,
                     const std::string& dialled_host) {
  // Heartbeats must be read even while a shard is stuck.
  if (options_.link_class == LinkClass::kControl) tcp->NeverBorrow();
  if (tls != nullptr) {
    const auto stream = std::make_shared<TlsStream>(std::move(tcp), tls->Context(TlsPort::kPeer));
    if (!dialled_host.empty())
      stream->DialBroker(dialled_host, LinkProtocolList(options_.link_class));
    return StartTls(stream);
  }
  {
    const std::lock_guard lock(mutex_);
    descriptor_ = tcp->descriptor();
  }
  stream_ = std::move(tcp);
  WriteQueued();
  DeliverAndRead();
}

void AsioLink::StartTls(const std::shared_ptr<TlsStream>& stream) {
  stream_ = stream;
  stream->Handshake(
      [self = shared_from_this(), tls = stream.get()](const absl::StatusOr<size_t>& result) {
        CertificateStore* refusals = std::exchange(self->refusals_, nullptr);
        if (!result.ok() && refusals != nullptr)
          refusals->NoteRefusal("peer", self->stream_->peer().address, MessageOf(result.status()));
        if (!result.ok() || *result == 0) return self->EndByOtherSide(result.status());
        {
          const std::lock_guard lock(self->mutex_);
          self->tls_ = tls;
        }
        self->WriteQueued();
        self->DeliverAndRead();
      });
}

void AsioLink::DeliverAndRead() {
  // The frames of one read wake each shard once.
  const WakeBatch one_wake_up;
  while (!paused_ && !closing_) {
    auto frame = reader_.Next(limits_.max_frame_bytes);
    if (!frame.ok()) return End({frame.status()}, handler_->Farewell(frame.status()));
    if (!frame->has_value())
      return stream_->Read(
          reader_.Space(),
          [self = shared_from_this()](absl::StatusOr<size_t> bytes) { self->OnRead(bytes); });
    if ((*frame)->type == LinkFrameType::kPing) continue;
    delivering_ = true;
    handler_->OnFrame(**std::move(frame));
    delivering_ = false;
  }
}

void AsioLink::OnRead(const absl::StatusOr<size_t>& bytes) {
  if (!bytes.ok() || *bytes == 0) return EndByOtherSide(bytes.status());
  silence_ = 0;
  reader_.Commit(*bytes);
  DeliverAndRead();
}

void AsioLink::ResumeReading() {
  if (thread_->InExecutor() && delivering_) {
    paused_ = false;
    return;
  }
  thread_->Post([self = shared_from_this()] {
    if (std::exchange(self->paused_, false)) self->DeliverAndRead();
  });
}

bool AsioLink::Send(std::vector<SharedBytes> frame, Task on_sent) {
  const std::lock_guard lock(mutex_);
  if (closing_) return false;
  if (unsent_.bytes() > limits_.max_unsent_bytes) {
    Close(MakeError(Reason::OVERLOADED, "the other side does not read what is sent to it"), {});
    return false;
  }
  sent_lately_ = true;
  unsent_.Push(std::move(frame));
  if (!thread_writes_ && descriptor_ >= 0) unsent_.WriteTo(descriptor_);
  if (SendQueue::Views views; !thread_writes_ && tls_ != nullptr)
    unsent_.Consume(tls_->WriteAtOnce(unsent_.Front(views)));
  if (unsent_.empty()) return true;
  unsent_.WhenSent(std::move(on_sent));
  if (!std::exchange(thread_writes_, true))
    thread_->Post([self = shared_from_this()] { self->WriteQueued(); });
  return false;
}

void AsioLink::WriteQueued() {
  if (end_) return;
  SendQueue::Views views;
  std::span<const std::string_view> pieces;
  {
    const std::lock_guard lock(mutex_);
    pieces = unsent_.Front(views);
    thread_writes_ = !pieces.empty();
  }
  if (pieces.empty()) return;
  stream_->Write(pieces, [self = shared_from_this()](absl::StatusOr<size_t> bytes) {
    self->OnWritten(bytes);
  });
}

// What the tasks send is queued, because the thread still counts as writing, and goes out together.
void AsioLink::OnWritten(const absl::StatusOr<size_t>& bytes) {
  if (!bytes.ok() || *bytes == 0) return EndByOtherSide(bytes.status());
  std::vector<Task> due;
  {
    const std::lock_guard lock(mutex_);
    due = unsent_.Consume(*bytes);
  }
  for (Task& task : due) task();
  WriteQueued();
}

void AsioLink::ArmTick() {
  timer_ = thread_->RunAt(RealClock().Now() + options_.ping_after / 2,
                          [self = shared_from_this()] { self->OnTick(); });
}

void AsioLink::OnTick() {
  silence_ += options_.ping_after / 2;
  if (silence_ > options_.silence_limit)
    return End({MakeError(Reason::UNAVAILABLE, "the other side has sent nothing for ",
                          options_.silence_limit / kMillisecond, " ms")});
  bool idle = false;
  {
    const std::lock_guard lock(mutex_);
    idle = !std::exchange(sent_lately_, false) && unsent_.empty();
  }
  if (idle) Send(EncodeLinkFrame(LinkFrameType::kPing, {}), nullptr);
  handler_->OnTick(RealClock().Now());
  ArmTick();
}

void AsioLink::EndByOtherSide(const absl::Status& error) {
  if (!error.ok()) return End({MakeErrorText(Reason::UNAVAILABLE, MessageOf(error))});
  End({MakeError(Reason::UNAVAILABLE, "the other side closed the connection")});
}

void AsioLink::End(LinkEnd end, std::string_view farewell) {
  if (end_) return;
  end_ = std::move(end);
  closing_ = true;
  thread_->Cancel(timer_);
  SendQueue dropped;  // Its tasks may own the handler, and the stream may refer to its bytes.
  {
    const std::lock_guard lock(mutex_);
    descriptor_ = -1;
    tls_ = nullptr;
    std::swap(dropped, unsent_);
  }
  if (dialer_ != nullptr) std::exchange(dialer_, nullptr)->Cancel();
  if (stream_ != nullptr && !farewell.empty() && dropped.empty())
    stream_->Close(EncodeLinkFrame(LinkFrameType::kClose, farewell).front().view());
  if (stream_ != nullptr) stream_->Close("");
  if (handler_ != nullptr) std::exchange(handler_, nullptr)->OnEnd(*end_);
}

}  // namespace

LinkThreads::LinkThreads(size_t bulk_threads) {
  threads_.push_back(std::make_shared<IoThread>("peer-control"));
  while (threads_.size() <= std::max<size_t>(bulk_threads, 1))
    threads_.push_back(std::make_shared<IoThread>(StrCat("peer-bulk-", threads_.size() - 1)));
}

LinkThreads::~LinkThreads() {
  for (const std::shared_ptr<IoThread>& thread : threads_) thread->Stop();
}

std::shared_ptr<LinkConnection> LinkThreads::NewConnection(const LinkOptions& options) {
  const size_t index =
      options.link_class == LinkClass::kBulk ? 1 + bulk_connections_++ % (threads_.size() - 1) : 0;
  return std::make_shared<AsioLink>(threads_[index], options);
}

}  // namespace varve::server
