#include "server/listeners/kafka/net/connection.h"

#include <algorithm>
#include <array>
#include <utility>

#include "common/base/error.h"
#include "server/net/tls/handshake.h"

namespace varve::server::kafka {
namespace {

// A client with more unsent responses than this is not read from.
constexpr size_t kMaxUnsentBytes = limits::kMiB;

}  // namespace

Connection::Connection(AcceptedStream accepted, ConnectionShared& shared,
                       const std::string& advertised_address, bool external)
    : accepted_(std::move(accepted)),
      shared_(shared),
      reader_(shared.sessions->metrics.request_bytes),
      memory_(
          &shared.sessions->services.gate, [this] { return session_->tenant(); },
          [this] {
            accepted_.executor->Post([weak = weak_from_this()] {
              if (const auto self = weak.lock()) self->Pump();
            });
          }),
      last_active_(RealClock().Now()) {
  const StreamPeer& client = accepted_.stream->peer();
  SessionPeer peer{{{client.host, client.tls, client.loopback, external},
                    client.certificate_name,
                    accepted_.accepted_at + kLoginTimeout.count() * kSecond},
                   advertised_address.empty() ? client.local_address : advertised_address,
                   client.address};
  session_ = std::make_shared<Session>(shared.sessions, accepted_.executor, std::move(peer),
                                       static_cast<SessionOutput&>(*this));
  memory_.ShowIn(session_->share());
}

bool Connection::TakesRequests() const {
  if (input_ended_ || !session_->ready()) return false;
  const Gate& gate = shared_.sessions->services.gate;
  const bool ample =
      gate.memory_used(MemoryUse::kReplies) <= gate.memory_limit(MemoryUse::kReplies);
  return unsent_bytes_ <= (ample && session_->trusted() ? kMaxUnsentBytes : 0);
}

void Connection::Pump() {
  const std::shared_ptr<Connection> self = shared_from_this();
  while (!reading_ && TakesRequests()) {
    absl::StatusOr<std::optional<SharedBytes>> frame =
        reader_.Next(session_->trusted() ? limits::kMaxRequestBytes : kMaxRequestBytesBeforeLogin);
    if (!frame.ok()) return Close(frame.status());
    if (!frame->has_value()) return Read();
    awaiting_rest_.reset();
    last_active_ = RealClock().Now();
    session_->Receive(**std::move(frame));
  }
  UpdateMemory();
  const absl::Status refusal = session_->refusal();
  if ((input_ended_ || !refusal.ok()) && session_->idle() && unsent_.empty()) Close(refusal);
}

size_t Connection::UpdateMemory() {
  InputLevel level = reader_.level();
  const bool wanted = TakesRequests() && !session_->holds_back();
  if (!wanted) level.missing = 0;
  const size_t allowed = memory_.Allowance(level);
  if (hung_up_) return SIZE_MAX;
  return wanted ? allowed : 0;
}

void Connection::Read() {
  const size_t allowed = UpdateMemory();
  if (reader_.in_large_frame() && allowed == 0) {
    awaiting_rest_.reset();  // The delay is not the client's fault.
    last_active_ = RealClock().Now();
    return;
  }
  reading_ = true;
  std::span<char> space = reader_.Space();
  if (reader_.in_large_frame()) space = space.first(std::min(space.size(), allowed));
  if (reader_.has_partial_frame() && !awaiting_rest_) awaiting_rest_ = RealClock().Now();
  accepted_.stream->Read(space, [self = shared_from_this()](absl::StatusOr<size_t> bytes) {
    self->reading_ = false;
    if (!bytes.ok()) return self->Close(bytes.status());
    // Requests that need no response must still take effect.
    if (*bytes == 0) return self->Drain();
    self->shared_.sessions->metrics.bytes_received.Add(*bytes);
    self->reader_.Commit(*bytes);
    self->progress_.received += *bytes;
    self->Pump();
  });
}

void Connection::Drain() {
  input_ended_ = true;
  awaiting_rest_.reset();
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
  progress_.sent += bytes;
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
  if (reader_.in_large_frame() && !reading_ && !session_->closed())
    hung_up_ = accepted_.stream->HungUp();
  if (reader_.level().held() > 0) Pump();  // A frame may have been freed without an event.
  if (session_->closed()) return;
  progress_.unsent = unsent_bytes_;
  progress_.awaits_client =
      reader_.in_large_frame() ? reading_ || !unsent_.empty() : session_->holds_back();
  if (const absl::Status fair = memory_.Check(now, progress_); !fair.ok()) return Close(fair);
  const ListenerOptions& options = shared_.options;
  if (awaiting_rest_ && now - *awaiting_rest_ > options.stall_timeout)
    return Close(MakeError(Reason::DEADLINE_EXCEEDED, "the client did not finish a request within ",
                           options.stall_timeout / kMillisecond, " ms"));
  if (!unsent_.empty()) {
    if (now - last_written_ > options.stall_timeout)
      Close(MakeError(Reason::DEADLINE_EXCEEDED, "the client has read no response for ",
                      options.stall_timeout / kMillisecond, " ms"));
  } else if (session_->idle() && !awaiting_rest_ && now > session_->kept_open_until() &&
             now - last_active_ > options.handlers.idle_timeout) {
    Close(absl::OkStatus());  // Kafka clients expect this and reconnect when they need to.
  }
}

void Connection::OnClosed(const absl::Status& why) {
  constexpr std::string_view kPage =
      "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\n"
      "This is varve's Kafka port. It does not serve HTTP; use http.address.\n";
  accepted_.stream->Close(reader_.saw_http() ? kPage : "");
  memory_.Close();
  accepted_.on_closed(why);
}

}  // namespace varve::server::kafka
