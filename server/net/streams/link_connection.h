// LinkConnection: a direct connection between two brokers, which carries frames over TCP or TLS.
#ifndef VARVE_SERVER_NET_STREAMS_LINK_CONNECTION_H_
#define VARVE_SERVER_NET_STREAMS_LINK_CONNECTION_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "server/net/listening_socket.h"
#include "server/net/streams/link_frame.h"

namespace varve::server {

class CertificateStore;
class IoThread;

// The limit of a frame until the connection is established.
inline constexpr size_t kMaxOpeningFrameBytes = 4096;

// Bulk connections have threads of their own, so that entries never delay a heartbeat.
enum class LinkClass : uint8_t { kControl, kBulk };

struct LinkEnd {
  enum class Kind : uint8_t {
    kOther,
    kRefusedByHost,  // Nothing listens at the dialled address.
  };
  absl::Status why;
  Kind kind = Kind::kOther;
};

// Called on the connection's thread, with no lock held. It must not block.
class LinkHandler {
 public:
  virtual ~LinkHandler() = default;
  // Every frame except pings.
  virtual void OnFrame(LinkFrame frame) = 0;
  // The payload of the kClose frame that answers a malformed or oversized one; empty for none.
  virtual std::string Farewell(const absl::Status& /*why*/) { return {}; }
  // Twice in each LinkOptions::ping_after.
  virtual void OnTick(MonoTime /*now*/) {}
  // The last call. The connection releases the handler afterwards.
  virtual void OnEnd(const LinkEnd& end) = 0;
};

struct LinkOptions {
  LinkClass link_class = LinkClass::kControl;
  Nanos opening_timeout = 0;  // From Dial or Adopt to Establish.
  // An established connection sends a ping when it has sent nothing for about `ping_after`, and
  // ends when it has received nothing for `silence_limit`.
  Nanos ping_after = 0;
  Nanos silence_limit = 0;
};

// The defaults hold until the connection is established.
struct LinkLimits {
  size_t max_frame_bytes = kMaxOpeningFrameBytes;  // Of a received payload.
  // A Send that finds more than this waiting ends the connection.
  size_t max_unsent_bytes = kMaxOpeningFrameBytes;
};

// Thread-safe unless a method says otherwise. The owner calls Dial or Adopt once, and must wait for
// the handler's OnEnd before it releases the LinkThreads.
class LinkConnection {
 public:
  virtual ~LinkConnection() = default;

  // Resolves `address` anew and connects. With `tls`, the other side must present the certificate
  // of a broker at that host.
  virtual void Dial(std::string address, const CertificateStore* tls,
                    std::shared_ptr<LinkHandler> handler) = 0;
  // Takes over a socket from an Acceptor. With `tls`, the caller must present a broker's
  // certificate, and the store counts a failed handshake.
  virtual void Adopt(UniqueFd socket, CertificateStore* tls,
                     std::shared_ptr<LinkHandler> handler) = 0;

  // Sends the pieces of one frame. A free socket is written on the calling thread, with TLS only if
  // the frame is small. Returns true if that took all of it. Otherwise the connection's thread
  // writes the rest and then runs `on_sent`, unless the connection ends first. It calls nothing
  // inline.
  virtual bool Send(std::vector<SharedBytes> frame, Task on_sent = nullptr) = 0;
  // No frame is delivered after the current one. `farewell` is the payload of a kClose frame, which
  // is sent if it is not empty and needs no waiting. Idempotent.
  virtual void Close(absl::Status why, std::string farewell = {}) = 0;

  // From OnFrame: the opening is complete, so `limits` apply and the pings begin.
  virtual void Establish(const LinkLimits& limits) = 0;
  // From OnFrame: nothing is read or delivered until ResumeReading, which any thread may call.
  virtual void PauseReading() = 0;
  virtual void ResumeReading() = 0;
};

// The threads of a broker's direct connections. Thread-safe. It must not be destroyed on one of
// them.
class LinkThreads {
 public:
  explicit LinkThreads(size_t bulk_threads = 1);
  ~LinkThreads();
  LinkThreads(const LinkThreads&) = delete;
  LinkThreads& operator=(const LinkThreads&) = delete;

  std::shared_ptr<LinkConnection> NewConnection(const LinkOptions& options);

 private:
  std::vector<std::shared_ptr<IoThread>> threads_;  // The first serves LinkClass::kControl.
  std::atomic<size_t> bulk_connections_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_LINK_CONNECTION_H_
