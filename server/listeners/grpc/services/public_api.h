// The methods of varve.v1, each bound to the in-process service.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_PUBLIC_API_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_PUBLIC_API_H_

#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/service_type.h>

#include <memory>

#include "server/api/group_service.h"
#include "server/api/transaction_service.h"
#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/raw_service.h"

namespace varve::server {

class MirrorService;
class SecurityService;

// All arguments must outlive the result.
std::unique_ptr<RawService> NewPublicApi(const DoorParts& parts, GroupService& groups,
                                         TransactionService& transactions);
std::unique_ptr<RawService> NewMirrorApi(const DoorParts& parts, MirrorService& service);
std::unique_ptr<RawService> NewSecurityApi(const DoorParts& parts, SecurityService& service);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_PUBLIC_API_H_
