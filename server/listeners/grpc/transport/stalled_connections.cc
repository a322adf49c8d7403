#include "server/listeners/grpc/transport/stalled_connections.h"

#include <algorithm>
#include <optional>
#include <utility>

namespace varve::server {
namespace {

constexpr Nanos kCheckInterval = 5 * kSecond;
constexpr int kMostStalledChecks = 6;
constexpr int kMostSilentChecks = 8;
constexpr int kMostIdleChecks = StalledConnections::kLongestIdleSilence / kCheckInterval;

}  // namespace

StalledConnections::StalledConnections(std::shared_ptr<ConnectionBudget> budget,
                                       std::string listener, BusyClientSource busy_clients,
                                       std::shared_ptr<ClosedConnections> closed)
    : budget_(std::move(budget)),
      listener_(std::move(listener)),
      busy_clients_(std::move(busy_clients)),
      closed_(std::move(closed)) {
  liveness_->owner = this;
}

StalledConnections::~StalledConnections() {
  const std::lock_guard lock(liveness_->mutex);
  liveness_->owner = nullptr;
}

void StalledConnections::Watch(const Clock& clock, Executor& timers) {
  timers.RunAt(clock.Now() + kCheckInterval, [liveness = liveness_, &clock, &timers] {
    const std::lock_guard lock(liveness->mutex);
    if (liveness->owner == nullptr) return;
    liveness->owner->Check();
    liveness->owner->Watch(clock, timers);
  });
}

void StalledConnections::Check() {
  const std::map<uint64_t, Waiting> before = std::exchange(waiting_, {});
  // The calls are listed before the counters are read. Otherwise a call that begins in between
  // would be blamed for the silence before it. Most checks do not need the list.
  const bool may_be_overdue = std::any_of(before.begin(), before.end(), [](const auto& entry) {
    return entry.second.silent_checks + 1 >= kMostSilentChecks;
  });
  const std::set<std::string> busy = may_be_overdue ? busy_clients_() : std::set<std::string>{};
  for (const AcceptedSocket& socket : budget_->Sockets()) {
    const auto traffic = socket.listener == listener_ ? socket.ReadTraffic() : std::nullopt;
    // Some sandboxes and emulators report no byte counts at all.
    if (!traffic || traffic->received_bytes == 0) continue;
    Waiting now{*traffic};
    if (const auto last = before.find(socket.inode); last != before.end()) Count(last->second, now);
    const char* const reason = ReasonToReset(now, busy.contains(traffic->address));
    if (reason != nullptr && socket.Reset())
      closed_->Report(traffic->address, reason);
    else
      waiting_[socket.inode] = std::move(now);
  }
}

// Without a backlog, sent bytes prove nothing, because the kernel of a frozen client takes them.
void StalledConnections::Count(const Waiting& last, Waiting& now) {
  const bool had_backlog = last.traffic.unsent_bytes > 0;
  if (now.traffic.received_bytes != last.traffic.received_bytes) return;
  if (had_backlog && now.traffic.sent_bytes != last.traffic.sent_bytes) return;
  now.silent_checks = last.silent_checks + 1;
  if (had_backlog && now.traffic.unsent_bytes > 0) now.stalled_checks = last.stalled_checks + 1;
  if (now.traffic.all_received_packets == last.traffic.all_received_packets)
    now.dead_checks = last.dead_checks + 1;
}

const char* StalledConnections::ReasonToReset(const Waiting& now, bool has_calls) {
  if (now.stalled_checks >= kMostStalledChecks)
    return "the client has neither read nor sent anything for 30 s";
  if (now.silent_checks >= kMostSilentChecks && has_calls)
    return "the client has answered no ping for 20 s";
  if (now.dead_checks >= kMostSilentChecks) return "the client's host has sent nothing for 40 s";
  if (now.silent_checks >= kMostIdleChecks)
    return "the client has made no call and answered no ping for 10 minutes";
  return nullptr;
}

}  // namespace varve::server
