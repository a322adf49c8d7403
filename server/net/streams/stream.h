// Stream: the bytes of one client connection, over plain TCP or TLS.
#ifndef VARVE_SERVER_NET_STREAMS_STREAM_H_
#define VARVE_SERVER_NET_STREAMS_STREAM_H_

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"

namespace varve::server {

struct StreamPeer {
  std::string host;           // The client's IP address; IPv4 even on an IPv6 socket.
  std::string address;        // The client's host:port.
  std::string local_address;  // The host:port that the client dialled.
  bool loopback = false;
  bool tls = false;
  // The user that the client's verified certificate names. Empty if there is none.
  std::string certificate_name;
};

// Use it on its executor only. One Read and one Write may be in flight at a time, and their buffers
// must stay valid until `done` is called or the stream is closed. `done` runs in a task of its own.
// The owner must call Close.
class Stream {
 public:
  // Receives the number of bytes moved. Zero means that the client has closed or reset the
  // connection. An error is a violation of TLS, and its message names the cause.
  using Done = absl::AnyInvocable<void(absl::StatusOr<size_t> bytes)>;
  // Write ignores the pieces after this many.
  static constexpr size_t kMaxPiecesPerWrite = 64;

  virtual ~Stream() = default;

  [[nodiscard]] virtual const StreamPeer& peer() const = 0;
  // Reads at least one byte into `space`, which must not be empty.
  virtual void Read(std::span<char> space, Done done) = 0;
  // Writes a prefix of the pieces, which must hold at least one byte. Under TLS, small pieces share
  // a record. The array of pieces is only needed during the call.
  virtual void Write(std::span<const std::string_view> pieces, Done done) = 0;
  // From now on `may_write` is asked right before each system call that sends bytes, also when a
  // Write has waited for the client. If it says no, the stream calls DropUnsent. It is not asked
  // after Close.
  virtual void GuardWrites(absl::AnyInvocable<bool()> may_write) = 0;
  // Whether bytes of a Write wait in this process or in the kernel, or were dropped.
  [[nodiscard]] virtual bool HasUnsentBytes() = 0;
  // Nothing more is sent. Each Write reports zero, and Close resets the connection, which also
  // discards the bytes that wait in the kernel.
  virtual void DropUnsent() = 0;
  // Closes the connection after sending `last_bytes`, if that is possible without waiting. The
  // handlers of operations in flight are destroyed later without being called. Idempotent.
  virtual void Close(std::string_view last_bytes) = 0;
  // Whether the client has closed or reset the connection, even if its last bytes are unread.
  [[nodiscard]] virtual bool HungUp() = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_STREAM_H_
