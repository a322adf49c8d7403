#include "client/cli/move/source_connection.h"

#include <algorithm>
#include <span>
#include <tuple>

#include "common/amqp/lookup.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

using std::chrono::steady_clock;

constexpr uint16_t kSourceHeartbeatSeconds = 60;
constexpr std::chrono::seconds kSourceAnswerTime{30};
constexpr std::chrono::seconds kSourceLoginTime{12};  // for each step
// AMQP cannot split a content header, so RabbitMQ sends one that has outgrown frame_max as it is.
// This is its limit for a whole message.
constexpr uint32_t kMaxDeliveredFrameBytes = uint32_t{512} << 20;

std::string SourceClientProperties() {
  std::string table;
  amqp::FieldWriter out(table);
  out(std::string_view("product"), uint8_t{'S'}, amqp::LongString{"varve queue move"});
  out(std::string_view("capabilities"), uint8_t{'F'});
  // Without this, RabbitMQ answers a wrong password by closing the socket.
  out.Sized([&] { out(std::string_view("authentication_failure_close"), uint8_t{'t'}, true); });
  return table;
}

// Zero means that the broker has no limit.
template <class Int>
Int TunedLimit(Int proposed, Int own) {
  return proposed == 0 ? own : std::min(proposed, own);
}

template <class Close>
Close NormalClose() {
  Close close;
  close.reply_code = static_cast<uint16_t>(amqp::ReplyCode::kSuccess);
  return close;
}

// Zero for a frame of another type.
amqp::MethodId MethodOfFrame(const amqp::Frame& frame) {
  return frame.type == amqp::FrameType::kMethod ? amqp::MethodIdOf(frame.payload) : 0;
}

}  // namespace

Status CheckSourceName(std::string_view kind, std::string_view name) {
  if (name.size() <= amqp::kMaxShortString) return {};
  return SourceError(Reason::INVALID_CONFIG,
                     StrCat("the name of the ", kind, " has ", name.size(),
                            " bytes, and AMQP allows ", amqp::kMaxShortString),
                     "Check the name.");
}

SourceConnection::~SourceConnection() {
  if (socket_)
    std::ignore = Call<amqp::ConnectionCloseOk>(0, NormalClose<amqp::ConnectionClose>()).ok();
}

Status SourceConnection::OpenChannel(uint16_t channel) {
  if (!socket_) {
    if (Status status = Connect(); !status.ok()) return status;
  }
  if (IsOpen(channel)) return {};
  const auto opened = Call<amqp::ChannelOpenOk>(channel, amqp::ChannelOpen{});
  if (opened.ok()) open_channels_.insert(channel);
  return opened.status();
}

Status SourceConnection::CloseChannel(uint16_t channel) {
  open_channels_.erase(channel);
  return Call<amqp::ChannelCloseOk>(channel, NormalClose<amqp::ChannelClose>()).status();
}

std::string_view SourceConnection::ServerProperty(std::string_view name) const {
  return amqp::FindText({server_properties_}, name);
}

Status SourceConnection::Connect() {
  if (Status status = CheckSourceName("virtual host", address_.virtual_host); !status.ok())
    return status;
  if (Status status = LoadTlsFiles(); !status.ok()) return status;
  reader_ = {};
  writer_ = {};
  heartbeat_ = {};
  socket_.emplace(steady_clock::now() + kSourceAnswerTime);
  absl::Status connected = socket_->Connect({address_.host, address_.port});
  if (connected.ok() && address_.tls) connected = socket_->StartTls(*tls_, /*offer_http2=*/false);
  if (!connected.ok()) return SocketFailed(connected);
  patience_ = kSourceLoginTime;
  Status status = LogIn();
  patience_ = kSourceAnswerTime;
  if (!status.ok()) Disconnect();
  return status;
}

Status SourceConnection::LoadTlsFiles() {
  if (!address_.tls) return {};
  auto loaded = client::ClientTls::Load({.tls = true,
                                         .tls_ca = address_.ca_file,
                                         .tls_cert = address_.certificate_file,
                                         .tls_key = address_.key_file});
  if (!loaded.ok()) {
    return SourceError(
        Reason::TLS_FAILED,
        StrCat("the TLS files for ", Name(), " cannot be loaded: ", MessageOf(loaded.status())),
        "Give PEM files with --from-ca, --from-cert and --from-key.");
  }
  tls_ = *std::move(loaded);
  return {};
}

