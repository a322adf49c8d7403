#include "server/listeners/grpc/connection_drain.h"

#include <chrono>
#include <set>
#include <thread>

#include "server/listeners/grpc/client_address.h"
#include "server/net/end_output.h"

namespace varve::server {
namespace {

constexpr std::chrono::milliseconds kDrainPollInterval{10};
// The last reply must have passed the relay first.
constexpr Nanos kIdleBeforeClose = 200 * kMillisecond;
// Between calls, a blocking client reads its socket only every 5 s. If the broker were back before
// that, the client's next call would fail on the old connection.
constexpr Nanos kIdleBeforeReset = 6 * kSecond;
// A stream that is still open after this time waits for a client that does not read.
constexpr Nanos kLongestWaitForReaders = 2 * kStreamDrainTime;

}  // namespace

void ConnectionDrain::Run(Nanos grace) {
  const MonoTime begun = RealClock().Now();
  for (MonoTime now = begun; now - begun < grace; now = RealClock().Now()) {
    if (!CloseIdle(now, now - begun < kLongestWaitForReaders)) break;
    std::this_thread::sleep_for(kDrainPollInterval);
  }
  for (const AcceptedSocket& socket : budget_->Sockets())
    if (socket.listener == listener_) static_cast<void>(socket.Reset());
}

bool ConnectionDrain::CloseIdle(MonoTime now, bool waits_for_readers) {
  const std::set<std::string> busy = BusyClients(port_, calls_, waits_for_readers);
  bool waits = false;
  for (const AcceptedSocket& socket : budget_->Sockets()) {
    const auto traffic = socket.listener == listener_ ? socket.ReadTraffic() : std::nullopt;
    if (!traffic) continue;
    MonoTime& idle_since = idle_since_.try_emplace(socket.inode, now).first->second;
    if (busy.contains(traffic->address) || (waits_for_readers && traffic->unsent_bytes > 0))
      idle_since = now;
    if (now - idle_since >= kIdleBeforeClose) EndOutputOf(socket);
    waits = waits || now - idle_since < kIdleBeforeReset;
  }
  return waits;
}

}  // namespace varve::server
