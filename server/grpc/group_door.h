// GroupDoor: varve.v1.GroupService on the in-process service.
#ifndef VARVE_SERVER_GRPC_GROUP_DOOR_H_
#define VARVE_SERVER_GRPC_GROUP_DOOR_H_

#include <grpcpp/grpcpp.h>

#include <memory>

#include "common/env/clock.h"
#include "server/api/group_service.h"
#include "server/grpc/call_context.h"

namespace varve::server {

// Both outlive the door, which outlives the gRPC server that it is registered with.
std::unique_ptr<grpc::Service> NewGroupDoor(GroupService& service, const Clock& clock,
                                            OpenStreams& streams);

}  // namespace varve::server

#endif  // VARVE_SERVER_GRPC_GROUP_DOOR_H_
