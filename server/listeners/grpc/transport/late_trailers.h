// LateTrailers: removes the status that gRPC writes for a call that has already ended.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_LATE_TRAILERS_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_LATE_TRAILERS_H_

#include <cstdint>
#include <cstring>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "server/listeners/grpc/transport/http2_cursor.h"

namespace varve::server {

// gRPC 1.51 ends a call twice when its deadline passes, each time with trailers and a reset. A
// proxy takes the second end for a protocol error, and fails the connection's other calls. A frame
// that is split between two reads stays. Not thread-safe.
class LateTrailers {
 public:
  // `open` says that the frame's call had not ended before it.
  void OnFrame(const Http2Cursor& output, bool open) {
    const bool follows_removed = std::exchange(removed_stream_, 0) == output.stream();
    late_ = output.is(Http2Cursor::kReset) ? follows_removed
                                           : !open && output.is(Http2Cursor::kHeaders) &&
                                                 output.header()[4] == kEndStreamAndHeaders;
  }
  // `payload` is a part of `read`.
  void OnPayload(const Http2Cursor& output, std::span<char> read, std::string_view payload) {
    if (!late_) return;
    const size_t size = http2::FrameSize(output.header());
    const size_t end = static_cast<size_t>(payload.data() - read.data()) + payload.size();
    if (payload.size() + http2::kFrameHeaderBytes != size || end < size) return;
    // The client needs a block that resizes its HPACK table or adds to it.
    if (output.has_fields() && (payload[0] != 0 || http2::CountFields(0, payload).inserted > 0))
      return;
    frames_.push_back({end - size, end});
    removed_stream_ = output.stream();
  }
  // Call it after the frames of each read. It returns what is left.
  std::span<char> Remove(std::span<char> read) {
    if (frames_.empty()) return read;
    frames_.push_back({read.size(), read.size()});
    size_t size = 0, from = 0;
    for (const Range& frame : std::exchange(frames_, {})) {
      std::memmove(read.data() + size, read.data() + from, frame.begin - from);
      size += frame.begin - std::exchange(from, frame.end);
    }
    return read.first(size);
  }

 private:
  struct Range {
    size_t begin, end;
  };
  static constexpr char kEndStreamAndHeaders = 0x5;

  std::vector<Range> frames_;
  uint32_t removed_stream_ = 0;
  bool late_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_LATE_TRAILERS_H_
