// RelayMeter: limits what one relayed connection makes the library behind the relay hold.
#ifndef VARVE_SERVER_NET_TLS_RELAY_METER_H_
#define VARVE_SERVER_NET_TLS_RELAY_METER_H_

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

namespace varve::server {

// What a listener wants the relay to do for a connection.
struct RelayStep {
  std::string to_library = {};
  std::string to_client = {};
  bool retry = false;             // Ask again in 100 ms, even without an event.
  bool restarts_timeout = false;  // The time for the login begins again.
};

// The relay owns it, and calls it on the connection's thread.
class RelayMeter {
 public:
  virtual ~RelayMeter() = default;
  // The most that the next read may take. After 0, the meter wakes the connection, unless it is
  // paused. The relay asks a paused meter again in 100 ms.
  virtual size_t Allowance() = 0;
  [[nodiscard]] virtual bool paused() const = 0;
  // Both return whether the bytes may wait for the next ones in their direction, or the next tick.
  virtual bool OnInput(std::string_view bytes) = 0;
  virtual bool OnOutput(std::span<char>* bytes) = 0;  // It may remove some.
  // The relay calls OnTick every second while the meter is busy.
  [[nodiscard]] virtual bool busy() const = 0;
  virtual RelayStep OnTick(bool library_reads) = 0;
  // Once it has failed, the relay forwards nothing more, sends the Farewell and closes. It also
  // sends the Farewell after RelayedConnection::Close.
  [[nodiscard]] virtual bool failed() const = 0;
  [[nodiscard]] virtual std::string Farewell() const = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_TLS_RELAY_METER_H_
