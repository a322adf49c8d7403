#include "server/process/suspension_watch.h"

#include <utility>

#include "common/base/error.h"
#include "server/process/logging.h"

namespace varve::server {

void SuspensionWatch::Check() {
  // A new connection gets this long to learn the reason, or to ask for a diagnosis.
  constexpr Nanos kConnectionLifetime = 2 * kSecond;
  const absl::Status current = gate_.CheckCurrent();
  if (std::exchange(logged_, current) != current)
    Log(current.ok() ? LogLevel::kInfo : LogLevel::kError, "varved",
        current.ok() ? "the broker serves clients again" : MessageOf(current));
  if (current.ok()) return;
  const MonoTime now = RealClock().Now();
  for (const AcceptedSocket& socket : clients_.Sockets())
    if (now - socket.accepted_at >= kConnectionLifetime) (void)socket.Reset();
}

}  // namespace varve::server
