// The HTTP/2 frames that the broker writes itself, between those of gRPC.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HTTP2_FRAMES_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HTTP2_FRAMES_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "server/listeners/grpc/transport/http2_cursor.h"

namespace varve::server::http2 {

inline std::string Word(size_t value) {
  std::string bytes(4, '\0');
  StoreBig(bytes.data(), static_cast<uint32_t>(value));
  return bytes;
}
inline std::string FrameHeader(Http2Cursor::Type type, uint32_t stream, size_t length,
                               char flags = 0) {
  return Word(length << 8 | static_cast<size_t>(type)) + flags + Word(stream);
}
inline std::string ResetFrame(uint32_t stream, uint32_t error) {
  return FrameHeader(Http2Cursor::kReset, stream, 4) + Word(error);
}

// Ends a call with a status. A proxy passes that on to the one client, whereas nginx takes a reset
// or a closed connection for a failed broker. `replied` says that the call has had its response
// headers. `why` must be printable ASCII without a percent sign. The HPACK table stays unchanged.
inline std::string StatusFrame(uint32_t stream, bool replied, absl::StatusCode code,
                               std::string_view why) {
  constexpr char kEndStreamAndHeaders = 0x5;
  constexpr size_t kLongString = 127;
  std::string block;
  const auto add = [&](std::string_view name, std::string_view value) {
    block += '\0';
    for (const std::string_view text : {name, value.substr(0, 2 * kLongString)}) {
      block += static_cast<char>(std::min(text.size(), kLongString));
      if (text.size() >= kLongString) block += static_cast<char>(text.size() - kLongString);
      block += text;
    }
  };
  if (!replied) {
    add(":status", "200");
    add("content-type", "application/grpc");
  }
  add("grpc-status", std::to_string(static_cast<int>(code)));
  add("grpc-message", why);
  return FrameHeader(Http2Cursor::kHeaders, stream, block.size(), kEndStreamAndHeaders) + block;
}

// The last bytes of a connection, after the library's `output`: the `statuses` of its calls, and a
// GOAWAY frame without an error, so that the client repeats the calls after `last_stream`.
inline std::string LastFrames(const Http2Cursor& output, std::string_view statuses,
                              uint32_t last_stream, std::string_view why) {
  if (!output.may_insert()) return {};
  std::string frames = output.started() ? "" : FrameHeader(Http2Cursor::kSettings, 0, 0);
  frames += statuses;
  frames += FrameHeader(Http2Cursor::kGoAway, 0, 8 + why.size()) + Word(last_stream) + Word(0);
  return frames.append(why);
}

}  // namespace varve::server::http2

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HTTP2_FRAMES_H_
