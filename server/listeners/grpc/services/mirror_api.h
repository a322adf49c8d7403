// The methods of varve.v1.MirrorService, each bound to the in-process service.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_MIRROR_API_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_MIRROR_API_H_

#include <memory>

#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/raw_service.h"

namespace varve::server {

class MirrorService;

// Both arguments must outlive the result.
std::unique_ptr<RawService> NewMirrorApi(const DoorParts& parts, MirrorService& service);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_MIRROR_API_H_
