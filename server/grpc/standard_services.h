// StandardServices: gRPC health checking and server reflection.
#ifndef VARVE_SERVER_GRPC_STANDARD_SERVICES_H_
#define VARVE_SERVER_GRPC_STANDARD_SERVICES_H_

#include <grpcpp/generic/async_generic_service.h>

#include <mutex>
#include <set>

#include "server/grpc/call_context.h"

namespace varve::server {

// The library's own versions parse requests without a bound, take a thread for each reflection
// stream, and cannot describe the health service. This one gets every call that no registered
// method takes, and answers UNIMPLEMENTED to those of other services. Thread-safe; it must outlive
// the server.
class StandardServices final : public grpc::CallbackGenericService {
 public:
  explicit StandardServices(const DoorParts& parts) : parts_(parts) {}

  // The health of "varve.v1.LogService" and "ready", at first false. The service "" always serves.
  void SetServing(bool serving);

  grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext* call) override;

 private:
  class HealthCall;

  const DoorParts& parts_;
  std::mutex mutex_;  // guards the rest; held while watchers are notified
  bool serving_ = false;
  std::set<HealthCall*> watchers_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GRPC_STANDARD_SERVICES_H_
