// The constants of AMQP 0-9-1, for the listener and for `varve queue move`.
#ifndef VARVE_COMMON_AMQP_PROTOCOL_H_
#define VARVE_COMMON_AMQP_PROTOCOL_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace varve::amqp {

inline constexpr std::string_view kProtocolHeader{"AMQP\0\0\x09\x01", 8};

enum class FrameType : uint8_t { kMethod = 1, kHeader = 2, kBody = 3, kHeartbeat = 8 };
inline constexpr size_t kFrameHeaderBytes = 7;  // Type, channel and payload size.
inline constexpr size_t kFrameOverhead = kFrameHeaderBytes + 1;
inline constexpr char kFrameEnd = '\xce';

// The range of frame sizes that a client may choose in connection.tune-ok.
inline constexpr uint32_t kMinFrameBytes = 4096;
inline constexpr uint32_t kMaxFrameBytes = 128 * 1024;

enum class ReplyCode : uint16_t {
  kSuccess = 200,
  kNoRoute = 312,
  kConnectionForced = 320,
  kAccessRefused = 403,
  kNotFound = 404,
  kResourceLocked = 405,
  kPreconditionFailed = 406,
  kFrameError = 501,
  kSyntaxError = 502,
  kCommandInvalid = 503,
  kChannelError = 504,
  kUnexpectedFrame = 505,
  kResourceError = 506,
  kNotAllowed = 530,
  kNotImplemented = 540,
  kInternalError = 541,
};

// The class id in the upper half and the method id in the lower half, as on the wire.
using MethodId = uint32_t;
constexpr MethodId MakeMethodId(uint32_t class_id, uint32_t method_id) {
  return class_id << 16 | method_id;
}
inline constexpr uint16_t kConnectionClass = 10;
inline constexpr uint16_t kBasicClass = 60;

// Why the broker closes a channel or a connection.
struct Failure {
  ReplyCode code = ReplyCode::kInternalError;
  std::string text;     // May quote bytes from the client.
  MethodId method = 0;  // The method that failed, if any.

  // AMQP calls these codes hard errors. The others close only the channel.
  [[nodiscard]] bool closes_connection() const {
    return code == ReplyCode::kConnectionForced || code >= ReplyCode::kFrameError;
  }
  // "NOT_FOUND - no queue 'x'", escaped and cut to the size of a short string.
  [[nodiscard]] std::string ReplyText() const;
};
using MaybeFailure = std::optional<Failure>;

}  // namespace varve::amqp

#endif  // VARVE_COMMON_AMQP_PROTOCOL_H_
