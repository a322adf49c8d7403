// The transport over gRPC's asynchronous API. No other file of the library makes gRPC calls.
#include <google/protobuf/message_lite.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/codegen/proto_utils.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <thread>
#include <utility>

#include "client/core/credentials.h"
#include "client/core/fork_guard.h"
#include "client/core/grpc_completions.h"
#include "client/core/rpc.h"
#include "client/net/blocking_connection.h"
#include "common/base/limits.h"
#include "common/base/strings.h"
#include "common/env/posix_hosts_file.h"
#include "common/env/posix_signals.h"

namespace varve::client {
namespace {

using google::protobuf::MessageLite;
using grpc::ByteBuffer;

// The time for a connection attempt doubles after each failure, so that a loaded broker can finish
// its handshakes. It stays short if the host accepts no connection, because the name may soon have
// another address.
constexpr Nanos kFirstConnectTimeout = 2 * kSecond;
constexpr Nanos kLongestConnectTimeout = 32 * kSecond;
// gRPC resolves a name again after a connection fails, by default at most every 30 s.
constexpr int kMinResolutionIntervalMs = 250;
constexpr std::chrono::seconds kCloseTimeout{5};
// A message that follows the previous one within this time is part of a burst.
constexpr Nanos kBurstGap = 200 * kMicrosecond;

int BackoffMs(Nanos backoff) {
  return static_cast<int>(std::min(backoff, 3'600 * kSecond) / kMillisecond);
}

// A call gets the properties of its connection, even a plaintext one, before it sends anything.
RpcStatus FromGrpc(const grpc::Status& status, const grpc::ClientContext& context) {
  RpcStatus out{static_cast<int>(status.error_code()), status.error_message(),
                status.error_details()};
  const bool late = status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED;
  if (status.error_code() != grpc::StatusCode::UNAVAILABLE && !late) return out;
  const auto connection = context.auth_context();
  out.unsent = connection == nullptr || connection->begin() == connection->end();
  return out;
}

bool Parse(ByteBuffer* bytes, MessageLite* message) {
  return grpc::GenericDeserialize<grpc::ProtoBufferReader, MessageLite>(bytes, message).ok();
}

void DropTail(void* tail) { delete static_cast<std::shared_ptr<const std::string>*>(tail); }

ByteBuffer ToBuffer(OutgoingMessage message) {
  grpc::Slice slices[2] = {grpc::Slice(message.head)};
  if (message.tail == nullptr) return ByteBuffer(slices, 1);
  const std::string& bytes = *message.tail;
  auto* keep = new std::shared_ptr<const std::string>(std::move(message.tail));
  slices[1] = grpc::Slice(const_cast<char*>(bytes.data()), bytes.size(), DropTail, keep);
  return ByteBuffer(slices, 2);
}

// The calls in flight, so that the completion queue is destroyed after the last of them.
class CallsUnderWay {
 public:
  void Begin(grpc::ClientContext* context) {
    std::lock_guard lock(mutex_);
    contexts_.insert(context);
    if (cancelled_) context->TryCancel();
  }
  // The context is no longer to be touched; Gone follows when it is destroyed.
  void Over(grpc::ClientContext* context) {
    std::lock_guard lock(mutex_);
    contexts_.erase(context);
    ++ending_;
  }
  void Gone() {
    std::lock_guard lock(mutex_);
    --ending_;
    changed_.notify_all();
  }
  // Cancels all calls and waits for their end. False when the time is over.
  bool CancelAndWait(std::chrono::seconds timeout) {
    std::unique_lock lock(mutex_);
    cancelled_ = true;
    for (grpc::ClientContext* context : contexts_) context->TryCancel();
    return changed_.wait_for(lock, timeout, [&] { return contexts_.empty() && ending_ == 0; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::set<grpc::ClientContext*> contexts_;
  size_t ending_ = 0;
  bool cancelled_ = false;
};

// A context that counts as a call under way.
class CountedContext {
 public:
  explicit CountedContext(std::shared_ptr<CallsUnderWay> calls)
      : calls_(std::move(calls)), context_(std::make_unique<grpc::ClientContext>()) {
    calls_->Begin(context_.get());
  }
  ~CountedContext() {
    calls_->Over(context_.get());
    context_.reset();
    calls_->Gone();
  }
  CountedContext(const CountedContext&) = delete;
  CountedContext& operator=(const CountedContext&) = delete;
  grpc::ClientContext& operator*() { return *context_; }
  grpc::ClientContext* operator->() { return context_.get(); }

 private:
  const std::shared_ptr<CallsUnderWay> calls_;
  std::unique_ptr<grpc::ClientContext> context_;
};

// What one call needs of its destination.
struct CallRoute {
  std::shared_ptr<grpc::GenericStub> stub;
  GrpcCompletions* completions;
  std::shared_ptr<std::atomic<bool>> failed;  // as in Destination
  bool reconnects;                            // An earlier channel has failed to connect.
};

RpcStatus NoteFailedConnect(RpcStatus status, std::atomic<bool>& failed) {
  if (status.unsent && status.code == grpc::StatusCode::UNAVAILABLE) failed = true;
  return status;
}

// The result turns true when the host accepts a TCP connection. gRPC does not tell a host that is
// gone from a slow handshake. The caller must have blocked its signals.
std::shared_ptr<std::atomic<bool>> BeginHostCheck(const std::string& address) {
  const absl::StatusOr<HostPort> port = ParseHostPort(WithoutResolver(address));
  if (!port.ok()) return nullptr;
  auto accepts = std::make_shared<std::atomic<bool>>(false);
  std::thread([accepts, port = *port] {
    BlockingConnection connection(std::chrono::steady_clock::now() +
                                  std::chrono::nanoseconds(kFirstConnectTimeout));
    *accepts = connection.Connect(port).ok();
  }).detach();
  return accepts;
}

struct Destination {
  GrpcUse use;
  std::shared_ptr<GrpcCompletions> completions = GrpcCompletions::Shared();
  std::shared_ptr<grpc::Channel> channel;
  std::shared_ptr<grpc::GenericStub> stub;
  std::shared_ptr<const ClientTls> renewed;  // the channel's TLS files, unless they are the first
  MonoTime opened;
  Nanos connect_timeout = kFirstConnectTimeout;
  // Whether a call has seen the channel fail to connect. gRPC 1.51 shows that in the channel's
  // state only until its next attempt.
  std::shared_ptr<std::atomic<bool>> failed;
  std::shared_ptr<std::atomic<bool>> host_accepts;  // null unless it was checked

  [[nodiscard]] CallRoute route(bool reconnects) const {
    return {stub, completions.get(), failed, reconnects};
  }
};
using Destinations = std::map<std::string, Destination>;

class GrpcStream : public RpcStream {
 public:
  GrpcStream(std::shared_ptr<CallsUnderWay> calls, std::shared_ptr<RpcStreamListener> listener,
             const CallRoute& route)
      : context_(std::move(calls)),
        listener_(std::move(listener)),
        completions_(*route.completions),
        failed_(route.failed) {}

  grpc::ClientContext& context() { return *context_; }

  // Keeps `self` until the stream is over.
  void Start(grpc::GenericStub& stub, const std::string& method, std::shared_ptr<GrpcStream> self) {
    const std::lock_guard lock(mutex_);
    self_ = std::move(self);
    call_ = stub.PrepareCall(&*context_, method, completions_.queue());
    call_->StartCall(&on_written_);
    call_->Read(&incoming_, &on_read_);
  }

  void Write(OutgoingMessage message) override {
    const std::lock_guard lock(mutex_);
    if (writes_ended_ || finishing_) return;
    queue_.push_back(std::move(message));
    WriteNext();
  }
  void FinishWrites() override {
    const std::lock_guard lock(mutex_);
    finishing_ = true;
    WriteNext();
  }
  void Cancel() override { context_->TryCancel(); }

 private:
  void OnRead(bool ok) {
    if (!ok) {
      const std::lock_guard lock(mutex_);
      writes_ended_ = true;
      queue_.clear();
      return call_->Finish(&status_, &on_finished_);
    }
    auto message = listener_->NewMessage();
    if (Parse(&incoming_, message.get())) {
      listener_->OnMessage(std::move(message));
    } else {
      context_->TryCancel();
    }
    incoming_.Clear();
    const std::shared_ptr<GrpcStream> self = self_;  // Another thread may see the end meanwhile.
    call_->Read(&incoming_, &on_read_);
  }
  void OnWritten(bool ok) {
    std::unique_lock lock(mutex_);
    NoteWritten(ok);
    WriteNext();
    CloseIfDone(std::move(lock));
  }
  void OnFinished() {
    std::unique_lock lock(mutex_);
    finished_ = true;
    CloseIfDone(std::move(lock));
  }
  void CloseIfDone(std::unique_lock<std::mutex> lock) {
    if (!finished_ || writing_) return;
    lock.unlock();
    const std::shared_ptr<GrpcStream> last = std::move(self_);
    std::exchange(listener_, nullptr)
        ->OnClosed(NoteFailedConnect(FromGrpc(status_, *context_), *failed_));
  }

  // These two need the mutex.
  void NoteWritten(bool ok) {
    writing_ = false;
    writes_ended_ = writes_ended_ || !ok;
    written_at_ = RealClock().Now();
  }
  void WriteNext() {
    if (writing_ || writes_ended_ || (queue_.empty() && !finishing_)) return;
    writing_ = true;
    if (queue_.empty()) {
      writes_ended_ = true;
      return call_->WritesDone(&on_written_);
    }
    const ByteBuffer bytes = ToBuffer(std::move(queue_.front()));
    queue_.pop_front();
    grpc::WriteOptions options;
    if (!queue_.empty()) options.set_buffer_hint();  // one system call with those behind it
    const auto write = [&] { call_->Write(bytes, options, &on_written_); };
    // In a burst, further messages gather while the completion passes through the queue.
    if (!queue_.empty() || finishing_ || RealClock().Now() - written_at_ < kBurstGap)
      return write();
    if (const std::optional<bool> ok = completions_.StartAndTake(&on_written_, write))
      NoteWritten(*ok);
  }

  CountedContext context_;  // owns the memory of call_
  std::shared_ptr<RpcStreamListener> listener_;
  GrpcCompletions& completions_;
  const std::shared_ptr<std::atomic<bool>> failed_;
  std::shared_ptr<GrpcStream> self_;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> call_;
  Completion on_read_ = [this](bool ok) { OnRead(ok); };
  Completion on_written_ = [this](bool ok) { OnWritten(ok); };
  Completion on_finished_ = [this](bool /*ok*/) { OnFinished(); };
  ByteBuffer incoming_;
  grpc::Status status_;
  std::mutex mutex_;  // guards the rest
  std::deque<OutgoingMessage> queue_;
  MonoTime written_at_;
  bool writing_ = true;  // The start of the call counts as the first write.
  bool finishing_ = false;
  bool writes_ended_ = false;
  bool finished_ = false;
};

struct UnaryCall {
  explicit UnaryCall(std::shared_ptr<CallsUnderWay> calls) : context(std::move(calls)) {}

  CountedContext context;
  std::unique_ptr<grpc::GenericClientAsyncResponseReader> reader;
  Completion on_finished;  // owns the call until it has run
  grpc::Status status;
  ByteBuffer reply_bytes;
  std::shared_ptr<MessageLite> reply;
  std::function<void(RpcStatus)> done;
  std::shared_ptr<std::atomic<bool>> failed;
  bool reconnects = false;

  void Finish() {
    on_finished = nullptr;
    RpcStatus out = NoteFailedConnect(FromGrpc(status, *context), *failed);
    if (reconnects && out.unsent) out.code = static_cast<int>(grpc::StatusCode::UNAVAILABLE);
    if (status.ok() && !Parse(&reply_bytes, reply.get())) {
      out.code = static_cast<int>(grpc::StatusCode::INTERNAL);
      out.message = "the broker's reply cannot be parsed";
      out.cause = Status({.reason = "INTERNAL", .message = out.message});
    }
    done(std::move(out));
  }
};

class Connector : public RpcConnector {
 public:
  Connector(std::string client_id, Nanos first_backoff, Nanos most_backoff,
            std::shared_ptr<const Credentials> credentials)
      : client_id_(std::move(client_id)), credentials_(std::move(credentials)) {
    arguments_.SetMaxReceiveMessageSize(static_cast<int>(limits::kMaxGrpcReplyBytes));
    arguments_.SetMaxSendMessageSize(static_cast<int>(limits::kMaxGrpcRequestBytes));
    for (const auto& [name, value] : kClientKeepalive.Arguments()) arguments_.SetInt(name, value);
    arguments_.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, BackoffMs(first_backoff));
    arguments_.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, BackoffMs(most_backoff));
    arguments_.SetInt(GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, kMinResolutionIntervalMs);
    arguments_.SetInt(GRPC_ARG_ENABLE_CHANNELZ, 0);
    // Retries are this library's own: a blind one could append a batch twice.
    arguments_.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
    // Two clients of one process must not share a connection and its fate.
    arguments_.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  }

  // Bounded. On a thread of its own, because the caller's may serve the completion queue.
  ~Connector() override {
    struct Closing {
      std::shared_ptr<CallsUnderWay> calls;
      Destinations destinations;
      std::mutex mutex;
      std::condition_variable changed;
      bool done = false;
    };
    auto closing = std::make_shared<Closing>();
    closing->calls = calls_;
    closing->destinations.swap(destinations_);
    {
      const BlockedSignals blocked;
      std::thread([closing] {
        // Channels with calls that do not end are left alone rather than destroyed under them.
        if (closing->calls->CancelAndWait(kCloseTimeout)) {
          closing->destinations.clear();
        } else {
          static_cast<void>(new Destinations(std::move(closing->destinations)));
        }
        std::lock_guard lock(closing->mutex);
        closing->done = true;
        closing->changed.notify_all();
      }).detach();
    }
    if (GrpcCompletions::OnOwnThread()) return;
    std::unique_lock lock(closing->mutex);
    closing->changed.wait_for(lock, kCloseTimeout, [&] { return closing->done; });
  }

  void Call(const RpcTarget& target, const std::string& method, const MessageLite& request,
            std::shared_ptr<MessageLite> reply, Nanos timeout,
            std::function<void(RpcStatus)> done) override {
    // gRPC starts its threads on demand, and this may be a thread of the program.
    const BlockedSignals blocked;
    auto call = std::make_shared<UnaryCall>(calls_);
    Identify(*call->context);
    // The library finds the leaders itself, and reads the result of each item. Only the calls of an
    // indexed topic may need several partitions for one key.
    const bool by_key = method.ends_with("/ReadKeys") || method.ends_with("/ReadKeyHistory") ||
                        method.ends_with("/ProduceOnce");
    call->context->AddMetadata("varve-forward", by_key ? "true" : "false");
    call->context->AddMetadata("varve-item-errors", "true");
    if (target.node != 0) call->context->AddMetadata("varve-broker", StrCat(target.node));
    call->context->set_deadline(
        std::chrono::system_clock::now() +
        std::chrono::ceil<std::chrono::microseconds>(std::chrono::nanoseconds(timeout)));
    call->reply = std::move(reply);
    call->done = std::move(done);
    call->on_finished = [call](bool /*ok*/) { call->Finish(); };
    const CallRoute route = RouteTo(target.address);
    call->failed = route.failed;
    call->reconnects = route.reconnects;
    call->reader = route.stub->PrepareUnaryCall(&*call->context, method,
                                                ToBuffer({request.SerializeAsString(), nullptr}),
                                                route.completions->queue());
    call->reader->StartCall();
    call->reader->Finish(&call->reply_bytes, &call->status, &call->on_finished);
  }

  std::shared_ptr<RpcStream> OpenStream(const std::string& address, const std::string& method,
                                        std::shared_ptr<RpcStreamListener> listener) override {
    const BlockedSignals blocked;
    const CallRoute route = RouteTo(address);
    auto stream = std::make_shared<GrpcStream>(calls_, std::move(listener), route);
    Identify(stream->context());
    stream->Start(*route.stub, method, stream);
    return stream;
  }

 private:
  void Identify(grpc::ClientContext& context) const {
    context.AddMetadata("varve-client-id", client_id_);
    if (const std::string login = credentials_->Authorization(); !login.empty())
      context.AddMetadata("authorization", login);
  }

  [[nodiscard]] std::shared_ptr<grpc::Channel> NewChannel(const std::string& address,
                                                          const ClientTls* tls,
                                                          Nanos connect_timeout) const {
    grpc::ChannelArguments arguments = arguments_;
    // Its name notwithstanding, this is how long an attempt to connect may take.
    arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, BackoffMs(connect_timeout));
    if (IsInHostsFile(WithoutResolver(address)))
      arguments.SetInt(GRPC_ARG_DNS_ARES_QUERY_TIMEOUT_MS, kListedNameLookupMs);
    if (tls == nullptr) {
      // A proxy named in the environment would carry a password off this machine.
      if (IsLocalAddress(address)) arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
      return grpc::CreateCustomChannel(address, grpc::InsecureChannelCredentials(), arguments);
    }
    if (!tls->server_name.empty()) arguments.SetSslTargetNameOverride(tls->server_name);
    return grpc::CreateCustomChannel(
        address, grpc::SslCredentials({tls->ca_pem, tls->key_pem, tls->certificate_pem}),
        arguments);
  }

  // The client paces its attempts itself, and knows from others when a broker is back: gRPC's own
  // pause, which grows while one is away, must not come on top.
  CallRoute RouteTo(const std::string& address) {
    std::lock_guard lock(mutex_);
    Destination& to = destinations_[address];
    const grpc_connectivity_state state = to.stub ? to.channel->GetState(false) : GRPC_CHANNEL_IDLE;
    if (state == GRPC_CHANNEL_READY) return to.route(/*reconnects=*/false);
    const Nanos age = RealClock().Now() - to.opened;
    // A channel whose connection has ended would first dial the address that the name had before.
    const bool ended = state == GRPC_CHANNEL_IDLE && age >= kFirstConnectTimeout;
    const bool failed = state != GRPC_CHANNEL_IDLE && *to.failed && age >= to.connect_timeout;
    if (ended || failed) {
      const bool slow = failed && (to.host_accepts == nullptr || *to.host_accepts);
      to.connect_timeout =
          slow ? std::min(2 * to.connect_timeout, kLongestConnectTimeout) : kFirstConnectTimeout;
      to.host_accepts = failed ? BeginHostCheck(address) : nullptr;
    }
    // The call needs a new connection, and a channel keeps the certificate that it was made with.
    const ClientTls* tls = credentials_->tls();
    const auto renewed = tls == nullptr ? nullptr : tls->Renewed();
    if (to.stub == nullptr || to.renewed != renewed || ended || failed) {
      to.renewed = renewed;
      to.failed = std::make_shared<std::atomic<bool>>(false);
      to.opened = RealClock().Now();
      to.channel = NewChannel(address, renewed ? renewed.get() : tls, to.connect_timeout);
      to.stub = std::make_shared<grpc::GenericStub>(to.channel);
    } else if (state == GRPC_CHANNEL_TRANSIENT_FAILURE) {
      grpc::experimental::ChannelResetConnectionBackoff(to.channel.get());
    }
    return to.route(to.connect_timeout > kFirstConnectTimeout || to.host_accepts != nullptr);
  }

  const std::string client_id_;
  const std::shared_ptr<const Credentials> credentials_;
  grpc::ChannelArguments arguments_;
  std::mutex mutex_;
  Destinations destinations_;
  const std::shared_ptr<CallsUnderWay> calls_ = std::make_shared<CallsUnderWay>();
};

}  // namespace

std::unique_ptr<RpcConnector> GrpcConnector(std::string client_id, Nanos first_backoff,
                                            Nanos most_backoff,
                                            std::shared_ptr<const Credentials> credentials) {
  if (credentials == nullptr) credentials = std::make_shared<Credentials>();
  return std::make_unique<Connector>(std::move(client_id), first_backoff, most_backoff,
                                     std::move(credentials));
}

}  // namespace varve::client
