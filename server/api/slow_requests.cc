#include "server/api/slow_requests.h"

#include <algorithm>
#include <array>
#include <map>
#include <mutex>
#include <optional>
#include <utility>

#include "common/base/limits.h"
#include "common/base/text.h"
#include "server/api/gate.h"
#include "server/api/security.h"

namespace varve::server {
namespace {

constexpr EventKind kSlowRequest{"slow_request", EventLevel::kInfo, "a client's request was slow",
                                 EventAudience::kOperators};

constexpr size_t kReportedClientsPerCause = 10;
// A request may need two log entries in turn, such as those of a session and of its first command.
// Each entry waits for the sync that is in flight, and then for its own.
constexpr int kSyncsPerCommitRequest = 4;

struct WaitCause {
  Nanos RequestWaits::*wait;
  std::string_view name;
  std::string_view field;
  std::string_view reason;
};
constexpr std::array<WaitCause, 6> kWaitCauses{{
    {&RequestWaits::quota, "quota", "quota_ms", "the client is over its quota"},
    {&RequestWaits::queue, "queue", "queue_ms", "it waited for its turn in the broker"},
    {&RequestWaits::disk, "disk", "disk_ms", "it waited for the disk"},
    {&RequestWaits::replication, "replication", "replication_ms", "it waited for other replicas"},
    {&RequestWaits::object_store, "object_store", "object_store_ms",
     "it waited for the object store"},
    {&RequestWaits::leader, "leader", "leader_ms", "it was forwarded and waited for the leader"},
}};

using RequesterKey = std::array<std::string, 4>;

RequesterKey KeyOfRequester(const Requester& client) {
  return {client.identity.user, client.client_id, client.protocol, client.address};
}

}  // namespace

// Limits the events of one cause.
class SlowReportLimit {
 public:
  // If the client may be reported now, returns how many reports were omitted before this one.
  std::optional<uint64_t> Take(RequesterKey client, MonoTime now) {
    std::erase_if(reported_, [now](const auto& entry) {
      return now - entry.second >= SlowRequests::kReportInterval;
    });
    if (reported_.size() < kReportedClientsPerCause &&
        reported_.try_emplace(std::move(client), now).second)
      return std::exchange(omitted_, 0);
    ++omitted_;
    return std::nullopt;
  }

 private:
  std::map<RequesterKey, MonoTime> reported_;
  uint64_t omitted_ = 0;
};

struct ThrottledPeriod {
  [[nodiscard]] bool IsOver(MonoTime now) const {
    return now - until >= SlowRequests::kThrottleMemory;
  }

  Requester client;
  uint64_t rate = 0;
  MonoTime until;   // when the debt is paid
  Nanos delay = 0;  // up to `until`
  Nanos reported_delay = 0;
};

struct SlowRequests::State {
  struct PeerDisk {
    Nanos latency = 0;
    MonoTime noted_at;
  };

  // Null if too many clients are throttled.
  ThrottledPeriod* PeriodOf(const Requester& client, bool consumes, uint64_t rate, MonoTime now) {
    if (now >= next_sweep) {
      std::erase_if(throttled, [now](const auto& entry) { return entry.second.IsOver(now); });
      next_sweep = now + kSecond;
    }
    const std::pair key(KeyOfRequester(client), consumes);
    if (throttled.size() >= kMaxThrottledClients && !throttled.contains(key)) return nullptr;
    ThrottledPeriod& period = throttled[key];
    if (period.rate != rate || period.IsOver(now)) period = {client, rate, now};
    return &period;
  }

