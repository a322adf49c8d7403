// The frames of HTTP/2 (RFC 9113) and the fields of HPACK (RFC 7541), as far as needed to count
// them.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HEADER_BLOCK_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HEADER_BLOCK_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/bytes.h"

namespace varve::server::http2 {

inline constexpr size_t kFrameHeaderBytes = 9;
inline constexpr size_t kPrefaceBytes = 24;

// These take bytes that begin with a whole frame header.
inline size_t FrameSize(std::string_view frame) {
  return kFrameHeaderBytes + (LoadBig<uint32_t>(frame.data()) >> 8);
}
inline bool IsHeaders(std::string_view frame) { return frame[3] == 1; }
inline uint32_t StreamOf(std::string_view frame) {
  return LoadBig<uint32_t>(frame.data() + 5) & 0x7fffffff;
}

// The size of the first frame, together with its CONTINUATION frames. 0 if they are incomplete.
inline size_t WholeFrameSize(std::string_view bytes) {
  constexpr char kEndHeaders = 0x4;
  for (std::string_view rest = bytes;
       rest.size() >= kFrameHeaderBytes && rest.size() >= FrameSize(rest);) {
    const bool last = !IsHeaders(bytes) || (rest[4] & kEndHeaders) != 0;
    rest.remove_prefix(FrameSize(rest));
    if (last) return bytes.size() - rest.size();
  }
  return 0;
}

struct FieldCount {
  size_t fields = 0;
  size_t inserted = 0;  // into the table that the connection keeps
};

// Removes an integer whose first byte has the bits of `mask`.
inline uint64_t TakeHpackInteger(std::string_view* block, uint8_t mask) {
  const auto take = [block]() -> uint64_t {
    if (block->empty()) return 0;
    const auto byte = static_cast<uint8_t>(block->front());
    block->remove_prefix(1);
    return byte;
  };
  uint64_t value = take() & mask;
  bool more = value == mask;
  for (int shift = 0; more; shift = std::min(shift + 7, 35)) {
    const uint64_t byte = take();
    value += (byte & 0x7f) << shift;
    more = byte >= 0x80;
  }
  return value;
}

// `block` is the payload of a HEADERS frame with `flags` and of its CONTINUATION frames, and may be
// incomplete. It decodes no string.
inline FieldCount CountFields(char flags, std::string_view block) {
  constexpr char kPadded = 0x8, kPriority = 0x20;
  constexpr size_t kPriorityBytes = 5;
  // gRPC does not remove padding, so any byte might be a field to it.
  if ((flags & kPadded) != 0) return {block.size(), block.size()};
  if ((flags & kPriority) != 0) block.remove_prefix(std::min(block.size(), kPriorityBytes));
  const auto skip_string = [&block] {
    const uint64_t length = TakeHpackInteger(&block, 0x7f);
    block.remove_prefix(std::min<uint64_t>(length, block.size()));
  };
  FieldCount count;
  for (; !block.empty(); ++count.fields) {
    const auto first = static_cast<uint8_t>(block.front());
    const bool indexed = first >= 0x80, inserts = first >> 6 == 1, resizes = first >> 5 == 1;
    const uint64_t index = TakeHpackInteger(&block, indexed   ? 0x7f
                                                    : inserts ? 0x3f
                                                    : resizes ? 0x1f
                                                              : 0x0f);
    if (indexed || resizes) continue;
    if (index == 0) skip_string();
    skip_string();
    if (inserts) ++count.inserted;
  }
  return count;
}

// `frames` is a whole HEADERS frame with its CONTINUATION frames.
inline FieldCount CountFields(std::string_view frames) {
  std::string joined;
  for (std::string_view rest = frames; !rest.empty(); rest.remove_prefix(FrameSize(rest)))
    joined += rest.substr(kFrameHeaderBytes, FrameSize(rest) - kFrameHeaderBytes);
  return CountFields(frames[4], joined);
}

}  // namespace varve::server::http2

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HEADER_BLOCK_H_
