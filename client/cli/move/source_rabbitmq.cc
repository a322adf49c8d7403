// A MessageSource on librabbitmq.
#include <amqp.h>
#include <amqp_ssl_socket.h>
#include <amqp_tcp_socket.h>
#include <sys/time.h>

#include <algorithm>
#include <charconv>
#include <limits>
#include <optional>
#include <span>
#include <string_view>
#include <utility>

#include "client/cli/move/message_source.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr amqp_channel_t kDepthChannel = 1;
constexpr amqp_channel_t kRoundChannel = 2;
constexpr int kHeartbeatSeconds = 60;
constexpr time_t kAnswerSeconds = 30;
// After this time without a delivery, other consumers have taken the rest of the round.
constexpr time_t kDeliverySeconds = 2;
constexpr uint64_t kMaxSourceBodyBytes = uint64_t{512} << 20;  // RabbitMQ's own limit

amqp_bytes_t BytesOf(std::string_view text) {
  return {text.size(), const_cast<char*>(text.data())};
}
std::string TextOf(amqp_bytes_t bytes) {
  return {static_cast<const char*>(bytes.bytes), bytes.len};
}

class RabbitSource final : public MessageSource {
 public:
  explicit RabbitSource(SourceAddress address) : address_(std::move(address)) {}
  ~RabbitSource() override {
    if (connection_) amqp_connection_close(connection_.get(), AMQP_REPLY_SUCCESS);
  }
  RabbitSource(const RabbitSource&) = delete;
  RabbitSource& operator=(const RabbitSource&) = delete;

  Result<int> RabbitMqVersion() override {
    if (Status status = OpenChannel(kDepthChannel); !status.ok()) return status;
    if (ServerProperty("product") != "RabbitMQ") return 0;
    const std::string version = ServerProperty("version");
    int major = 0;
    std::from_chars(version.data(), version.data() + version.size(), major);
    return major > 0 ? major : std::numeric_limits<int>::max();  // as of a development build
  }

  Result<SourceDepth> Depth(const std::string& queue) override {
    if (Status status = OpenChannel(kDepthChannel); !status.ok()) return status;
    const amqp_queue_declare_ok_t* const found = amqp_queue_declare(
        connection_.get(), kDepthChannel, BytesOf(queue), /*passive=*/1, 0, 0, 0, amqp_empty_table);
    if (found == nullptr) return LastFailure(kDepthChannel);
    const SourceDepth depth{found->message_count, found->consumer_count};
    amqp_maybe_release_buffers(connection_.get());
    return depth;
  }

  Status BeginRound(const std::string& queue, uint16_t count, bool subscribe) override {
    queue_ = queue;
    wanted_ = count;
    tags_.clear();
    consumer_.reset();
    if (Status status = OpenChannel(kRoundChannel); !status.ok() || !subscribe) return status;
    if (amqp_basic_qos(connection_.get(), kRoundChannel, 0, count, 0) == nullptr)
      return LastFailure(kRoundChannel);
    const amqp_basic_consume_ok_t* const started =
        amqp_basic_consume(connection_.get(), kRoundChannel, BytesOf(queue), amqp_empty_bytes, 0,
                           /*no_ack=*/0, 0, amqp_empty_table);
    if (started == nullptr) return LastFailure(kRoundChannel);
    consumer_ = TextOf(started->consumer_tag);
    return {};
  }

  Result<std::vector<MovedMessage>> Take(size_t max_bytes) override {
    std::vector<MovedMessage> messages;
    for (size_t bytes = 0; bytes < max_bytes && tags_.size() < wanted_;) {
      MovedMessage message;
      const Result<bool> arrived = consumer_ ? AwaitDelivery(message) : Get(message);
      if (!arrived.ok()) return arrived.status();
      if (!*arrived) {
        wanted_ = 0;
        break;
      }
      if (Status status = ReadContent(message); !status.ok()) return status;
      bytes += message.body.size() + message.properties.size();
      messages.push_back(std::move(message));
    }
    return messages;
  }

  Status EndRound(const std::vector<bool>& stored) override {
    if (!is_open(kRoundChannel)) return {};  // An earlier call has reported why.
    // Without the consumer, an acknowledgement brings no further message, which would have to be
    // returned and would then count against its delivery limit.
    if (consumer_ &&
        amqp_basic_cancel(connection_.get(), kRoundChannel, BytesOf(*consumer_)) == nullptr)
      return LastFailure(kRoundChannel);
    const auto first_gap =
        static_cast<size_t>(std::find(stored.begin(), stored.end(), false) - stored.begin());
    for (size_t i = 0; i < stored.size(); ++i) {
      if (!stored[i] || i + 1 < first_gap) continue;
      const int multiple = i < first_gap ? 1 : 0;
      if (const int code = amqp_basic_ack(connection_.get(), kRoundChannel, tags_[i], multiple))
        return Broken(code);
    }
    // The reply shows that the broker has taken the acknowledgements.
    const amqp_rpc_reply_t closed =
        amqp_channel_close(connection_.get(), kRoundChannel, AMQP_REPLY_SUCCESS);
    if (closed.reply_type != AMQP_RESPONSE_NORMAL) return Failure(closed, kRoundChannel);
    is_open(kRoundChannel) = false;
    return DiscardFrames();
  }

