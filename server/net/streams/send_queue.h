// SendQueue: the bytes that wait for a socket. Only this folder may include it.
#ifndef VARVE_SERVER_NET_STREAMS_SEND_QUEUE_H_
#define VARVE_SERVER_NET_STREAMS_SEND_QUEUE_H_

#include <array>
#include <deque>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/env/executor.h"
#include "server/net/streams/stream.h"

namespace varve::server {

// Not thread-safe.
class SendQueue {
 public:
  using Views = std::array<std::string_view, Stream::kMaxPiecesPerWrite>;

  [[nodiscard]] bool empty() const { return pieces_.empty(); }
  [[nodiscard]] size_t bytes() const { return bytes_; }

  // No piece may be empty.
  void Push(std::vector<SharedBytes> pieces);
  // Consume returns `task` when everything that waits now is gone. The queue must not be empty.
  void WhenSent(Task task) { pieces_.back().on_sent = std::move(task); }
  // The first pieces, stored in `views`. They stay valid until they are consumed.
  std::span<const std::string_view> Front(Views& views) const;
  std::vector<Task> Consume(size_t bytes);
  // Writes what a non-blocking socket takes. An error is left for the next write to find. No task
  // may be waiting.
  void WriteTo(int socket);

 private:
  struct Piece {
    SharedBytes bytes;
    Task on_sent;
  };

  std::deque<Piece> pieces_;
  size_t bytes_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_SEND_QUEUE_H_
