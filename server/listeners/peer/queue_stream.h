// QueueStream: the sending side of one connection that carries queue packets to another broker.
#ifndef VARVE_SERVER_LISTENERS_PEER_QUEUE_STREAM_H_
#define VARVE_SERVER_LISTENERS_PEER_QUEUE_STREAM_H_

#include <cstddef>
#include <memory>
#include <string>

#include "common/base/bytes.h"
#include "common/base/limits.h"
#include "server/listeners/peer/peer_handshake.h"

namespace varve::server {

class CertificateStore;
class LinkThreads;
class LiveCalls;
class PeerSecrets;

inline constexpr size_t kQueueChunkBytes = limits::kMiB;
// Credit keeps the backlog far below this unless the receiver has stopped reading.
inline constexpr size_t kMaxQueueBacklogBytes = 128 * limits::kMiB;

// Thread-safe. Packets wait until the receiver has accepted the stream, and are dropped once it is
// broken. A stream keeps itself alive until its connection has ended.
class QueueStream {
 public:
  virtual ~QueueStream() = default;
  // `packet` begins with its length, as queues::LinkFrameReader expects.
  virtual void Send(const SharedBytes& packet) = 0;
  virtual void Close() = 0;
  [[nodiscard]] virtual bool IsBroken() = 0;
};

struct QueueStreamParts {
  const CertificateStore* tls = nullptr;
  std::shared_ptr<LiveCalls> live;  // counts the stream until its connection has ended
  PeerHandshake handshake;
  std::string address;
  PeerSecrets* secrets = nullptr;
};

std::shared_ptr<QueueStream> OpenDirectQueueStream(LinkThreads& threads, QueueStreamParts parts);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_QUEUE_STREAM_H_
