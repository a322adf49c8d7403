// Connector: the interface through which core code opens connections to other systems.
#ifndef VARVE_SERVER_NET_STREAMS_CONNECTOR_H_
#define VARVE_SERVER_NET_STREAMS_CONNECTOR_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "common/base/host_port.h"
#include "common/env/executor.h"
#include "server/net/streams/stream.h"

namespace varve::server {

// Paths of PEM files. The server's certificate must name the host that was dialled.
struct ClientTls {
  std::string ca_file;           // empty: the system's authorities
  std::string certificate_file;  // empty: none
  std::string key_file;
};

// Destroying it, on the connector's executor, ends the attempt or closes the stream.
class OutboundConnection {
 public:
  virtual ~OutboundConnection() = default;
  // Only after the attempt has succeeded.
  [[nodiscard]] virtual Stream& stream() = 0;
};

// Its connections must be destroyed before it.
class Connector {
 public:
  virtual ~Connector() = default;
  // Where Connect is called and the streams are used. It drops tasks once the connector is gone.
  [[nodiscard]] virtual std::shared_ptr<Executor> executor() = 0;
  // There is no timeout. `done` may be called before this returns.
  virtual std::unique_ptr<OutboundConnection> Connect(
      const HostPort& address, const std::optional<ClientTls>& tls,
      absl::AnyInvocable<void(absl::Status)> done) = 0;
};

// Opens TCP connections on a thread of its own.
std::unique_ptr<Connector> SocketConnector(std::string thread_name);

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_CONNECTOR_H_
