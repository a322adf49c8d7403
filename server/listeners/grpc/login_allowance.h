// LoginAllowance: what an HTTP/2 client may send before it has logged in.
#ifndef VARVE_SERVER_LISTENERS_GRPC_LOGIN_ALLOWANCE_H_
#define VARVE_SERVER_LISTENERS_GRPC_LOGIN_ALLOWANCE_H_

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "common/base/strings.h"
#include "server/listeners/grpc/header_block.h"

namespace varve::server {

// Bytes alone are no bound. gRPC takes about 26 KiB for a connection, 19 KiB for a call of 20
// bytes, and 200 bytes for a header of one byte. So gRPC gets one call at a time, and the frames of
// later calls wait here, where they cost only their bytes. The frames of the open call and of the
// connection overtake them. Nothing is lost: after the login, gRPC gets all that has waited.
//
// NoteCallEnded is thread-safe, and the rest is for one thread.
class LoginAllowance {
 public:
  static constexpr size_t kBytes = 4 << 10;
  // The headers of a call, plus the entries that earlier calls have added to the HPACK table.
  static constexpr size_t kHeaders = 32;

  // `extra_bytes` make room for a token.
  explicit LoginAllowance(size_t extra_bytes = 0) : limit_(kBytes + extra_bytes) {}

  // The most that the next read may take.
  [[nodiscard]] size_t Next() const { return left_; }

  // Takes the bytes that were read, and returns those that gRPC may have now. Call it after
  // NoteCallEnded too, without bytes.
  std::string Pass(std::string_view bytes) {
    left_ -= bytes.size();
    const size_t preface = std::min(preface_left_, bytes.size());
    preface_left_ -= preface;
    std::string passed(bytes.substr(0, preface));
    waiting_.append(bytes.substr(preface));
    call_open_ = begun_ > ended_.load();
    std::string kept;
    std::string_view rest = waiting_;
    while (const size_t size = http2::WholeFrameSize(rest)) {
      const std::string_view frame = rest.substr(0, size);
      rest.remove_prefix(size);
      // Header blocks keep their order, because each may change the HPACK table.
      const bool waits = http2::IsHeaders(frame)
                             ? !kept.empty() || !BeginCall(frame)
                             : !kept.empty() && http2::StreamOf(frame) > last_stream_;
      (waits ? kept : passed).append(frame);
      if (!waits) passed_bytes_ += frame.size();
    }
    call_waits_ = !kept.empty();
    waiting_.swap(kept.append(rest));  // An assignment would keep the larger buffer.
    return passed;
  }
  // After the login: all that waits, in order.
  std::string PassAll() { return std::exchange(waiting_, {}); }

  void NoteCallEnded() { ended_.fetch_add(1); }
  // These two describe the last Pass. Whether a call waits for the open one to end:
  [[nodiscard]] bool call_waits() const { return call_waits_; }
  // Whether a limit is reached and no call is left that could log in.
  [[nodiscard]] bool Spent() const { return (left_ == 0 || call_refused_) && !call_open_; }

  [[nodiscard]] std::string DescribeLimits() const {
    return StrCat("before its login a connection may send ", limit_, " bytes, and ", kHeaders,
                  " headers in a call");
  }
  // The GOAWAY frame for a spent connection. It tells the client which calls it may send again.
  [[nodiscard]] std::string GoAway() const {
    return http2::GoAwayFrame(last_stream_, DescribeLimits());
  }

 private:
  static constexpr size_t kMessageRoom = 256;

  bool BeginCall(std::string_view frames) {
    if (call_open_ || call_refused_) return false;
    const http2::FieldCount count = http2::CountFields(frames);
    // A health check would hang if the allowance ended before its message. It is sent again
    // instead.
    const bool too_late = begun_ > 0 && passed_bytes_ + frames.size() + kMessageRoom > limit_;
    call_refused_ = too_late || table_entries_ + count.fields > kHeaders;
    if (call_refused_) return false;
    table_entries_ += count.inserted;
    last_stream_ = std::max(last_stream_, http2::StreamOf(frames));
    ++begun_;
    call_open_ = true;
    return true;
  }

  const size_t limit_;
  size_t left_ = limit_;
  size_t preface_left_ = http2::kPrefaceBytes;
  size_t passed_bytes_ = 0;
  std::string waiting_;
  uint32_t last_stream_ = 0;  // of the calls that gRPC has got
  size_t table_entries_ = 0;
  size_t begun_ = 0;
  std::atomic<size_t> ended_{0};
  bool call_open_ = false;
  bool call_waits_ = false;
  bool call_refused_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_LOGIN_ALLOWANCE_H_
