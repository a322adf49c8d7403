// Publishing to an exchange, and getting messages from a queue
#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/escaping.h"
#include "common/base/text.h"
#include "server/api/unsafe_write.h"
#include "server/listeners/management/route.h"

namespace varve::server::management {
namespace {

constexpr int64_t kMaxGetCount = 1000;
// A get asks for no further messages once it has so many bytes.
constexpr size_t kEnoughGetBytes = 4 * limits::kMiB;
constexpr int64_t kAnyNumber = std::numeric_limits<int64_t>::max();

struct TextProperty {
  const char* name;
  const std::string& (v1::QueueMessage::*get)() const;
  std::string* (v1::QueueMessage::*set)();
};
using Message = v1::QueueMessage;
constexpr TextProperty kTextProperties[] = {
    {"app_id", &Message::app_id, &Message::mutable_app_id},
    {"content_encoding", &Message::content_encoding, &Message::mutable_content_encoding},
    {"content_type", &Message::content_type, &Message::mutable_content_type},
    {"correlation_id", &Message::correlation_id, &Message::mutable_correlation_id},
    {"message_id", &Message::message_id, &Message::mutable_message_id},
    {"reply_to", &Message::reply_to, &Message::mutable_reply_to},
    {"type", &Message::type, &Message::mutable_type},
    {"user_id", &Message::user_id, &Message::mutable_user_id}};

absl::Status ReadMessage(const Json& body, Message& message) {
  Fields fields(body);
  message.set_routing_key(fields.Text("routing_key"));
  const std::string encoding = fields.Text("payload_encoding");
  if (encoding == "string")
    message.set_body(fields.Text("payload"));
  else if (encoding != "base64")
    fields.Refuse("payload_encoding", "must be string or base64");
  else if (!absl::Base64Unescape(fields.Text("payload"), message.mutable_body()))
    fields.Refuse("payload", "is not base64");
  Fields properties(fields.Object("properties"));
  for (const TextProperty& property : kTextProperties)
    *(message.*property.set)() = properties.Text(property.name, "");
  properties.Table("headers", message.mutable_headers());
  message.set_priority(static_cast<uint32_t>(properties.Number("priority", 0, 255, 0)));
  message.set_timestamp(static_cast<uint64_t>(properties.Number("timestamp", 0, kAnyNumber, 0)));
  if (properties.Has("expiration"))
    message.set_ttl_ms(properties.Number("expiration", 0, kAnyNumber));
  return fields.status().ok() ? properties.status() : fields.status();
}

absl::Status StatusOfResult(const v1::QueueResult& result) {
  if (!result.has_error()) return absl::OkStatus();
  v1::ErrorInfo info;
  for (const auto& detail : result.error().details()) info.ParseFromString(detail.value());
  return MakeErrorText(ReasonNamed(info.reason()), result.error().message());
}

HttpResult Publish(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  v1::SendMessagesRequest request;
  VARVE_RETURN_IF_ERROR(ReadMessage(body, *request.add_messages()));
  request.set_virtual_host(call.names[0]);
  request.set_exchange(ExchangeInPath(call.names[1]));
  if (request.exchange().empty()) request.set_queue(request.messages(0).routing_key());
  if (request.exchange().empty() && request.queue().empty()) return JsonAnswer({{"routed", false}});
  const auto reply = call.cluster->Call<v1::SendMessagesReply>(request);
  if (!reply.ok()) return ErrorOfUnsafeWrite(reply.status());
  absl::Status sent;
  for (const v1::QueueResult& result : reply->results()) sent.Update(StatusOfResult(result));
  if (!sent.ok() && ReasonOf(sent) != Reason::UNROUTABLE && ReasonOf(sent) != Reason::UNKNOWN_QUEUE)
    return ErrorOfUnsafeWrite(sent);
  return JsonAnswer({{"routed", sent.ok()}});
}

struct GetOptions {
  uint32_t count = 0;
  bool keeps = false;    // The messages stay in the queue.
  bool rejects = false;  // They become dead letters.
  bool base64 = false;
  size_t max_payload_bytes = 0;
};

absl::StatusOr<GetOptions> ReadGetOptions(const Json& body) {
  Fields fields(body);
  const std::string mode = fields.Text("ackmode");
  const std::string encoding = fields.Text("encoding");
  const GetOptions options{
      .count = static_cast<uint32_t>(std::min(fields.Number("count", 0, kAnyNumber), kMaxGetCount)),
      .keeps = mode == "ack_requeue_true" || mode == "reject_requeue_true",
      .rejects = mode == "reject_requeue_false",
      .base64 = encoding == "base64",
      .max_payload_bytes =
          static_cast<size_t>(fields.Number("truncate", 0, kAnyNumber, kAnyNumber))};
  if (!options.keeps && !options.rejects && mode != "ack_requeue_false")
    fields.Refuse("ackmode",
                  "must be ack_requeue_true, ack_requeue_false, reject_requeue_true or "
                  "reject_requeue_false");
  if (!options.base64 && encoding != "auto") fields.Refuse("encoding", "must be auto or base64");
  VARVE_RETURN_IF_ERROR(fields.status());
  return options;
}

Json PropertiesJson(const Message& message) {
  Json json = {{"delivery_mode", 2}};
  for (const TextProperty& property : kTextProperties)
    if (!(message.*property.get)().empty()) json[property.name] = (message.*property.get)();
  if (!message.headers().empty()) json["headers"] = definitions::TableToJson(message.headers());
  if (message.priority() != 0) json["priority"] = message.priority();
  if (message.timestamp() != 0) json["timestamp"] = message.timestamp();
  if (message.has_ttl_ms()) json["expiration"] = StrCat(message.ttl_ms());
  return json;
}

Json DeliveryJson(const v1::QueueDelivery& delivery, const GetOptions& options, uint64_t left) {
  const Message& message = delivery.message();
  const std::string_view payload =
      std::string_view(message.body()).substr(0, options.max_payload_bytes);
  const bool as_text = !options.base64 && IsUtf8(payload);
  return {{"exchange", delivery.exchange()},
          {"message_count", left},
          {"payload", as_text ? std::string(payload) : absl::Base64Escape(ToAbsl(payload))},
          {"payload_bytes", message.body().size()},
          {"payload_encoding", as_text ? "string" : "base64"},
          {"properties", PropertiesJson(message)},
          {"redelivered", delivery.earlier_deliveries() > 0},
          {"routing_key", message.routing_key()}};
}

using Deliveries = google::protobuf::RepeatedPtrField<v1::QueueDelivery>;

// Looks at the messages that follow the `fetched` ones, or takes them.
absl::StatusOr<Deliveries> FetchMessages(ApiCall& call, const GetOptions& options,
                                         uint32_t fetched) {
  if (options.keeps) {
    auto peek = RequestForQueue<v1::PeekQueueRequest>(call);
    peek.set_max_messages(options.count - fetched);
    peek.set_skip(fetched);
    VARVE_ASSIGN_OR_RETURN(auto seen, call.cluster->Call<v1::PeekQueueReply>(peek));
    return std::move(*seen.mutable_deliveries());
  }
  auto request = RequestForQueue<v1::ReceiveMessagesRequest>(call);
  request.set_max_messages(options.count - fetched);
  request.set_auto_acknowledge(!options.rejects);
  VARVE_ASSIGN_OR_RETURN(auto taken, call.cluster->Call<v1::ReceiveMessagesReply>(request));
  if (options.rejects && !taken.deliveries().empty()) {
    v1::SettleMessagesRequest rejection;
    for (const v1::QueueDelivery& delivery : taken.deliveries()) {
      v1::QueueSettlement& settlement = *rejection.add_settlements();
      settlement.set_receipt(delivery.receipt());
      settlement.set_action(v1::QueueSettlement::REJECT);
    }
    VARVE_ASSIGN_OR_RETURN(const auto done, call.cluster->Call<v1::SettleMessagesReply>(rejection));
    for (const v1::QueueResult& result : done.results())
      VARVE_RETURN_IF_ERROR(StatusOfResult(result));
  }
  return std::move(*taken.mutable_deliveries());
}

HttpResult GetMessages(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  VARVE_ASSIGN_OR_RETURN(const GetOptions options, ReadGetOptions(body));
  const auto describe = RequestForQueue<v1::DescribeQueueRequest>(call);
  VARVE_ASSIGN_OR_RETURN(const auto queue, call.cluster->Call<v1::DescribeQueueReply>(describe));
  const v1::QueueStatistics& statistics = queue.queue().statistics();
  // A refusal must come before messages are taken, so the charge is an estimate.
  VARVE_RETURN_IF_ERROR(
      call.cluster->Hold(std::min(statistics.ready_bytes(), 2 * kEnoughGetBytes)));
  uint64_t left = statistics.ready();
  std::string text;
  for (uint32_t fetched = 0; fetched < options.count && text.size() < kEnoughGetBytes;) {
    const absl::StatusOr<Deliveries> got = FetchMessages(call, options, fetched);
    // The messages of earlier rounds are gone from the queue, and must reach the caller.
    if (!got.ok() && text.empty()) return got.status();
    if (!got.ok() || got->empty()) break;
    for (const v1::QueueDelivery& delivery : *got) {
      left -= std::min<uint64_t>(left, 1);
      text += text.empty() ? '[' : ',';
      text += definitions::Dump(DeliveryJson(delivery, options, left));
    }
    fetched += static_cast<uint32_t>(got->size());
  }
  text += text.empty() ? "[]" : "]";
  HttpResponse answer{.content_type = "application/json", .body = std::move(text)};
  const uint64_t got = statistics.ready() - left;
  if (left == 0 || got >= static_cast<uint64_t>(Fields(body).Number("count", 0, kAnyNumber)))
    return answer;
  return WithWarnings(std::move(answer), {StrCat("The answer has ", got,
                                                 " messages, although more were ready. It ends at ",
                                                 kMaxGetCount, " messages or a few MiB.")});
}

constexpr Route kMessageRoutes[] = {{"POST", "exchanges/*/*/publish", Publish, kMaxUploadBytes},
                                    {"POST", "queues/*/*/get", GetMessages}};

}  // namespace

std::span<const Route> MessageRoutes() { return kMessageRoutes; }

}  // namespace varve::server::management
