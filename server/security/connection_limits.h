// ConnectionLimits: RabbitMQ's limits on the AMQP connections and channels of this broker.
#ifndef VARVE_SERVER_SECURITY_CONNECTION_LIMITS_H_
#define VARVE_SERVER_SECURITY_CONNECTION_LIMITS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "server/api/connection_registry.h"
#include "server/api/security.h"
#include "server/security/security_store.h"

namespace varve::server {

// It also counts where no limit is set, so that a new limit sees the open connections. A limit
// refuses only new ones. Thread-safe. The references must outlive it, and it must outlive its
// registrations.
class ConnectionLimits {
 public:
  ConnectionLimits(const SecurityStore& store, ConnectionRegistry& registry)
      : store_(store), registry_(registry) {}

  // As Security::OpenVirtualHost and Security::OpenChannel.
  absl::StatusOr<std::unique_ptr<Registration>> OpenConnection(const RequestContext& context);
  absl::StatusOr<std::unique_ptr<Registration>> OpenChannel(const RequestContext& context,
                                                            uint16_t number);

 private:
  class Permit;
  using Counter = std::pair<LimitKind, std::string>;

  // Raises all of the counters, or none.
  absl::Status Take(const std::vector<Counter>& counters, const RequestContext& context);
  void Release(const std::vector<Counter>& counters);

  const SecurityStore& store_;
  ConnectionRegistry& registry_;
  std::mutex mutex_;
  std::map<Counter, uint64_t> open_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_CONNECTION_LIMITS_H_