Status SourceConnection::LogIn() {
  writer_.WriteRaw(amqp::kProtocolHeader);
  const auto start = Await<amqp::ConnectionStart>(0);
  if (!start.ok()) return start.status();
  if (start->version_major != 0 || start->version_minor != 9)
    return Broken("it speaks another version than AMQP 0-9-1");
  if (StrCat(" ", start->mechanisms.bytes, " ").find(" PLAIN ") == std::string::npos)
    return Broken("it does not offer the login mechanism PLAIN");
  server_properties_ = start->server_properties.bytes;

  const std::string properties = SourceClientProperties();
  const std::string login = '\0' + address_.user + '\0' + address_.password;
  const auto proposed = Call<amqp::ConnectionTune>(
      0, amqp::ConnectionStartOk{{}, {properties}, "PLAIN", {login}, "en_US"});
  if (!proposed.ok()) return proposed.status();

  amqp::ConnectionTuneOk tuned;
  tuned.channel_max = TunedLimit<uint16_t>(proposed->channel_max, UINT16_MAX);
  tuned.frame_max = TunedLimit(proposed->frame_max, amqp::kMaxFrameBytes);
  tuned.heartbeat = TunedLimit(proposed->heartbeat, kSourceHeartbeatSeconds);
  Send(0, tuned);
  heartbeat_ = std::chrono::seconds(tuned.heartbeat);

  amqp::ConnectionOpen open;
  open.virtual_host = address_.virtual_host;
  return Call<amqp::ConnectionOpenOk>(0, open).status();
}

void SourceConnection::Disconnect() {
  socket_.reset();
  open_channels_.clear();
}

Status SourceConnection::Broken(std::string_view why) {
  Disconnect();
  return SourceError(Reason::UNAVAILABLE, StrCat(Name(), " failed: ", why),
                     "Check the URL of --from and the source, and run the command again.");
}

Status SourceConnection::SocketFailed(const absl::Status& why) {
  if (ReasonOf(why) != Reason::TLS_FAILED) return Broken(MessageOf(why));
  Disconnect();
  return SourceError(Reason::TLS_FAILED, StrCat(Name(), " failed: ", MessageOf(why)),
                     "Check the host name and the port, --from-ca and --from-cert.");
}

// Sends what is waiting, or else a heartbeat if one is due.
Status SourceConnection::Flush() {
  const Deadline now = steady_clock::now();
  std::vector<SharedBytes> output = writer_.Take();
  if (output.empty() && heartbeat_.count() > 0 && now >= last_sent_ + heartbeat_ / 2) {
    writer_.Write(amqp::FrameType::kHeartbeat, 0, [](amqp::FieldWriter& /*payload*/) {});
    output = writer_.Take();
  }
  socket_->set_deadline(now + patience_);
  for (const SharedBytes& bytes : output) {
    if (const absl::Status sent = socket_->Write(bytes.view()); !sent.ok())
      return SocketFailed(sent);
    last_sent_ = now;
  }
  return {};
}

// Waits for more input. False if the time is over.
Result<bool> SourceConnection::Receive(Deadline deadline) {
  const bool beats = heartbeat_.count() > 0;
  const Deadline dead = beats ? steady_clock::now() + 2 * heartbeat_ : Deadline::max();
  while (steady_clock::now() < deadline) {
    if (steady_clock::now() >= dead) return Broken("it has missed two heartbeats");
    if (Status status = Flush(); !status.ok()) return status;
    socket_->set_deadline(beats ? std::min({deadline, dead, last_sent_ + heartbeat_ / 2})
                                : deadline);
    const std::span<char> space = reader_.Space();
    const absl::StatusOr<size_t> got = socket_->ReadSome(space.data(), space.size());
    reader_.Commit(got.value_or(0));
    if (got.ok() && *got > 0) return true;
    if (got.ok()) return Broken("it closed the connection");
    if (ReasonOf(got.status()) != Reason::DEADLINE_EXCEEDED) return SocketFailed(got.status());
  }
  return false;
}

