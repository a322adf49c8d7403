// LoginAllowance: what an HTTP/2 client may send before it has logged in.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_LOGIN_ALLOWANCE_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_LOGIN_ALLOWANCE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/env/clock.h"
#include "server/listeners/grpc/transport/header_limit.h"
#include "server/listeners/grpc/transport/http2_cursor.h"
#include "server/net/tls/relay_meter.h"

namespace varve::server {

// Bytes alone are no bound. gRPC takes about 26 KiB for a connection, 19 KiB for a call of 20
// bytes, and 200 bytes for a header of one byte. So gRPC gets one call at a time, and the frames of
// later calls wait here, where they cost only their bytes. The frames of the open call and of the
// connection overtake them. After the login, gRPC gets all that has waited.
//
// The next call on a proxy's connection may be another client's, so each call has an allowance of
// its own, and a connection that makes many is only slowed down. Not thread-safe.
class LoginAllowance {
 public:
  static constexpr size_t kBytes = 4 << 10;
  // The headers of a call, plus the entries that earlier calls have added to the HPACK table.
  static constexpr size_t kHeaders = 32;
  // A call beyond those two limits waits until it is one of this many on its port.
  static constexpr size_t kLargeCalls = 32;

  // `large_calls` counts those, and must outlive this object. `extra_bytes` make room for a token.
  explicit LoginAllowance(std::atomic<size_t>& large_calls, size_t extra_bytes = 0)
      : large_calls_(large_calls), small_limit_(kBytes + extra_bytes) {}
  ~LoginAllowance() { EndLargeCall(); }
  LoginAllowance(const LoginAllowance&) = delete;
  LoginAllowance& operator=(const LoginAllowance&) = delete;

  // The most that the next read may take.
  [[nodiscard]] size_t Next() const { return paused() || headers_.exceeded() ? 0 : room(); }
  // Takes the bytes that were read. `handler_runs` says that gRPC still holds a call. Call it
  // without bytes after OnReply, and when a handler has ended.
  RelayStep Pass(std::string_view bytes, MonoTime now, bool handler_runs);
  // Takes all that gRPC writes.
  void OnReply(std::string_view bytes);
  // After the login: all that waits, in order.
  std::string PassAll();

  // These describe the last Pass. Whether a call waits for the open one to end:
  [[nodiscard]] bool call_waits() const { return call_waits_; }
  // Whether the open call has had ample time for its request.
  [[nodiscard]] bool call_overdue() const { return now_ - began_ >= 2 * kSecond; }
  // Whether no further call can reach gRPC.
  [[nodiscard]] bool Spent() const { return spent_; }

  [[nodiscard]] std::string DescribeLimits() const;
  // The last frames of a connection that is spent, or whose time is up.
  [[nodiscard]] std::string Farewell() const;

 private:
  [[nodiscard]] size_t room() const;
  [[nodiscard]] bool paused() const { return busy_until_ - now_ > 100 * kMillisecond; }
  // The stream of the first call that waits, or 0.
  [[nodiscard]] uint32_t next_stream() const;
  void SpendTime(Nanos cost);
  void PassFrames(RelayStep& step);
  // Removes the first frame. If it is incomplete, returns a frame header for its rest.
  std::string Discard(std::string_view* frames, RelayStep& step);
  bool BeginCall(std::string_view frames, RelayStep& step);
  bool BeginLargeCall(RelayStep& step);
  void EndLargeCall();

  std::atomic<size_t>& large_calls_;
  const size_t small_limit_;
  Http2Cursor input_{http2::kPrefaceBytes}, output_{0};
  HeaderLimit headers_;
  std::string waiting_;
  size_t preface_left_ = http2::kPrefaceBytes;
  size_t passed_bytes_ = 0;  // since the end of the last call
  size_t table_entries_ = 0;
  size_t cancellations_ = 0;  // in a row
  uint32_t last_stream_ = 0;  // of the calls that gRPC has got
  uint32_t open_stream_ = 0;  // 0 once the call has ended on the wire
  MonoTime now_, began_, busy_until_;
  bool call_open_ = false;  // on the wire or in its handler
  bool replied_ = false;
  bool large_ = false;
  // A large or long call has left memory in gRPC's buffers or in the allocator, so all later calls
  // count as large.
  bool grown_ = false;
  bool call_waits_ = false;
  bool spent_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_LOGIN_ALLOWANCE_H_
