// LoginAllowance: what an HTTP/2 client may send before it has logged in.
#ifndef VARVE_SERVER_GRPC_LOGIN_ALLOWANCE_H_
#define VARVE_SERVER_GRPC_LOGIN_ALLOWANCE_H_

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace varve::server {

// Bytes alone are no bound, because a call costs the client 20 bytes and gRPC several kilobytes. So
// this follows the frame headers (RFC 9113, section 4.1) and counts HEADERS frames as calls. The
// client is only held back: what it has sent is read once it has logged in. NoteCallEnded is
// thread-safe, and the rest is for one thread.
class LoginAllowance {
 public:
  // It leaves room for the largest metadata that the broker accepts.
  static constexpr size_t kBytes = 24 << 10;
  static constexpr size_t kOpenCalls = 3;

  // The size of the next read, which never crosses the end of a frame or of its header.
  [[nodiscard]] size_t Next() const {
    if (begun_ > ended_.load() + kOpenCalls) return 0;
    return std::min(left_, payload_left_ > 0 ? payload_left_ : header_.size() - header_size_);
  }
  // `bytes` is at most as long as Next() said.
  void Count(std::string_view bytes) {
    left_ -= bytes.size();
    if (payload_left_ > 0) {
      payload_left_ -= bytes.size();
      return;
    }
    for (const char byte : bytes) header_.at(header_size_++) = static_cast<uint8_t>(byte);
    if (header_size_ < header_.size()) return;
    header_size_ = 0;
    payload_left_ = size_t{header_[0]} << 16 | size_t{header_[1]} << 8 | header_[2];
    if (header_[3] == kHeadersFrame) ++begun_;
  }
  void NoteCallEnded() { ended_.fetch_add(1); }
  // Whether the bytes are used up and no call is left that could log in.
  [[nodiscard]] bool Spent() const { return left_ == 0 && ended_.load() >= begun_; }

 private:
  static constexpr size_t kPrefaceBytes = 24;
  static constexpr uint8_t kHeadersFrame = 1;

  size_t left_ = kBytes;
  size_t payload_left_ = kPrefaceBytes;
  std::array<uint8_t, 9> header_{};
  size_t header_size_ = 0;
  size_t begun_ = 0;
  std::atomic<size_t> ended_{0};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GRPC_LOGIN_ALLOWANCE_H_
