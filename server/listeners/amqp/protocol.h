// What the listener adds to the codec of AMQP 0-9-1: its limits and its errors.
#ifndef VARVE_SERVER_LISTENERS_AMQP_PROTOCOL_H_
#define VARVE_SERVER_LISTENERS_AMQP_PROTOCOL_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "common/amqp/methods.h"
#include "common/amqp/protocol.h"
#include "common/env/clock.h"

namespace varve::server::amqp {

// This namespace extends the codec's. varve::server would hide the two names below with its own.
using namespace ::varve::amqp;  // NOLINT(google-build-using-namespace)
using ::varve::amqp::AccessRequest;
using ::varve::amqp::kFrameHeaderBytes;

inline constexpr uint16_t kMaxChannels = 2047;
inline constexpr uint16_t kProposedHeartbeatSeconds = 60;

// What a client may use until its connection is open.
inline constexpr uint32_t kMaxHandshakeFrameBytes = 16 * 1024;
// The input buffer doubles, so this keeps it at 32 KiB.
inline constexpr size_t kMaxHandshakeBytes = 24 * 1024;
inline constexpr Nanos kHandshakeTimeout = 10 * kSecond;
// How long the broker waits for connection.close-ok.
inline constexpr Nanos kCloseTimeout = 3 * kSecond;
// How long the frames of a client that has gone may wait, and keep its deliveries from others.
inline constexpr Nanos kLingerTimeout = 10 * kSecond;

// What a client that does not start with kProtocolHeader is told, and what the log says.
struct WrongProtocol {
  std::string_view reply;
  std::string explanation;
};
// `first_bytes` must be at least as long as kProtocolHeader.
WrongProtocol IdentifyProtocol(std::string_view first_bytes);

// The reply code that RabbitMQ has for this error of a service.
Failure FailureOf(const absl::Status& status, MethodId method = 0);

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_PROTOCOL_H_
