#include "server/net/streams/send_queue.h"

#include <sys/socket.h>
#include <sys/uio.h>

#include <algorithm>

namespace varve::server {

void SendQueue::Push(std::vector<SharedBytes> pieces) {
  for (SharedBytes& piece : pieces) {
    bytes_ += piece.size();
    pieces_.push_back({std::move(piece), nullptr});
  }
}

std::span<const std::string_view> SendQueue::Front(Views& views) const {
  const size_t count = std::min(pieces_.size(), views.size());
  for (size_t i = 0; i < count; ++i) views[i] = pieces_[i].bytes.view();
  return {views.data(), count};
}

std::vector<Task> SendQueue::Consume(size_t bytes) {
  std::vector<Task> due;
  bytes_ -= bytes;
  while (!pieces_.empty() && pieces_.front().bytes.size() <= bytes) {
    bytes -= pieces_.front().bytes.size();
    if (pieces_.front().on_sent) due.push_back(std::move(pieces_.front().on_sent));
    pieces_.pop_front();
  }
  if (bytes > 0) {
    SharedBytes& piece = pieces_.front().bytes;
    piece = piece.Slice(bytes, piece.size() - bytes);
  }
  return due;
}

void SendQueue::WriteTo(int socket) {
  while (!pieces_.empty()) {
    std::array<iovec, Stream::kMaxPiecesPerWrite> vectors;
    msghdr message{};
    message.msg_iov = vectors.data();
    message.msg_iovlen = std::min(pieces_.size(), vectors.size());
    size_t offered = 0;
    for (size_t i = 0; i < message.msg_iovlen; ++i) {
      const std::string_view piece = pieces_[i].bytes.view();
      vectors[i] = {const_cast<char*>(piece.data()), piece.size()};
      offered += piece.size();
    }
    const ssize_t sent = ::sendmsg(socket, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent <= 0) return;
    Consume(static_cast<size_t>(sent));
    if (static_cast<size_t>(sent) < offered) return;
  }
}

}  // namespace varve::server