Result<bool> SourceConnection::NextFrame(uint16_t channel, Deadline deadline, amqp::Frame& frame) {
  if (!socket_) return Broken("the connection has ended");
  if (Status status = Flush(); !status.ok()) return status;
  while (true) {
    const bool is_header =
        reader_.unread().starts_with(static_cast<char>(amqp::FrameType::kHeader));
    const std::optional<amqp::Frame> next =
        reader_.Next(is_header ? kMaxDeliveredFrameBytes : amqp::kMaxFrameBytes);
    if (const amqp::MaybeFailure& failure = reader_.failure())
      return Broken("its answer is not valid AMQP 0-9-1: " + failure->text);
    if (!next) {
      if (Result<bool> came = Receive(deadline); !came.ok() || !*came) return came;
      continue;
    }
    frame = *next;
    const amqp::MethodId id = MethodOfFrame(frame);
    if (id == amqp::ConnectionClose::kId) return OnConnectionClose(frame);
    if (id == amqp::ChannelClose::kId) {
      if (Status why = OnChannelClose(frame); frame.channel == channel || !socket_) return why;
    } else if (id == amqp::ChannelFlow::kId) {
      // It pauses only publishes, and there are none.
      const auto flow = Decode<amqp::ChannelFlow>(frame.payload);
      if (!flow.ok()) return flow.status();
      if (IsOpen(frame.channel)) Send(frame.channel, amqp::ChannelFlowOk{{}, flow->flag});
    } else if (frame.channel == channel) {
      return true;
    }
  }
}

Result<amqp::Frame> SourceConnection::AwaitFrame(uint16_t channel, Deadline deadline) {
  amqp::Frame frame;
  const Result<bool> came = NextFrame(channel, deadline, frame);
  if (!came.ok()) return came.status();
  if (!*came) return Broken(StrCat("it did not answer within ", patience_.count(), " s"));
  return frame;
}

Result<std::string_view> SourceConnection::AwaitMethod(uint16_t channel,
                                                       std::initializer_list<amqp::MethodId> ids) {
  const Deadline deadline = steady_clock::now() + patience_;
  while (true) {
    const Result<amqp::Frame> frame = AwaitFrame(channel, deadline);
    if (!frame.ok()) return frame.status();
    if (std::ranges::count(ids, MethodOfFrame(*frame)) > 0) return frame->payload;
  }
}

Result<std::string_view> SourceConnection::AwaitContent(uint16_t channel, amqp::FrameType type) {
  const Result<amqp::Frame> frame = AwaitFrame(channel, steady_clock::now() + patience_);
  if (!frame.ok()) return frame.status();
  if (frame->type != type) return Broken("it interrupted a message with another frame");
  return frame->payload;
}

Status SourceConnection::OnConnectionClose(const amqp::Frame& frame) {
  const auto close = Decode<amqp::ConnectionClose>(frame.payload);
  if (!close.ok()) return close.status();
  const amqp::ReplyCode code{close->reply_code};
  const Reason reason = code == amqp::ReplyCode::kAccessRefused ? Reason::UNAUTHENTICATED
                        : code == amqp::ReplyCode::kNotAllowed  ? Reason::PERMISSION_DENIED
                                                                : Reason::UNAVAILABLE;
  Send(0, amqp::ConnectionCloseOk{});
  if (Flush().ok()) Disconnect();  // A failure has disconnected, and matters less than the reason.
  return SourceError(reason, StrCat(Name(), " closed the connection: ", close->reply_text),
                     "Check the user, the password and the virtual host of --from.");
}

Status SourceConnection::OnChannelClose(const amqp::Frame& frame) {
  const auto close = Decode<amqp::ChannelClose>(frame.payload);
  if (!close.ok()) return close.status();
  const amqp::ReplyCode code{close->reply_code};
  const Reason reason = code == amqp::ReplyCode::kNotFound         ? Reason::UNKNOWN_QUEUE
                        : code == amqp::ReplyCode::kResourceLocked ? Reason::QUEUE_LOCKED
                                                                   : Reason::QUEUE_ACCESS_REFUSED;
  open_channels_.erase(frame.channel);
  Send(frame.channel, amqp::ChannelCloseOk{});
  if (Status status = Flush(); !status.ok()) return status;
  return SourceError(reason, StrCat(Name(), " refused: ", close->reply_text),
                     "Check the queue and the user's permissions at the source.");
}

}  // namespace varve::cli
