#include "server/kafka/net/connection.h"

#include <algorithm>
#include <array>
#include <utility>

#include "common/base/error.h"
#include "server/tls/handshake.h"

namespace varve::server::kafka {
namespace {

// A client with more unsent responses than this is not read from.
constexpr size_t kMaxUnsentBytes = limits::kMiB;
constexpr Nanos kMemoryRetry = 5 * kMillisecond;
// The stall timeout while the broker's memory for responses is used up.
constexpr Nanos kStallTimeoutUnderPressure = 5 * kSecond;

}  // namespace

Connection::Connection(AcceptedStream accepted, ConnectionShared& shared,
                       const std::string& advertised_address, bool external)
    : accepted_(std::move(accepted)),
      shared_(shared),
      reader_(shared.sessions->metrics.request_bytes),
      last_active_(RealClock().Now()) {
  const StreamPeer& client = accepted_.stream->peer();
  SessionPeer peer{{{client.host, client.tls, client.loopback},
                    client.certificate_name,
                    accepted_.accepted_at + kLoginTimeout.count() * kSecond},
                   advertised_address.empty() ? client.local_address : advertised_address,
                   external};
  session_ = std::make_shared<Session>(shared.sessions, accepted_.executor, std::move(peer),
                                       static_cast<SessionOutput&>(*this));
}

bool Connection::TakesRequests() const {
  return !input_ended_ && session_->ready() &&
         unsent_bytes_ <= (session_->trusted() ? kMaxUnsentBytes : 0);
}

void Connection::Pump() {
  const std::shared_ptr<Connection> self = shared_from_this();
  while (!reading_ && TakesRequests()) {
    absl::StatusOr<std::optional<SharedBytes>> frame =
        reader_.Next(session_->trusted() ? limits::kMaxRequestBytes : kMaxRequestBytesBeforeLogin);
    if (!frame.ok()) return Close(frame.status());
    if (!frame->has_value()) return Read();
    ReturnOverdraft();
    awaiting_rest_.reset();
    last_active_ = RealClock().Now();
    session_->Receive(**std::move(frame));
  }
  const absl::Status refusal = session_->refusal();
  if ((input_ended_ || !refusal.ok()) && session_->idle() && unsent_.empty()) Close(refusal);
}

bool Connection::HasMemoryToRead() {
  if (!reader_.in_large_frame() || has_overdraft_) return true;
  const size_t used = shared_.sessions->metrics.request_bytes->load();
  if (used < shared_.options.request_memory_bytes) return true;
  // Complete frames may wait for their turn, and huge ones must not pile up meanwhile.
  if (reader_.in_huge_frame() &&
      used > shared_.options.request_memory_bytes + kMaxProduceRequestBytes)
    return false;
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
    accepted_.executor->RunAt(last_active_ + kMemoryRetry, [self = shared_from_this()] {
      self->reading_ = false;
      self->Pump();
    });
    return;
  }
  if (reader_.has_partial_frame() && !awaiting_rest_) awaiting_rest_ = RealClock().Now();
  accepted_.stream->Read(reader_.Space(),
                         [self = shared_from_this()](absl::StatusOr<size_t> bytes) {
                           self->reading_ = false;
                           if (!bytes.ok()) return self->Close(bytes.status());
                           // Requests that need no response must still take effect.
                           if (*bytes == 0) return self->Drain();
                           self->shared_.sessions->metrics.bytes_received.Add(*bytes);
                           self->reader_.Commit(*bytes);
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
  std::array<std::string_view, Stream::kMaxPiecesPerWrite> pieces;
  const size_t count = std::min(unsent_.size(), pieces.size());
  for (size_t i = 0; i < count; ++i) pieces[i] = unsent_[i].bytes.view();
  accepted_.stream->Write({pieces.data(), count},
                          [self = shared_from_this()](absl::StatusOr<size_t> bytes) {
                            self->writing_ = false;
                            if (!bytes.ok() || *bytes == 0) return self->Close(bytes.status());
                            self->OnWritten(*bytes);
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

void Connection::OnTick(MonoTime now) {
  session_->CheckLogin(now);
  if (session_->closed()) return;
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
  } else if (session_->idle() && !awaiting_rest_ &&
             now - last_active_ > options.handlers.idle_timeout) {
    Close(absl::OkStatus());  // Kafka clients expect this and reconnect when they need to.
  }
}

void Connection::OnClosed(const absl::Status& why) {
  constexpr std::string_view kPage =
      "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\n"
      "This is varve's Kafka port. It does not serve HTTP; use http.address.\n";
  accepted_.stream->Close(reader_.saw_http() ? kPage : "");
  ReturnOverdraft();
  accepted_.on_closed(why);
}

}  // namespace varve::server::kafka