  std::function<Nanos()> disk_latency;
  std::mutex mutex;                                    // guards all below
  std::map<std::string_view, SlowReportLimit> limits;  // by cause
  std::map<NodeId, PeerDisk> peer_disks;
  std::map<std::pair<RequesterKey, bool>, ThrottledPeriod> throttled;  // true: it consumes
  MonoTime next_sweep;
};

Requester::Requester(const RequestContext& context)
    : identity(context.identity),
      client_id(context.client_id),
      protocol(context.listener),
      address(context.origin.address) {}

SlowRequests::SlowRequests(const Clock& clock, const Gate& gate)
    : clock_(clock), gate_(gate), state_(std::make_unique<State>()) {}

SlowRequests::~SlowRequests() = default;

void SlowRequests::Configure(Nanos threshold, NodeId self, std::function<Nanos()> disk_latency) {
  threshold_ = threshold;
  self_ = self;
  state_->disk_latency = std::move(disk_latency);
}

void SlowRequests::Report(const Requester& client, const SlowRequest& request) {
  Emit(client, request, 0);
}

void SlowRequests::Emit(const Requester& client, const SlowRequest& request, uint64_t quota_rate) {
  if (client.identity.method == LoginMethod::kInternal || gate_.closed()) return;
  const auto wait_for = [&request](const WaitCause& cause) { return request.waits.*cause.wait; };
  const WaitCause& longest = *std::ranges::max_element(kWaitCauses, {}, wait_for);
  std::unique_lock lock(state_->mutex);
  const auto omitted = state_->limits[longest.name].Take(KeyOfRequester(client), clock_.Now());
  lock.unlock();
  if (!omitted) return;
  Event event(kSlowRequest, std::string(longest.reason));
  event.subject = request.subject;
  event.Field("cause", longest.name).Field("request", request.name).Broker(request.broker);
  event.Field("user", client.identity.user).Field("client_id", client.client_id);
  event.Field("protocol", client.protocol).Field("address", client.address);
  if (quota_rate != 0) event.Field("quota_bytes_per_second", quota_rate);
  for (const WaitCause& cause : kWaitCauses)
    if (wait_for(cause) >= kMillisecond) event.Field(cause.field, wait_for(cause) / kMillisecond);
  if (*omitted > 0) event.Field("omitted", *omitted);
  gate_.events().Emit(event);
}

void SlowRequests::NoteDiskLatency(NodeId peer, Nanos latency) {
  const std::lock_guard lock(state_->mutex);
  state_->peer_disks[peer] = {latency, clock_.Now()};
}

void SlowRequests::ReportCommit(const Requester& client, SlowRequest request, Nanos duration) {
  if (gate_.closed()) return;
  const auto counts = [&request](NodeId node) {
    return request.broker == NodeId() || request.broker == node;
  };
  Nanos latency = counts(self_) && state_->disk_latency ? state_->disk_latency() : 0;
  bool has_peers = false;
  {
    const MonoTime now = clock_.Now();
    const std::lock_guard lock(state_->mutex);
    has_peers = !state_->peer_disks.empty();
    for (const auto& [node, disk] : state_->peer_disks)
      if (counts(node) && now - disk.noted_at <= duration + kSecond)
        latency = std::max(latency, disk.latency);
  }
  request.waits.disk = std::min(duration, kSyncsPerCommitRequest * latency);
  Nanos& rest = has_peers ? request.waits.replication : request.waits.queue;
  rest = duration - request.waits.disk;
  Report(client, request);
}

void SlowRequests::NoteThrottled(const Requester& client, Traffic traffic, uint64_t rate,
                                 Nanos debt) {
  // The quota may just have been removed. The Gate refuses a longer id only after this call.
  if (rate == 0 || client.client_id.size() > limits::kMaxClientIdBytes) return;
  const bool consumes = traffic == Traffic::kConsume;
  const MonoTime now = clock_.Now();
  std::unique_lock lock(state_->mutex);
  ThrottledPeriod* const period = state_->PeriodOf(client, consumes, rate, now);
  if (period == nullptr || now + debt <= period->until) return;
  period->delay += (now + debt) - std::max(period->until, now);
  period->until = now + debt;
  if (!IsSlow(period->delay - period->reported_delay)) return;
  period->reported_delay = period->delay;
  const SlowRequest request{consumes ? "consume" : "produce", {.quota = period->delay}};
  lock.unlock();
  Emit(client, request, rate);
}

std::vector<ThrottledClientInfo> SlowRequests::Throttled(const Quotas& quotas) const {
  std::unique_lock lock(state_->mutex);
  const auto periods = state_->throttled;
  lock.unlock();
  const MonoTime now = clock_.Now();
  std::vector<ThrottledClientInfo> clients;
  for (const auto& [key, period] : periods) {
    const Requester& client = period.client;
    const bool consumes = key.second;
    const Traffic traffic = consumes ? Traffic::kConsume : Traffic::kProduce;
    if (period.IsOver(now) ||
        quotas.Rate(client.identity, client.client_id, traffic) != period.rate)
      continue;
    clients.push_back({self_, client.protocol, client.address, client.identity.user,
                       ToValidUtf8(client.client_id, limits::kMaxClientIdBytes), consumes,
                       period.rate, period.delay});
  }
  return clients;
}

}  // namespace varve::server
