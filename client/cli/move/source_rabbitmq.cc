// A MessageSource on librabbitmq.
#include <amqp.h>
#include <amqp_ssl_socket.h>
#include <amqp_tcp_socket.h>
#include <sys/time.h>

#include <algorithm>
#include <charconv>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <utility>

#include "client/cli/move/message_source.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr amqp_channel_t kDepthChannel = 1;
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
    SourceDepth depth{found->message_count, found->consumer_count};
    if (Status status = DiscardFrames(); !status.ok()) return status;
    if (const auto kept = keepers_.find(queue); kept != keepers_.end())
      depth.kept = kept->second.messages;
    return depth;
  }

  Status BeginRound(const std::string& queue, uint16_t count, bool subscribe) override {
    queue_ = queue;
    wanted_ = count;
    tags_.clear();
    ids_.clear();
    consumer_.reset();
    round_channel_ = ChannelFor(queue);
    if (Status status = OpenChannel(round_channel_); !status.ok() || !subscribe) return status;
    if (amqp_basic_qos(connection_.get(), round_channel_, 0, count, 0) == nullptr)
      return LastFailure(round_channel_);
    const amqp_basic_consume_ok_t* const started =
        amqp_basic_consume(connection_.get(), round_channel_, BytesOf(queue), amqp_empty_bytes, 0,
                           /*no_ack=*/0, 0, amqp_empty_table);
    if (started == nullptr) return LastFailure(round_channel_);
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

  [[nodiscard]] std::string IdOf(size_t index) const override { return ids_.at(index); }

  Status EndRound(const std::vector<MessageFate>& fates) override {
    if (!open_channels_.contains(round_channel_)) return {};  // An earlier call has reported why.
    // Without the consumer, an acknowledgement brings no further message, which would have to be
    // returned and would then count against its delivery limit.
    if (consumer_ &&
        amqp_basic_cancel(connection_.get(), round_channel_, BytesOf(*consumer_)) == nullptr)
      return LastFailure(round_channel_);
    const auto kept = static_cast<size_t>(std::ranges::count(fates, MessageFate::kKept));
    const auto stored = static_cast<size_t>(std::ranges::count(fates, MessageFate::kStored));
    const bool keeps = kept > 0 || keepers_.contains(queue_);
    // One acknowledgement covers everything before it, so it must not follow a kept message.
    const int multiple = !keeps && stored == fates.size() ? 1 : 0;
    for (size_t i = 0; i < fates.size(); ++i) {
      if (fates[i] != MessageFate::kStored || (multiple != 0 && i + 1 < stored)) continue;
      if (const int code = amqp_basic_ack(connection_.get(), round_channel_, tags_[i], multiple))
        return Broken(code);
    }
    // If a consumer's round has ended early, late deliveries may have to be returned.
    const bool returns = kept + stored < tags_.size() || (consumer_ && wanted_ == 0);
    // Either reply shows that the broker has taken the acknowledgements.
    if (keeps && !returns) {
      keepers_.try_emplace(queue_, Keeper{round_channel_}).first->second.messages += kept;
      if (amqp_queue_declare(connection_.get(), round_channel_, BytesOf(queue_), /*passive=*/1, 0,
                             0, 0, amqp_empty_table) == nullptr)
        return LastFailure(round_channel_);
      return DiscardFrames();
    }
    const amqp_rpc_reply_t closed =
        amqp_channel_close(connection_.get(), round_channel_, AMQP_REPLY_SUCCESS);
    if (closed.reply_type != AMQP_RESPONSE_NORMAL) return Failure(closed, round_channel_);
    Forget(round_channel_);
    return DiscardFrames();
  }

 private:
  // A channel that stays open, because it holds the kept messages of one queue.
  struct Keeper {
    amqp_channel_t channel = 0;
    uint64_t messages = 0;
  };

  [[nodiscard]] amqp_channel_t ChannelFor(const std::string& queue) const {
    if (const auto kept = keepers_.find(queue); kept != keepers_.end()) return kept->second.channel;
    amqp_channel_t unused = kDepthChannel + 1;
    while (open_channels_.contains(unused)) ++unused;
    return unused;
  }
  void Forget(amqp_channel_t channel) {
    open_channels_.erase(channel);
    std::erase_if(keepers_, [channel](const auto& each) { return each.second.channel == channel; });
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
    open_channels_.clear();
    keepers_.clear();
  }

  Status OpenChannel(amqp_channel_t channel) {
    if (!connection_) {
      if (Status status = Connect(); !status.ok()) return status;
    }
    if (open_channels_.contains(channel)) return {};
    if (amqp_channel_open(connection_.get(), channel) == nullptr) return LastFailure(channel);
    open_channels_.insert(channel);
    return {};
  }

  // Frames that the library has put aside while it waited for a reply.
  Status DiscardFrames() {
    while (amqp_frames_enqueued(connection_.get()) != 0) {
      amqp_frame_t frame;
      if (const int code = amqp_simple_wait_frame(connection_.get(), &frame)) return Broken(code);
      if (Status status = NoteClosing(frame); !status.ok()) return status;
    }
    amqp_maybe_release_buffers(connection_.get());
    return {};
  }

  // The broker closes a keeper's channel after its consumer timeout, which only returns the
  // messages.
  Status NoteClosing(const amqp_frame_t& frame) {
    if (frame.frame_type != AMQP_FRAME_METHOD) return {};
    const amqp_method_t& method = frame.payload.method;
    if (method.id != AMQP_CHANNEL_CLOSE_METHOD && method.id != AMQP_CONNECTION_CLOSE_METHOD)
      return {};
    Status why = Closed(method, frame.channel);
    return connection_ ? Status() : why;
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
    Forget(channel);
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
      if (frame.channel == round_channel_) return true;
      if (Status status = NoteClosing(frame); !status.ok()) return status;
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
    if (method.id != AMQP_BASIC_DELIVER_METHOD) return Closed(method, round_channel_);
    return Arrived<amqp_basic_deliver_t>(method, message);
  }

  Result<bool> Get(MovedMessage& message) {
    const amqp_rpc_reply_t got =
        amqp_basic_get(connection_.get(), round_channel_, BytesOf(queue_), /*no_ack=*/0);
    if (got.reply_type != AMQP_RESPONSE_NORMAL) return Failure(got, round_channel_);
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
    const auto* const decoded =
        static_cast<const amqp_basic_properties_t*>(frame.payload.properties.decoded);
    const bool has_id = frame.payload.properties.class_id == AMQP_BASIC_CLASS &&
                        (decoded->_flags & AMQP_BASIC_MESSAGE_ID_FLAG) != 0;
    ids_.push_back(has_id ? TextOf(decoded->message_id) : "");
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
  std::set<amqp_channel_t> open_channels_;
  std::map<std::string, Keeper> keepers_;  // by queue
  // The current round.
  amqp_channel_t round_channel_ = 0;
  std::string queue_;
  size_t wanted_ = 0;
  std::optional<std::string> consumer_;
  std::vector<uint64_t> tags_;
  std::vector<std::string> ids_;
};

}  // namespace

Result<std::unique_ptr<MessageSource>> OpenMessageSource(const SourceAddress& address) {
  return std::unique_ptr<MessageSource>(std::make_unique<RabbitSource>(address));
}

}  // namespace varve::cli
