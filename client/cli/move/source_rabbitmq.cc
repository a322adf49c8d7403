// A MessageSource that speaks AMQP 0-9-1.
#include <algorithm>
#include <charconv>
#include <chrono>
#include <limits>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "client/cli/move/message_source.h"
#include "client/cli/move/source_connection.h"
#include "common/amqp/lookup.h"

namespace varve::cli {
namespace {

constexpr uint16_t kDepthChannel = 1;
// After this time without a delivery, other consumers have taken the rest of the round.
constexpr std::chrono::seconds kDeliveryTime{2};
constexpr uint64_t kMaxSourceBodyBytes = uint64_t{512} << 20;  // RabbitMQ's own limit

class RabbitSource final : public MessageSource {
 public:
  explicit RabbitSource(SourceAddress address) : connection_(std::move(address)) {}

  Result<int> RabbitMqVersion() override {
    if (Status status = connection_.OpenChannel(kDepthChannel); !status.ok()) return status;
    if (connection_.ServerProperty("product") != "RabbitMQ") return 0;
    const std::string version(connection_.ServerProperty("version"));
    int major = 0;
    std::from_chars(version.data(), version.data() + version.size(), major);
    return major > 0 ? major : std::numeric_limits<int>::max();  // as of a development build
  }

  Result<SourceDepth> Depth(const std::string& queue) override {
    if (Status status = CheckSourceName("queue", queue); !status.ok()) return status;
    if (Status status = connection_.OpenChannel(kDepthChannel); !status.ok()) return status;
    const Result<amqp::QueueDeclareOk> found = LookAt(kDepthChannel, queue);
    if (!found.ok()) return found.status();
    SourceDepth depth{found->message_count, found->consumer_count};
    ForgetClosedKeepers();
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
    ForgetClosedKeepers();
    round_channel_ = ChannelFor(queue);
    if (Status status = CheckSourceName("queue", queue); !status.ok()) return status;
    if (Status status = connection_.OpenChannel(round_channel_); !status.ok()) return status;
    if (!subscribe) return {};
    amqp::BasicQos qos;
    qos.prefetch_count = count;
    const auto limited = connection_.Call<amqp::BasicQosOk>(round_channel_, qos);
    if (!limited.ok()) return limited.status();
    amqp::BasicConsume consume;
    consume.queue = queue;
    const auto started = connection_.Call<amqp::BasicConsumeOk>(round_channel_, consume);
    if (!started.ok()) return started.status();
    consumer_ = started->text;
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
    if (!connection_.IsOpen(round_channel_)) return {};  // An earlier call has reported why.
    // Without the consumer, an acknowledgement brings no further message, which would have to be
    // returned and would then count against its delivery limit.
    if (consumer_) {
      amqp::BasicCancel cancel;
      cancel.consumer_tag = *consumer_;
      const auto cancelled = connection_.Call<amqp::BasicCancelOk>(round_channel_, cancel);
      if (!cancelled.ok()) return cancelled.status();
    }
    const auto kept = static_cast<size_t>(std::ranges::count(fates, MessageFate::kKept));
    const auto stored = static_cast<size_t>(std::ranges::count(fates, MessageFate::kStored));
    const bool keeps = kept > 0 || keepers_.contains(queue_);
    // One acknowledgement covers everything before it, so all of the channel's deliveries up to
    // that one must have been stored. Tags count from 1.
    const bool multiple = stored > 0 && stored == fates.size() && tags_[stored - 1] == stored;
    for (size_t i = multiple ? stored - 1 : 0; i < fates.size(); ++i) {
      if (fates[i] == MessageFate::kStored)
        connection_.Send(round_channel_, amqp::BasicAck{{}, tags_[i], multiple});
    }
    // If a consumer's round has ended early, late deliveries may have to be returned.
    const bool returns = kept + stored < tags_.size() || (consumer_ && wanted_ == 0);
    // Either reply shows that the broker has taken the acknowledgements.
    if (!keeps || returns) return connection_.CloseChannel(round_channel_);
    keepers_.try_emplace(queue_, Keeper{round_channel_}).first->second.messages += kept;
    return LookAt(round_channel_, queue_).status();
  }