 private:
  bool& is_open(amqp_channel_t channel) {
    return channel == kDepthChannel ? depth_channel_open_ : round_channel_open_;
  }
  [[nodiscard]] std::string Name() const { return "the source " + address_.HostAndPort(); }

  [[nodiscard]] std::string ServerProperty(std::string_view name) const {
    const amqp_table_t* const table = amqp_get_server_properties(connection_.get());
    for (const amqp_table_entry_t& entry :
         std::span(table->entries, static_cast<size_t>(table->num_entries))) {
      if (TextOf(entry.key) == name && entry.value.kind == AMQP_FIELD_KIND_UTF8)
        return TextOf(entry.value.value.bytes);
    }
    return {};
  }

  Status Connect() {
    connection_.reset(amqp_new_connection());
    amqp_socket_t* const socket = address_.tls ? amqp_ssl_socket_new(connection_.get())
                                               : amqp_tcp_socket_new(connection_.get());
    if (socket == nullptr) return Broken(AMQP_STATUS_NO_MEMORY);
    if (address_.tls && !LoadTlsFiles(socket)) {
      Disconnect();
      return SourceError(Reason::TLS_FAILED, "the TLS files for " + Name() + " cannot be loaded",
                         "Give PEM files with --from-ca, --from-cert and --from-key.");
    }
    timeval patience{kAnswerSeconds, 0};
    amqp_set_rpc_timeout(connection_.get(), &patience);
    if (const int code =
            amqp_socket_open_noblock(socket, address_.host.c_str(), address_.port, &patience))
      return Broken(code);
    const amqp_rpc_reply_t login =
        amqp_login(connection_.get(), address_.virtual_host.c_str(), 0, AMQP_DEFAULT_FRAME_SIZE,
                   kHeartbeatSeconds, AMQP_SASL_METHOD_PLAIN, address_.user.c_str(),
                   address_.password.c_str());
    return login.reply_type == AMQP_RESPONSE_NORMAL ? Status() : Failure(login, 0);
  }

  // The library verifies the certificate and its host name by default.
  bool LoadTlsFiles(amqp_socket_t* socket) const {
    const char* const authorities =
        address_.ca_file.empty() ? "/etc/ssl/certs/ca-certificates.crt" : address_.ca_file.c_str();
    return amqp_ssl_socket_set_cacert(socket, authorities) == AMQP_STATUS_OK &&
           (address_.certificate_file.empty() ||
            amqp_ssl_socket_set_key(socket, address_.certificate_file.c_str(),
                                    address_.key_file.c_str()) == AMQP_STATUS_OK);
  }

  void Disconnect() {
    connection_.reset();
    depth_channel_open_ = round_channel_open_ = false;
  }

  Status OpenChannel(amqp_channel_t channel) {
    if (!connection_) {
      if (Status status = Connect(); !status.ok()) return status;
    }
    if (is_open(channel)) return {};
    if (amqp_channel_open(connection_.get(), channel) == nullptr) return LastFailure(channel);
    is_open(channel) = true;
    return {};
  }

  // Frames that the library has put aside while it waited for a reply.
  Status DiscardFrames() {
    while (amqp_frames_enqueued(connection_.get()) != 0) {
      amqp_frame_t frame;
      if (const int code = amqp_simple_wait_frame(connection_.get(), &frame)) return Broken(code);
    }
    amqp_maybe_release_buffers(connection_.get());
    return {};
  }

  Status Broken(int code) {
    Disconnect();
    const std::string what = Name() + " failed: " + amqp_error_string2(code);
    if (code == AMQP_STATUS_SSL_PEER_VERIFY_FAILED ||
        code == AMQP_STATUS_SSL_HOSTNAME_VERIFY_FAILED)
      return SourceError(Reason::TLS_FAILED, what, "Check the host name and --from-ca.");
    return SourceError(Reason::UNAVAILABLE, what,
                       "Check the URL of --from and the source, and run the command again.");
  }

  Status LastFailure(amqp_channel_t channel) {
    return Failure(amqp_get_rpc_reply(connection_.get()), channel);
  }
  Status Failure(const amqp_rpc_reply_t& reply, amqp_channel_t channel) {
    if (reply.reply_type == AMQP_RESPONSE_SERVER_EXCEPTION) return Closed(reply.reply, channel);
    return Broken(reply.library_error);
  }

