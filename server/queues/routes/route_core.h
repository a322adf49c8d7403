// RouteCore: the state machine of @routes.
#ifndef VARVE_SERVER_QUEUES_ROUTES_ROUTE_CORE_H_
#define VARVE_SERVER_QUEUES_ROUTES_ROUTE_CORE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "common/base/limits.h"
#include "common/env/clock.h"
#include "server/queues/routes/route_table.h"
#include "storage/state_store/state_store.h"

namespace varve::server::routes {

inline constexpr size_t kMaxRouteNameBytes = 255;  // of an exchange, and of a routing key
inline constexpr size_t kMaxBindingArgumentBytes = 4 * limits::kKiB;
// Of the cluster. Every broker that routes keeps the whole table in memory.
inline constexpr size_t kMaxExchanges = 10'000;
inline constexpr size_t kMaxBindings = 100'000;
inline constexpr size_t kMaxBindingBytes = 16 * limits::kMiB;

// Pure, and run by a DecisionLog. A request changes the table at once. Its records come from
// TakeChanges, in an order in which every prefix leaves a valid table.
class RouteCore {
 public:
  struct Times {
    MonoTime now;
    WallTime wall;
  };

  // Takes the stored records in order of key. DATA_LOSS for one that does not parse.
  absl::Status Load(std::string_view key, std::string_view value);

  // Every request is idempotent, and a refused one changes nothing.
  absl::Status Execute(const pb::RouteRequest& request);
  // The next records, about `max_bytes` of them; none when all are taken.
  std::vector<storage::StateBatch::Change> TakeChanges(size_t max_bytes);

  // The changes behind `version` if they are still remembered, otherwise the whole table.
  [[nodiscard]] pb::RouteUpdate UpdateFrom(uint64_t version) const;
  [[nodiscard]] uint64_t version() const { return version_; }
  // No policy has changed since this version. It is 0 if there has never been one.
  [[nodiscard]] uint64_t policy_version() const { return policy_version_; }
  [[nodiscard]] const RouteTable& table() const { return table_; }

 private:
  absl::Status Declare(const pb::RouteExchange& exchange);
  absl::Status Delete(const std::string& name, bool if_unused);
  absl::Status Bind(const pb::RouteBinding& binding);
  absl::Status Unbind(const pb::RouteBinding& binding);
  absl::Status DropVirtualHost(const queues::VirtualHost& host);
  // Also removes the auto-delete exchanges that lose their last binding, and so on from there.
  void RemoveBindings(std::vector<pb::RouteBinding> bindings);
  void RemoveExchange(const std::string& name);
  absl::Status SetPolicies(const pb::RouteRequest& request);
  absl::Status DeletePolicy(const std::string& name, const pb::QueuePolicy& replaced);
  void RemovePolicy(const std::string& name);
  // A change that `joins_previous` is committed in the same batch as the one before it.
  void Record(pb::RouteChange change, bool joins_previous = false);

  struct Untaken {
    storage::StateBatch::Change record;
    bool joins_previous = false;
  };

  RouteTable table_;
  uint64_t version_ = 0;
  uint64_t policy_version_ = 0;
  std::deque<pb::RouteChange> recent_;  // the last one made `version_`
  std::deque<Untaken> untaken_;
};

}  // namespace varve::server::routes

#endif  // VARVE_SERVER_QUEUES_ROUTES_ROUTE_CORE_H_
