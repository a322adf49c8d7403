// StandardServices: gRPC health checking and server reflection.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_STANDARD_SERVICES_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_STANDARD_SERVICES_H_

#include <mutex>
#include <set>
#include <string_view>

#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/call_logins.h"
#include "server/listeners/grpc/raw_service.h"
#include "server/listeners/grpc/services/reflection.h"

namespace varve::server {

// The library's own versions parse requests without a bound, take a thread for each reflection
// stream, and cannot describe the health service. Thread-safe; it must outlive the server.
class StandardServices final : public RawService {
 public:
  explicit StandardServices(const DoorParts& parts);

  // The health of "varve.v1.LogService" and "ready", at first false. The service "" always serves.
  void SetServing(bool serving);
  // Makes reflection describe the service. Call it before the server starts.
  void Publish(const RawService& service) { reflection_.AddServices(service.ServiceNames()); }

 private:
  class HealthCall;

  const DoorParts& parts_;
  ServiceReflection reflection_;
  std::mutex mutex_;  // guards the rest; held while watchers are notified
  bool serving_ = false;
  std::set<HealthCall*> watchers_;
};

// All methods but the health checks require a login.
LoginRule LoginRuleOf(std::string_view path);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_STANDARD_SERVICES_H_