  // The broker has sent `method` where another one was expected.
  Status Closed(const amqp_method_t& method, amqp_channel_t channel) {
    if (method.id == AMQP_CONNECTION_CLOSE_METHOD) {
      const auto* const close = static_cast<const amqp_connection_close_t*>(method.decoded);
      const Reason reason = close->reply_code == AMQP_ACCESS_REFUSED ? Reason::UNAUTHENTICATED
                            : close->reply_code == AMQP_NOT_ALLOWED  ? Reason::PERMISSION_DENIED
                                                                     : Reason::UNAVAILABLE;
      Status why =
          SourceError(reason, Name() + " closed the connection: " + TextOf(close->reply_text),
                      "Check the user, the password and the virtual host of --from.");
      Disconnect();
      return why;
    }
    if (method.id != AMQP_CHANNEL_CLOSE_METHOD) return Broken(AMQP_STATUS_WRONG_METHOD);
    const auto* const close = static_cast<const amqp_channel_close_t*>(method.decoded);
    const std::string what = Name() + " refused: " + TextOf(close->reply_text);
    const Reason reason = close->reply_code == AMQP_NOT_FOUND ? Reason::UNKNOWN_QUEUE
                          : close->reply_code == AMQP_RESOURCE_LOCKED
                              ? Reason::QUEUE_LOCKED
                              : Reason::QUEUE_ACCESS_REFUSED;
    is_open(channel) = false;
    amqp_channel_close_ok_t answer{};
    if (const int code =
            amqp_send_method(connection_.get(), channel, AMQP_CHANNEL_CLOSE_OK_METHOD, &answer))
      return Broken(code);
    return SourceError(reason, what, "Check the queue and the user's permissions at the source.");
  }

  // False if the time is over. Frames for the connection that change nothing here are passed over.
  Result<bool> NextFrame(time_t seconds, amqp_frame_t& frame) {
    while (true) {
      timeval patience{seconds, 0};
      const int code = amqp_simple_wait_frame_noblock(connection_.get(), &frame, &patience);
      if (code == AMQP_STATUS_TIMEOUT) return false;
      if (code != AMQP_STATUS_OK) return Broken(code);
      if (frame.channel == kRoundChannel) return true;
      if (frame.frame_type == AMQP_FRAME_METHOD &&
          frame.payload.method.id == AMQP_CONNECTION_CLOSE_METHOD)
        return Closed(frame.payload.method, 0);
    }
  }

  template <class Method>
  bool Arrived(const amqp_method_t& method, MovedMessage& message) {
    const auto* const delivery = static_cast<const Method*>(method.decoded);
    tags_.push_back(delivery->delivery_tag);
    message.exchange = TextOf(delivery->exchange);
    message.routing_key = TextOf(delivery->routing_key);
    return true;
  }

  Result<bool> AwaitDelivery(MovedMessage& message) {
    amqp_frame_t frame;
    if (Result<bool> came = NextFrame(kDeliverySeconds, frame); !came.ok() || !*came) return came;
    if (frame.frame_type != AMQP_FRAME_METHOD) return Broken(AMQP_STATUS_BAD_AMQP_DATA);
    const amqp_method_t& method = frame.payload.method;
    if (method.id == AMQP_BASIC_CANCEL_METHOD) return false;
    if (method.id != AMQP_BASIC_DELIVER_METHOD) return Closed(method, kRoundChannel);
    return Arrived<amqp_basic_deliver_t>(method, message);
  }

  Result<bool> Get(MovedMessage& message) {
    const amqp_rpc_reply_t got =
        amqp_basic_get(connection_.get(), kRoundChannel, BytesOf(queue_), /*no_ack=*/0);
    if (got.reply_type != AMQP_RESPONSE_NORMAL) return Failure(got, kRoundChannel);
    return got.reply.id == AMQP_BASIC_GET_OK_METHOD &&
           Arrived<amqp_basic_get_ok_t>(got.reply, message);
  }

  Status ContentFrame(uint8_t type, amqp_frame_t& frame) {
    const Result<bool> came = NextFrame(kAnswerSeconds, frame);
    if (!came.ok()) return came.status();
    if (!*came) return Broken(AMQP_STATUS_TIMEOUT);
    return frame.frame_type == type ? Status() : Broken(AMQP_STATUS_BAD_AMQP_DATA);
  }

  Status ReadContent(MovedMessage& message) {
    amqp_frame_t frame;
    if (Status status = ContentFrame(AMQP_FRAME_HEADER, frame); !status.ok()) return status;
    message.properties = TextOf(frame.payload.properties.raw);
    const uint64_t size = frame.payload.properties.body_size;
    if (size > kMaxSourceBodyBytes) return Broken(AMQP_STATUS_BAD_AMQP_DATA);
    while (message.body.size() < size) {
      if (Status status = ContentFrame(AMQP_FRAME_BODY, frame); !status.ok()) return status;
      message.body += TextOf(frame.payload.body_fragment);
    }
    amqp_maybe_release_buffers(connection_.get());
    return message.body.size() == size ? Status() : Broken(AMQP_STATUS_BAD_AMQP_DATA);
  }

  const SourceAddress address_;
  std::unique_ptr<amqp_connection_state_t_, int (*)(amqp_connection_state_t)> connection_{
      nullptr, &amqp_destroy_connection};
  bool depth_channel_open_ = false;
  bool round_channel_open_ = false;
  // The current round.
  std::string queue_;
  size_t wanted_ = 0;
  std::optional<std::string> consumer_;
  std::vector<uint64_t> tags_;
};

}  // namespace

Result<std::unique_ptr<MessageSource>> OpenMessageSource(const SourceAddress& address) {
  return std::unique_ptr<MessageSource>(std::make_unique<RabbitSource>(address));
}

}  // namespace varve::cli
