// TcpStream: a Stream without encryption. Only this folder may include it.
#ifndef VARVE_SERVER_NET_STREAMS_TCP_STREAM_H_
#define VARVE_SERVER_NET_STREAMS_TCP_STREAM_H_

#include <sys/uio.h>

#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <memory>
#include <utility>
#include <vector>

#include "common/env/wake_batch.h"
#include "server/net/streams/stream.h"

namespace varve::server {

class TcpStream final : public Stream, public std::enable_shared_from_this<TcpStream> {
 public:
  // Takes over a connected, non-blocking socket, and closes it on failure.
  static absl::StatusOr<std::shared_ptr<TcpStream>> Adopt(asio::io_context& context,
                                                          int descriptor);
  explicit TcpStream(asio::ip::tcp::socket socket);

  const StreamPeer& peer() const override { return peer_; }
  void Read(std::span<char> space, Done done) override;
  void Write(std::span<const std::string_view> pieces, Done done) override;
  void GuardWrites(absl::AnyInvocable<bool()> may_write) override {
    may_write_ = std::move(may_write);
  }
  bool HasUnsentBytes() override;
  bool HungUp() override;
  void DropUnsent() override;
  void Close(std::string_view last_bytes) override;

  [[nodiscard]] bool closed() const { return !socket_.is_open(); }
  [[nodiscard]] int descriptor() { return socket_.native_handle(); }
  // Calls `then` when a read would not block, unless the stream is closed by then.
  void WhenReadable(absl::AnyInvocable<void()> then);
  // Calls `then` in a task of its own, unless the stream is closed by then.
  void Defer(absl::AnyInvocable<void()> then);
  // The handler of a read runs in a WakeBatch with this ending. After a small read the thread goes
  // on with the tasks that it has posted to a shard. After a large one it has more to read.
  [[nodiscard]] WakeBatch::AtEnd AfterReading(size_t bytes) const;
  // For a thread that must never wait for a task of a shard.
  void NeverBorrow() { borrows_ = false; }

 private:
  void WriteIfAllowed(std::vector<iovec> pieces, Done done);

  asio::ip::tcp::socket socket_;
  StreamPeer peer_;
  absl::AnyInvocable<bool()> may_write_;
  bool writing_ = false;
  bool dropped_ = false;
  bool borrows_ = true;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_TCP_STREAM_H_
