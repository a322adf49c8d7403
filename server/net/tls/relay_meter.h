// RelayMeter: limits what one relayed connection makes the library behind the relay hold.
#ifndef VARVE_SERVER_NET_TLS_RELAY_METER_H_
#define VARVE_SERVER_NET_TLS_RELAY_METER_H_

#include <cstddef>
#include <string>
#include <string_view>

namespace varve::server {

// The relay owns it, and calls it on the connection's thread.
class RelayMeter {
 public:
  virtual ~RelayMeter() = default;
  // The most that the next read may take. After 0, the meter wakes the connection.
  virtual size_t Allowance() = 0;
  // Both return whether the bytes may wait for the next ones in their direction, or the next tick.
  virtual bool OnInput(std::string_view bytes) = 0;
  virtual bool OnOutput(std::string_view bytes) = 0;
  // The relay calls OnTick every second while the meter is busy.
  [[nodiscard]] virtual bool busy() const = 0;
  virtual void OnTick(bool library_reads) = 0;
  // Once it has failed, the relay forwards nothing more, sends the Farewell and closes.
  [[nodiscard]] virtual bool failed() const = 0;
  [[nodiscard]] virtual std::string Farewell() const = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_TLS_RELAY_METER_H_
