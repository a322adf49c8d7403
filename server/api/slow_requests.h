// SlowRequests: reports which clients wait, and for what.
#ifndef VARVE_SERVER_API_SLOW_REQUESTS_H_
#define VARVE_SERVER_API_SLOW_REQUESTS_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/types.h"
#include "common/env/clock.h"
#include "common/env/event_sink.h"
#include "server/api/connection_info.h"
#include "server/api/request_context.h"

namespace varve::server {

class Gate;
class Quotas;
enum class Traffic : uint8_t;

// The part of a RequestContext that names the client. A forwarded call keeps it.
struct Requester {
  Requester() = default;
  explicit Requester(const RequestContext& context);

  Identity identity;
  std::string client_id;
  std::string protocol;
  std::string address;
};

// Where the time of a request went. The wait of a long poll for records is in none of these.
struct RequestWaits {
  Nanos quota = 0;
  Nanos queue = 0;  // for a thread, for memory, or behind earlier requests
  Nanos disk = 0;
  Nanos replication = 0;
  Nanos object_store = 0;
  Nanos leader = 0;  // of a forwarded call: for another broker, or for an election
};

struct SlowRequest {
  std::string_view name;  // "produce"
  RequestWaits waits = {};
  EventSubject subject = {};
  NodeId broker = {};  // that the request waited for, if it may be another one
};

// A request that is not slow costs one comparison, in IsSlow. Only slow requests and throttled
// clients reach the other methods, which lock. The broker's own requests are ignored. Thread-safe.
class SlowRequests {
 public:
  static constexpr Nanos kDefaultThreshold = kSecond;
  // A client makes one event for each cause in this time, and all clients together ten.
  static constexpr Nanos kReportInterval = 60 * kSecond;
  // A client counts as throttled for this long after its last delay.
  static constexpr Nanos kThrottleMemory = 10 * kSecond;
  static constexpr size_t kMaxThrottledClients = 1000;

  // The events go to the gate's sink.
  SlowRequests(const Clock& clock, const Gate& gate);
  ~SlowRequests();
  // Call it before any request. `disk_latency` returns the longest recent write or sync of the
  // journal, on any thread.
  void Configure(Nanos threshold, NodeId self, std::function<Nanos()> disk_latency);

  [[nodiscard]] bool IsSlow(Nanos duration) const { return duration >= threshold_; }
  void Report(const Requester& client, const SlowRequest& request);
  // For a request to a state machine, which shares its log entries with other requests. `duration`
  // is divided between disk and replication by the disk latency of `request.broker`. Without a
  // broker, the slowest disk counts.
  void ReportCommit(const Requester& client, SlowRequest request, Nanos duration);
  void NoteDiskLatency(NodeId peer, Nanos latency);
  [[nodiscard]] NodeId self() const { return self_; }

  // The client's quota of `rate` bytes per second holds it back for `debt` from now. Short delays
  // add up, because a stream is slowed by many of them.
  void NoteThrottled(const Requester& client, Traffic traffic, uint64_t rate, Nanos debt);
  // Omits the clients whose quota has changed since, because that forgives the debt.
  [[nodiscard]] std::vector<ThrottledClientInfo> Throttled(const Quotas& quotas) const;

 private:
  struct State;
  void Emit(const Requester& client, const SlowRequest& request, uint64_t quota_rate);

  const Clock& clock_;
  const Gate& gate_;
  Nanos threshold_ = kDefaultThreshold;
  NodeId self_;
  const std::unique_ptr<State> state_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_SLOW_REQUESTS_H_