 private:
  // A channel that stays open, because it holds the kept messages of one queue.
  struct Keeper {
    uint16_t channel = 0;
    uint64_t messages = 0;
  };

  [[nodiscard]] uint16_t ChannelFor(const std::string& queue) const {
    if (const auto kept = keepers_.find(queue); kept != keepers_.end()) return kept->second.channel;
    uint16_t unused = kDepthChannel + 1;
    while (connection_.IsOpen(unused)) ++unused;
    return unused;
  }

  // The broker also closes a keeper's channel after its consumer timeout, which only returns the
  // messages.
  void ForgetClosedKeepers() {
    std::erase_if(keepers_,
                  [this](const auto& each) { return !connection_.IsOpen(each.second.channel); });
  }

  Result<amqp::QueueDeclareOk> LookAt(uint16_t channel, const std::string& queue) {
    amqp::QueueDeclare declare;
    declare.queue = queue;
    declare.passive = true;
    return connection_.Call<amqp::QueueDeclareOk>(channel, declare);
  }

  template <class Delivery>
  Result<bool> Arrived(std::string_view method, MovedMessage& message) {
    const Result<Delivery> delivery = connection_.Decode<Delivery>(method);
    if (!delivery.ok()) return delivery.status();
    tags_.push_back(delivery->delivery_tag);
    message.exchange = delivery->exchange;
    message.routing_key = delivery->routing_key;
    return true;
  }

  Result<bool> AwaitDelivery(MovedMessage& message) {
    amqp::Frame frame;
    const auto deadline = std::chrono::steady_clock::now() + kDeliveryTime;
    if (Result<bool> came = connection_.NextFrame(round_channel_, deadline, frame);
        !came.ok() || !*came)
      return came;
    if (frame.type != amqp::FrameType::kMethod)
      return connection_.Broken("it sent content without a delivery");
    if (amqp::MethodIdOf(frame.payload) == amqp::BasicCancel::kId) return false;
    return Arrived<amqp::BasicDeliver>(frame.payload, message);
  }

  Result<bool> Get(MovedMessage& message) {
    amqp::BasicGet get;
    get.queue = queue_;
    connection_.Send(round_channel_, get);
    const Result<std::string_view> got =
        connection_.AwaitMethod(round_channel_, {amqp::BasicGetOk::kId, amqp::BasicGetEmpty::kId});
    if (!got.ok()) return got.status();
    if (amqp::MethodIdOf(*got) == amqp::BasicGetEmpty::kId) return false;
    return Arrived<amqp::BasicGetOk>(*got, message);
  }

  // The properties stay encoded, so every field arrives as it was.
  Status ReadContent(MovedMessage& message) {
    const auto frame = connection_.AwaitContent(round_channel_, amqp::FrameType::kHeader);
    if (!frame.ok()) return frame.status();
    const std::optional<amqp::ContentHeader> header = amqp::SplitContentHeader(*frame);
    if (!header) return connection_.Broken("it sent a malformed content header");
    message.properties = header->properties;
    ids_.emplace_back(amqp::FindMessageId(header->properties));
    const uint64_t size = header->body_size;
    if (size > kMaxSourceBodyBytes)
      return connection_.Broken("it announced a body of more than 512 MiB");
    while (message.body.size() < size) {
      const auto part = connection_.AwaitContent(round_channel_, amqp::FrameType::kBody);
      if (!part.ok()) return part.status();
      message.body += *part;
    }
    if (message.body.size() == size) return {};
    return connection_.Broken("it sent a longer body than it announced");
  }

  SourceConnection connection_;
  std::map<std::string, Keeper> keepers_;  // by queue
  // The current round.
  uint16_t round_channel_ = 0;
  std::string queue_;
  size_t wanted_ = 0;
  std::optional<std::string> consumer_;
  std::vector<uint64_t> tags_;
  std::vector<std::string> ids_;
};

}  // namespace

std::unique_ptr<MessageSource> OpenMessageSource(const SourceAddress& address) {
  return std::make_unique<RabbitSource>(address);
}

}  // namespace varve::cli
