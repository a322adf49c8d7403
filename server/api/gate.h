// Gate: the one place where requests are authorised and admitted, whatever door they came through.
#ifndef VARVE_SERVER_API_GATE_H_
#define VARVE_SERVER_API_GATE_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/base/limits.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "common/env/event_sink.h"
#include "server/api/access.h"
#include "server/api/client_share.h"
#include "server/api/request_context.h"

namespace varve::server {

class BrokerMetrics;
class ClientLoad;
class Security;
class SlowRequests;
struct BrokerMemory;
struct MemoryPlan;
struct RequestScope;
enum class Rpc : uint8_t;

// Of a request that names several things: at least one, at most limits::kMaxRequestItems.
// INVALID_REQUEST, REQUEST_TOO_LARGE.
absl::Status CheckItemCount(size_t items);

// Reads the topic id of a request. INVALID_REQUEST unless it is empty or has the length of an id.
absl::Status ReadTopicId(std::string_view in, std::optional<TopicId>* out);

// INVALID_TOPIC_NAME or INVALID_REQUEST for a name that no such resource can have, because it is
// too long or not UTF-8. The error does not repeat the name in full.
absl::Status CheckResource(const Resource& resource);

// The kind of resource for which the Gate returned this PERMISSION_DENIED. Kafka has an error code
// for each kind.
std::optional<Resource::Kind> DeniedKind(const absl::Status& status);

// Memory that a request holds; given back when destroyed. Movable.
class MemoryPermit {
 public:
  MemoryPermit() = default;
  // The counters of the broker and of the client (may be null) include `bytes` already.
  using Counter = std::shared_ptr<std::atomic<size_t>>;
  MemoryPermit(Counter used, Counter used_by_client, size_t bytes);
  MemoryPermit(MemoryPermit&& other) noexcept;
  MemoryPermit& operator=(MemoryPermit&& other) noexcept;
  ~MemoryPermit();

 private:
  Counter used_;
  Counter used_by_client_;
  size_t bytes_ = 0;
};

// Thread-safe.
class Gate {
 public:
  explicit Gate(const Clock& clock, size_t memory_bytes = limits::kRequestMemoryBytes);
  // Call it before any request. Until then the shares are those of a broker without a limit.
  void SetMemoryPlan(const MemoryPlan& plan);
  [[nodiscard]] BrokerMemory& memory() const { return *memory_; }

  // Refusals: STARTING before Open, SHUTTING_DOWN after Close, BROKER_LEFT after Leave,
  // those of CheckCurrent and Authorize, DEADLINE_EXCEEDED for a deadline that has passed,
  // INVALID_REQUEST for a context or text beyond the limits, those of CheckResource,
  // REQUEST_TOO_LARGE for too many items, OVERLOADED as Reserve. The permit must live as long as
  // the request's bytes.
  absl::StatusOr<MemoryPermit> Admit(const RequestContext& context, Rpc rpc,
                                     const RequestScope& scope);
  // The checks of Admit for a resource that an admitted stream names later.
  [[nodiscard]] absl::Status AdmitResource(const RequestContext& context, Rpc rpc,
                                           const Resource& resource) const;

  // Checks one right, for requests without an Rpc and for items that fail on their own. Returns
  // UNAUTHENTICATED as Security::CheckIdentity, or PERMISSION_DENIED, and audits both. With
  // Operation::kNone it checks only the identity. Create on the cluster implies Create on every
  // topic. Takes no lock that a writer holds for long. It also fails as CheckCurrent.
  [[nodiscard]] absl::Status Authorize(const RequestContext& context, Operation operation,
                                       const Resource& resource) const;
  // The same decision without an audit event, for filtering a listing.
  [[nodiscard]] bool Allows(const RequestContext& context, Operation operation,
                            const Resource& resource) const;

  // Call it before any request. Without a Security, every request is allowed.
  void SetSecurity(Security* security) { security_ = security; }
  [[nodiscard]] Security* security() const { return security_; }
  // The broker's sink, for services and listeners. Set it before any request.
  void SetEvents(EventSink& events) { events_ = &events; }
  [[nodiscard]] EventSink& events() const { return *events_; }
  [[nodiscard]] SlowRequests& slow_requests() const { return *slow_requests_; }
  [[nodiscard]] ClientLoad& client_load() const { return *client_load_; }
  // The broker's counters, in which services and listeners count their requests.
  [[nodiscard]] BrokerMetrics& metrics() const { return *metrics_; }

  // Memory that an admitted request needs later. OVERLOADED when `bytes` more would exceed the
  // broker's budget for that use, or when the client (may be null) holds something already and
  // would get more than half of the budget. A client that holds little may overdraw the
  // budget, so that those who hold much cannot stop it.
  absl::StatusOr<MemoryPermit> Reserve(const ClientRef& client, MemoryUse use, size_t bytes);
  // Counts memory that is allocated already, also beyond the budget.
  MemoryPermit Charge(const ClientRef& client, MemoryUse use, size_t bytes);
  // Whether Charge has taken the client (not null) far beyond what Reserve would grant. Its
  // listener should then take no further requests from it.
  [[nodiscard]] bool Exhausted(const ClientRef& client, MemoryUse use) const;

  void Open();
  void Close();
  // The broker is in its cluster no more; only what it says of itself is answered.
  void Leave();
  // Suspends a broker whose metadata may be out of date. `why` must have static storage, and null
  // ends the suspension.
  void SetSuspended(const char* why) { suspended_.store(why, std::memory_order_release); }
  // Returns STARTING with the reason while the broker is suspended. The broker's own requests are
  // then still admitted, and so is a diagnosis by a user who may describe the cluster.
  [[nodiscard]] absl::Status CheckCurrent() const;
  // Turns a failed login into that refusal, because the broker may not know the user yet.
  [[nodiscard]] absl::Status DoubtLogin(const absl::Status& login) const;
  [[nodiscard]] bool open() const { return phase_.load() == Phase::kOpen; }
  [[nodiscard]] bool closed() const { return phase_.load() == Phase::kClosed; }
  [[nodiscard]] size_t memory_used(MemoryUse use = MemoryUse::kRequests) const;
  [[nodiscard]] static size_t memory_used(const ClientShare& client, MemoryUse use);
  [[nodiscard]] size_t memory_limit(MemoryUse use = MemoryUse::kRequests) const {
    return budgets_[static_cast<size_t>(use)];
  }

 private:
  enum class Phase : uint8_t { kStarting, kOpen, kLeft, kClosed };

  [[nodiscard]] absl::Status CheckCurrentFor(const RequestContext& context, bool diagnosis) const;
  // Authorize without CheckCurrent.
  [[nodiscard]] absl::Status CheckRight(const RequestContext& context, Operation operation,
                                        const Resource& resource) const;

  const Clock& clock_;
  Security* security_ = nullptr;
  EventSink* events_ = &NoEvents();
  std::array<size_t, kMemoryUseCount> budgets_{};
  std::atomic<Phase> phase_{Phase::kStarting};
  std::atomic<const char*> suspended_{nullptr};
  const std::shared_ptr<BrokerMemory> memory_;
  const std::shared_ptr<SlowRequests> slow_requests_;
  const std::shared_ptr<ClientLoad> client_load_;
  const std::shared_ptr<BrokerMetrics> metrics_;
};

// Refuses the first feature of `required` that this version does not have: UNSUPPORTED_FEATURE.
absl::Status CheckFeatures(std::span<const std::string> required);
// What required_features may name, and GetFeatures answers.
std::span<const std::string_view> SupportedFeatures();

}  // namespace varve::server

#endif  // VARVE_SERVER_API_GATE_H_
