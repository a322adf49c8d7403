#include "server/listeners/amqp/protocol.h"

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/queues/core/field_io.h"

namespace varve::server::amqp {
namespace {

std::string_view NameOf(ReplyCode code) {
  switch (code) {
    case ReplyCode::kSuccess:
      return "REPLY_SUCCESS";
    case ReplyCode::kNoRoute:
      return "NO_ROUTE";
    case ReplyCode::kConnectionForced:
      return "CONNECTION_FORCED";
    case ReplyCode::kAccessRefused:
      return "ACCESS_REFUSED";
    case ReplyCode::kNotFound:
      return "NOT_FOUND";
    case ReplyCode::kResourceLocked:
      return "RESOURCE_LOCKED";
    case ReplyCode::kPreconditionFailed:
      return "PRECONDITION_FAILED";
    case ReplyCode::kFrameError:
      return "FRAME_ERROR";
    case ReplyCode::kSyntaxError:
      return "SYNTAX_ERROR";
    case ReplyCode::kCommandInvalid:
      return "COMMAND_INVALID";
    case ReplyCode::kChannelError:
      return "CHANNEL_ERROR";
    case ReplyCode::kUnexpectedFrame:
      return "UNEXPECTED_FRAME";
    case ReplyCode::kResourceError:
      return "RESOURCE_ERROR";
    case ReplyCode::kNotAllowed:
      return "NOT_ALLOWED";
    case ReplyCode::kNotImplemented:
      return "NOT_IMPLEMENTED";
    case ReplyCode::kInternalError:
      break;
  }
  return "INTERNAL_ERROR";
}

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

std::string Failure::ReplyText() const {
  constexpr size_t kEllipsisBytes = 3;
  return EscapeText(StrCat(NameOf(code), " - ", text), queues::kMaxShortString - kEllipsisBytes);
}

}  // namespace varve::server::amqp
