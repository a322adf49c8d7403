#include "server/listeners/amqp/protocol.h"

#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::server::amqp {
namespace {

ReplyCode CodeOf(Reason reason) {
  switch (reason) {
    case Reason::UNKNOWN_QUEUE:
    case Reason::UNKNOWN_EXCHANGE:
    case Reason::UNKNOWN_TOPIC:
      return ReplyCode::kNotFound;
    case Reason::QUEUE_LOCKED:
      return ReplyCode::kResourceLocked;
    case Reason::PERMISSION_DENIED:
    case Reason::UNAUTHENTICATED:
    case Reason::LOGIN_THROTTLED:
    case Reason::TLS_REQUIRED:
    case Reason::RESERVED_NAME:
    case Reason::EXCLUSIVE_CONSUMER:
    case Reason::INTERNAL_EXCHANGE:
    case Reason::QUEUE_ACCESS_REFUSED:
      return ReplyCode::kAccessRefused;
    case Reason::CONSUMER_TAG_IN_USE:
    case Reason::QUOTA_EXCEEDED:
    case Reason::UNKNOWN_VIRTUAL_HOST:
      return ReplyCode::kNotAllowed;
    case Reason::OVERLOADED:
    case Reason::NO_SPACE:
      return ReplyCode::kResourceError;
    case Reason::UNSUPPORTED_FEATURE:
      return ReplyCode::kNotImplemented;
    case Reason::INTERNAL:
      return ReplyCode::kInternalError;
    // Clients reconnect after this code, which is the cure for all of these.
    case Reason::STARTING:
    case Reason::SHUTTING_DOWN:
    case Reason::BROKER_LEFT:
    case Reason::DEADLINE_EXCEEDED:
    case Reason::QUEUE_SESSION_ENDED:
      return ReplyCode::kConnectionForced;
    default:
      return ReplyCode::kPreconditionFailed;
  }
}

}  // namespace

Failure FailureOf(const absl::Status& status, MethodId method) {
  return {CodeOf(ReasonOf(status)), std::string(MessageOf(status)), method};
}

WrongProtocol IdentifyProtocol(std::string_view first_bytes) {
  const auto sent = [](std::string_view what, std::string_view advice) {
    return WrongProtocol{kProtocolHeader,
                         StrCat("the client sent ", what, " to the AMQP port: ", advice)};
  };
  const std::string_view start = first_bytes.substr(0, 4);
  if (start == "AMQP") {
    const bool one = first_bytes.substr(5, 3) == std::string_view("\1\0\0", 3);
    return sent(one ? "AMQP 1.0" : "another version of AMQP", "use a client for AMQP 0-9-1");
  }
  if (start.starts_with("\x16\x03"))
    return sent("TLS", "the port is plaintext, so use amqp:// instead of amqps://");
  if (start == "PRI ") return sent("HTTP/2 or gRPC", "use grpc.address");
  for (const char* method : {"GET ", "HEAD", "POST", "PUT ", "DELE", "OPTI", "PATC"}) {
    if (start != method) continue;
    WrongProtocol http = sent("HTTP", "use http.address");
    http.reply =
        "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\n"
        "This is varve's AMQP port. It does not serve HTTP; use http.address.\n";
    return http;
  }
  // A Kafka client starts with the length of a small request and a small API key.
  if (first_bytes[0] == 0 && first_bytes[1] == 0 && first_bytes[4] == 0)
    return sent("a Kafka request", "use kafka.address");
  return sent(QuoteText(first_bytes.substr(0, kProtocolHeader.size())),
              "use a client for AMQP 0-9-1");
}

}  // namespace varve::server::amqp
