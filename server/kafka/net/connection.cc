#include "server/kafka/net/connection.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/host_port.h"

namespace varve::server::kafka {
namespace {

// A client with more unsent responses than this is not read from.
constexpr size_t kMaxUnsentBytes = limits::kMiB;
// The most buffers that Asio passes to one system call.
constexpr size_t kMaxPiecesPerWrite = 64;
constexpr Nanos kMemoryRetry = 5 * kMillisecond;
// The stall timeout while the broker's memory for responses is used up.
constexpr Nanos kStallTimeoutUnderPressure = 5 * kSecond;

std::string HostOf(const asio::ip::tcp::endpoint& endpoint) {
  const asio::ip::address address = endpoint.address();
  if (address.is_v6() && address.to_v6().is_v4_mapped())
    return asio::ip::make_address_v4(asio::ip::v4_mapped, address.to_v6()).to_string();
  return address.to_string();
}

}  // namespace

Connection::Connection(asio::ip::tcp::socket socket, std::shared_ptr<Executor> executor,
                       ConnectionShared& shared, OnClosedHandler on_closed)
    : socket_(std::move(socket)),
      executor_(std::move(executor)),
      shared_(shared),
      on_closed_(std::move(on_closed)),
      reader_(shared.sessions->metrics.request_bytes),
      last_active_(RealClock().Now()) {
  asio::error_code ignored;  // If the client has gone already, the first read says so.
  const asio::ip::tcp::endpoint remote = socket_.remote_endpoint(ignored);
  const asio::ip::tcp::endpoint local = socket_.local_endpoint(ignored);
  client_ = FormatHostPort(HostOf(remote), remote.port());
  SessionPeer peer{HostOf(remote), shared.options.advertised_address};
  if (peer.advertised_address.empty())
    peer.advertised_address = FormatHostPort(HostOf(local), local.port());
  session_ = std::make_shared<Session>(shared.sessions, executor_, std::move(peer),
                                       static_cast<SessionOutput&>(*this));
}

bool Connection::TakesRequests() const {
  return !input_ended_ && session_->ready() && unsent_bytes_ <= kMaxUnsentBytes;
}

void Connection::Pump() {
  const std::shared_ptr<Connection> self = shared_from_this();
  while (!reading_ && TakesRequests()) {
    absl::StatusOr<std::optional<SharedBytes>> frame = reader_.Next();
    if (!frame.ok()) return Close(frame.status());
    if (!frame->has_value()) return Read();
    ReturnOverdraft();
    awaiting_rest_.reset();
    last_active_ = RealClock().Now();
    session_->Receive(**std::move(frame));
  }
  if (input_ended_ && session_->idle() && unsent_.empty()) Close(absl::OkStatus());
}

bool Connection::HasMemoryToRead() {
  if (!reader_.in_large_frame() || has_overdraft_) return true;
  if (shared_.sessions->metrics.request_bytes->load() < shared_.options.request_memory_bytes)
    return true;
  has_overdraft_ = !shared_.overdraft.exchange(true);
  return has_overdraft_;
}

void Connection::ReturnOverdraft() {
  if (std::exchange(has_overdraft_, false)) shared_.overdraft = false;
}

void Connection::Read() {
  reading_ = true;
  if (!HasMemoryToRead()) {
    awaiting_rest_.reset();  // The delay is not the client's fault.
    last_active_ = RealClock().Now();
    executor_->RunAt(last_active_ + kMemoryRetry, [self = shared_from_this()] {
      self->reading_ = false;
      self->Pump();
    });
    return;
  }
  if (reader_.has_partial_frame() && !awaiting_rest_) awaiting_rest_ = RealClock().Now();
  const std::span<char> space = reader_.Space();
  socket_.async_read_some(asio::buffer(space.data(), space.size()),
                          [self = shared_from_this()](const asio::error_code& error, size_t bytes) {
                            self->reading_ = false;
                            if (self->session_->closed()) return;
                            // Requests that need no response must still take effect.
                            if (error) return self->Drain();
                            self->shared_.sessions->metrics.bytes_received.Add(bytes);
                            self->reader_.Commit(bytes);
                            self->Pump();
                          });
}

void Connection::Drain() {
  input_ended_ = true;
  awaiting_rest_.reset();
  ReturnOverdraft();
  session_->EndLongPolls();
  Pump();
}

void Connection::Send(std::vector<SharedBytes> frame, MemoryPermit memory) {
  if (unsent_.empty()) last_written_ = RealClock().Now();
  for (SharedBytes& piece : frame) {
    unsent_bytes_ += piece.size();
    unsent_.push_back({std::move(piece), {}});
  }
  unsent_.back().memory = std::move(memory);
  Write();
}

void Connection::Write() {
  if (unsent_.empty() || std::exchange(writing_, true)) return;
  std::vector<asio::const_buffer> buffers;
  for (size_t i = 0; i < std::min(unsent_.size(), kMaxPiecesPerWrite); ++i)
    buffers.emplace_back(unsent_[i].bytes.view().data(), unsent_[i].bytes.size());
  socket_.async_write_some(
      buffers, [self = shared_from_this()](const asio::error_code& error, size_t bytes) {
        self->writing_ = false;
        if (self->session_->closed()) return;
        if (error) return self->Close(absl::OkStatus());
        self->OnWritten(bytes);
      });
}

void Connection::OnWritten(size_t bytes) {
  shared_.sessions->metrics.bytes_sent.Add(bytes);
  last_active_ = last_written_ = RealClock().Now();
  unsent_bytes_ -= bytes;
  while (!unsent_.empty() && unsent_.front().bytes.size() <= bytes) {
    bytes -= unsent_.front().bytes.size();
    unsent_.pop_front();
  }
  if (bytes > 0) {
    SharedBytes& piece = unsent_.front().bytes;
    piece = piece.Slice(bytes, piece.size() - bytes);
  }
  Write();
  Pump();
}

void Connection::CheckTimeouts(MonoTime now) {
  const ListenerOptions& options = shared_.options;
  if (awaiting_rest_ && now - *awaiting_rest_ > options.stall_timeout)
    return Close(MakeError(Reason::DEADLINE_EXCEEDED, "the client did not finish a request within ",
                           options.stall_timeout / kMillisecond, " ms"));
  if (!unsent_.empty()) {
    const Gate& gate = shared_.sessions->services.gate;
    const bool pressure =
        gate.memory_used(MemoryUse::kReplies) > gate.memory_limit(MemoryUse::kReplies);
    const Nanos limit = pressure ? std::min(options.stall_timeout, kStallTimeoutUnderPressure)
                                 : options.stall_timeout;
    if (now - last_written_ > limit)
      Close(MakeError(Reason::DEADLINE_EXCEEDED, "the client has read no response for ",
                      limit / kMillisecond, " ms"));
  } else if (session_->idle() && !awaiting_rest_ && now - last_active_ > options.idle_timeout) {
    Close(absl::OkStatus());  // Kafka clients expect this and reconnect when they need to.
  }
}

void Connection::OnClosed(const absl::Status& why) {
  asio::error_code ignored;
  if (reader_.saw_http()) {
    constexpr std::string_view kPage =
        "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\n"
        "This is varve's Kafka port. It does not serve HTTP; use http.address.\n";
    std::ignore = socket_.non_blocking(true, ignored);
    socket_.write_some(asio::buffer(kPage), ignored);
  }
  std::ignore = socket_.close(ignored);
  ReturnOverdraft();
  // The owner drops its reference, while the session or a handler may still be on the stack.
  executor_->Post([self = shared_from_this()] {});
  on_closed_(*this, why);
}

}  // namespace varve::server::kafka
