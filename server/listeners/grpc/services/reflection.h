// What the broker publishes by gRPC server reflection.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_REFLECTION_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_REFLECTION_H_

#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "varve/internal/v1/reflection.pb.h"

namespace varve::server {

class PublishedFiles;

// Describes the added services, the health and reflection services, and google.rpc.Status and
// ErrorInfo, which tools need to show the details of an error.
class ServiceReflection {
 public:
  ServiceReflection();
  ~ServiceReflection();

  // Call it before the first answer.
  void AddServices(std::set<std::string> names) { names_.merge(names); }
  // Thread-safe.
  varve::internal::reflection::ServerReflectionResponse Answer(
      const varve::internal::reflection::ServerReflectionRequest& request);

 private:
  std::set<std::string> names_;
  std::once_flag built_;
  std::unique_ptr<PublishedFiles> files_;  // built for the first request
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_REFLECTION_H_
