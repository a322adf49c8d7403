// Makes the calls of a service log in before gRPC reads their messages.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_LOGIN_HANDLER_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_LOGIN_HANDLER_H_

#include <grpcpp/generic/async_generic_service.h>

#include "server/api/gate.h"
#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/call_logins.h"
#include "server/listeners/grpc/raw_service.h"

namespace varve::server {

// Call it before `service` is registered. A call whose login fails never reaches its method.
// `logins` and `gate` must outlive the server.
//
// The unary methods are not registered, so the generic service must pass its calls to
// BeginUnaryAfterLogin. gRPC would read the message of a registered one before the login. Also,
// gRPC 1.51 gives each connection a table with 160 bytes for every registered method.
void RequireLogins(RawService& service, CallLogins& logins, const Gate& gate);

// Returns null if the call names no unary method. Requires `parts.logins`.
grpc::ServerGenericBidiReactor* BeginUnaryAfterLogin(const DoorParts& parts,
                                                     grpc::GenericCallbackServerContext& call);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_LOGIN_HANDLER_H_
