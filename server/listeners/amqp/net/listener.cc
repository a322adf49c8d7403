#include "server/listeners/amqp/net/listener.h"

#include <algorithm>
#include <array>
#include <deque>
#include <optional>
#include <utility>

#include "common/base/error.h"
#include "server/listeners/amqp/linger.h"
#include "server/listeners/amqp/session.h"

namespace varve::server::amqp {
namespace {

// The shortest heartbeat timeout is a second, and a heartbeat is due after half of it.
constexpr Nanos kTick = 250 * kMillisecond;

// Moves the bytes of one session to and from its stream. Output that is produced while a write is
// in flight goes out with the next one.
class Connection final : public StreamConnection {
 public:
  Connection(AcceptedStream accepted, SessionShared& shared)
      : stream_(std::move(accepted.stream)), on_closed_(std::move(accepted.on_closed)) {
    const StreamPeer& peer = stream_->peer();
    session_ = std::make_shared<Session>(shared, std::move(accepted.executor),
                                         SessionPeer{{peer.host, peer.tls, peer.loopback},
                                                     peer.certificate_name,
                                                     accepted.accepted_at,
                                                     peer.address},
                                         [this] { Pump(); });
    stream_->GuardWrites([this] { return session_->MayWrite(); });
  }

  void Start() override { Pump(); }
  void OnTick(MonoTime now) override {
    if (!reading_ && stream_->HungUp()) session_->OnHangUp();
    if (linger_) linger_->OnTick();
    session_->OnTick(now);
    if (linger_) Pump();
  }
  void Drain() override {
    if (linger_) linger_->End();
    session_->Drain();
  }
  void Close(const absl::Status& why) override { session_->Abort(why); }

 private:
  void Pump() {
    if (closed_) return;
    if (session_->revoked() && !std::exchange(revoked_, true) &&
        (!unsent_.empty() || stream_->HasUnsentBytes())) {
      stream_->DropUnsent();
      return session_->Abort(absl::OkStatus());
    }
    if (!session_->aborted()) Write();
    if (session_->ended() && !linger_) linger_.emplace(session_->client_closes());
    if (linger_ && session_->input_ended()) linger_->End();
    if (session_->aborted() || (linger_ && linger_->over() && !writing_)) {
      closed_ = true;
      stream_->Close("");
      return on_closed_(session_->why());
    }
    Read();
  }

  void Read() {
    constexpr size_t kDiscardBytes = 16 * limits::kKiB;
    if (reading_ || (linger_ ? linger_->over() : !session_->wants_input())) return;
    reading_ = true;
    if (linger_) discarded_.resize(kDiscardBytes);
    stream_->Read(linger_ ? std::span<char>(discarded_) : session_->InputSpace(),
                  [this](const absl::StatusOr<size_t>& bytes) {
                    reading_ = false;
                    if (!linger_)
                      return bytes.ok() ? session_->OnInput(*bytes) : Close(bytes.status());
                    bytes.value_or(0) > 0 ? linger_->OnInput() : linger_->End();
                    Pump();
                  });
  }

  void Write() {
    if (writing_) return;
    for (SharedBytes& piece : session_->TakeOutput()) unsent_.push_back(std::move(piece));
    if (unsent_.empty()) return;
    writing_ = true;
    std::array<std::string_view, Stream::kMaxPiecesPerWrite> pieces;
    const size_t count = std::min(unsent_.size(), pieces.size());
    for (size_t i = 0; i < count; ++i) pieces[i] = unsent_[i].view();
    stream_->Write(std::span(pieces).first(count), [this](const absl::StatusOr<size_t>& bytes) {
      writing_ = false;
      if (!bytes.ok()) return Close(bytes.status());
      OnWritten(*bytes);
    });
  }

  void OnWritten(size_t bytes) {
    // If the client has gone, the output is dropped, so that the input that has arrived can still
    // take effect. The end of the input then ends the session.
    const bool gone = bytes == 0;
    size_t done = 0;
    while (!unsent_.empty() && (gone || done < bytes)) {
      SharedBytes& piece = unsent_.front();
      const size_t taken = gone ? piece.size() : std::min(piece.size(), bytes - done);
      done += taken;
      if (taken == piece.size())
        unsent_.pop_front();
      else
        piece = piece.Slice(taken, piece.size() - taken);
    }
    if (gone) session_->OnClientGone();
    session_->OnSent(done);
  }

  const std::shared_ptr<Stream> stream_;
  const std::function<void(const absl::Status&)> on_closed_;
  std::shared_ptr<Session> session_;
  std::deque<SharedBytes> unsent_;
  std::optional<Linger> linger_;  // once the session has ended
  std::string discarded_;
  bool reading_ = false;
  bool writing_ = false;
  bool revoked_ = false;
  bool closed_ = false;
};

// connection.start would make the client send its password, so connection.close takes its place.
bool AdviseAmqps(std::string_view* /*input*/, std::string* output) {
  const Failure failure{ReplyCode::kNotAllowed, "this port requires TLS: connect with amqps://"};
  const std::string text = failure.ReplyText();
  FrameWriter writer;
  writer.WriteMethod(0, ConnectionClose{{}, static_cast<uint16_t>(failure.code), text, 0});
  for (const SharedBytes& piece : writer.Take()) *output += piece.view();
  return true;
}

class StreamListener final : public Listener {
 public:
  StreamListener(std::unique_ptr<Acceptor> acceptor, Services services, StreamServerOptions options,
                 ChannelErrorReporter report, size_t max_body_bytes)
      : shared_{*services.queues, services.security, RealClock()} {
    shared_.gate = &services.gate;
    shared_.report_channel_error = std::move(report);
    shared_.max_body_bytes = max_body_bytes;
    AmqpMetrics& metrics = shared_.metrics;
    options.tick = kTick;
    options.explain_plaintext = AdviseAmqps;
    options.on_connection_count = [&metrics](size_t open) {
      metrics.connections = static_cast<int64_t>(open);
    };
    options.on_failed = [&metrics](const absl::Status& why) {
      (ReasonOf(why) == Reason::DEADLINE_EXCEEDED ? metrics.closed_stalled : metrics.closed_error)
          .Add();
    };
    server_ = StreamServer::Start(
        std::move(acceptor), std::move(options), [this](AcceptedStream accepted) {
          return std::make_shared<Connection>(std::move(accepted), shared_);
        });
  }

  const AmqpMetrics& metrics() const override { return shared_.metrics; }
  void Drain() override { server_->Drain(); }
  void Shutdown(Nanos grace) override { server_->Shutdown(grace); }

 private:
  SessionShared shared_;
  std::unique_ptr<StreamServer> server_;
};

}  // namespace

std::unique_ptr<Listener> Listener::Start(std::unique_ptr<Acceptor> acceptor, Services services,
                                          StreamServerOptions options, ChannelErrorReporter report,
                                          size_t max_body_bytes) {
  return std::make_unique<StreamListener>(std::move(acceptor), services, std::move(options),
                                          std::move(report), max_body_bytes);
}

}  // namespace varve::server::amqp
