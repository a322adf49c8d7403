// Http2Cursor: follows the frames of one direction of a connection (RFC 9113, section 4.1).
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HTTP2_CURSOR_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HTTP2_CURSOR_H_

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "server/listeners/grpc/transport/header_block.h"

namespace varve::server {

// Collects a header of fixed size that may arrive in pieces.
template <size_t kSize>
struct SplitHeader {
  // Takes bytes from the front, and returns true when the header is complete.
  bool Fill(std::string_view* input) {
    const size_t taken = input->copy(bytes.data() + filled, kSize - filled);
    input->remove_prefix(taken);
    filled = (filled + taken) % kSize;
    return filled == 0;
  }
  std::array<char, kSize> bytes{};
  size_t filled = 0;
};

class Http2Cursor {
 public:
  enum Type : char {
    kData = 0,
    kHeaders = 1,
    kReset = 3,
    kSettings = 4,
    kGoAway = 7,
    kWindowUpdate = 8,
    kContinuation = 9
  };
  explicit Http2Cursor(size_t preface_bytes) : left_(preface_bytes) {}

  // The preface appears as data of stream 0.
  void Advance(std::string_view bytes, const auto& on_frame, const auto& on_payload) {
    while (!bytes.empty()) {
      if (const size_t size = std::min(left_, bytes.size()); size > 0) {
        on_payload(bytes.substr(0, size));
        bytes.remove_prefix(size);
        left_ -= size;
      } else if (header_.Fill(&bytes)) {
        left_ = http2::FrameSize(header()) - http2::kFrameHeaderBytes;
        started_ = true;
        on_frame();
      }
    }
  }
  [[nodiscard]] bool is(Type type) const { return header()[3] == type; }
  [[nodiscard]] bool has_fields() const { return is(kHeaders) || is(kContinuation); }
  [[nodiscard]] bool ends_stream() const {
    return (is(kData) || is(kHeaders)) && (header()[4] & 1) != 0;
  }
  [[nodiscard]] uint32_t stream() const { return http2::StreamOf(header()); }
  [[nodiscard]] size_t left() const { return left_; }  // of the payload
  [[nodiscard]] bool between_frames() const { return left_ == 0 && header_.filled == 0; }
  [[nodiscard]] bool started() const { return started_; }
  // Whether another frame may follow the bytes so far. None may interrupt a header block.
  [[nodiscard]] bool may_insert() const {
    return between_frames() && (!has_fields() || (header()[4] & 4) != 0);
  }
  [[nodiscard]] std::string_view header() const {
    return {header_.bytes.data(), header_.bytes.size()};
  }

 private:
  SplitHeader<http2::kFrameHeaderBytes> header_;
  size_t left_;
  bool started_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HTTP2_CURSOR_H_
