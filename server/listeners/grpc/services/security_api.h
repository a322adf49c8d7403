// The methods of varve.v1.SecurityService, each bound to the in-process service.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_SECURITY_API_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_SECURITY_API_H_

#include <memory>

#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/raw_service.h"

namespace varve::server {

class SecurityService;

// Both arguments must outlive the result.
std::unique_ptr<RawService> NewSecurityApi(const DoorParts& parts, SecurityService& service);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_SECURITY_API_H_
