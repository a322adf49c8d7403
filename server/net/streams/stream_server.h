// StreamServer: the threads, TLS handshakes and connection set of a listener, for any protocol.
#ifndef VARVE_SERVER_NET_STREAMS_STREAM_SERVER_H_
#define VARVE_SERVER_NET_STREAMS_STREAM_SERVER_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "server/net/acceptor.h"
#include "server/net/streams/stream.h"

namespace varve::server {

class CertificateStore;

// A protocol's side of one connection. The server calls it on the connection's executor.
class StreamConnection {
 public:
  virtual ~StreamConnection() = default;
  virtual void Start() = 0;
  // Called at every tick, to enforce deadlines and send heartbeats.
  virtual void OnTick(MonoTime now) = 0;
  // The broker is stopping: the connection should finish its work and then close itself.
  virtual void Drain() = 0;
  // Must close the stream and call `on_closed` before it returns.
  virtual void Close(const absl::Status& why) = 0;
};

struct AcceptedStream {
  std::shared_ptr<Stream> stream;  // Its TLS handshake, if any, is complete.
  // The thread of the connection. It drops tasks once the server has shut down.
  std::shared_ptr<Executor> executor;
  MonoTime accepted_at;  // The login deadline counts from here.
  // The connection calls this once, on its executor, after it has closed the stream. `why` is OK
  // for an ordinary end. The server releases the connection in a later task.
  std::function<void(const absl::Status& why)> on_closed;
};

// Tells a client that sent plaintext, in its protocol, that the port requires TLS. It removes what
// it has read from `input`, appends to `output`, and returns true when the connection must close.
using PlaintextExplainer = std::function<bool(std::string_view* input, std::string* output)>;

struct StreamServerOptions {
  std::string name;  // Of the threads: "kafka".
  size_t threads = 1;
  Nanos tick = kSecond;
  // Null if the port is plaintext. It must outlive the server. It counts and logs the failed
  // handshakes.
  CertificateStore* tls = nullptr;
  PlaintextExplainer explain_plaintext;  // If it is null, such a connection is only closed.
  // For metrics; called from any thread. `on_failed` is called for each connection that ends with
  // an error other than STARTING or SHUTTING_DOWN.
  std::function<void(size_t open)> on_connection_count;
  std::function<void(const absl::Status& why)> on_failed;
  // For the log: as `on_failed`, but at a limited rate.
  std::function<void(std::string_view client, std::string_view why)> report;
};

// Each connection belongs to one of the server's threads. Call the methods from one other thread at
// a time.
class StreamServer {
 public:
  // Runs on the executor of the new connection. Start is called next.
  using Factory = std::function<std::shared_ptr<StreamConnection>(AcceptedStream)>;

  static std::unique_ptr<StreamServer> Start(std::unique_ptr<Acceptor> acceptor,
                                             StreamServerOptions options, Factory factory);
  virtual ~StreamServer() = default;  // As Shutdown(0).

  // Stops accepting, abandons the handshakes in flight and drains every connection.
  virtual void Drain() = 0;
  // Waits up to `grace` for a drain to end, then closes what is left and joins the threads.
  virtual void Shutdown(Nanos grace) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_STREAM_SERVER_H_
