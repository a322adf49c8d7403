// Makes the calls of a service log in before gRPC reads their messages.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_LOGIN_HANDLER_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_LOGIN_HANDLER_H_

#include "server/api/gate.h"
#include "server/listeners/grpc/call_logins.h"
#include "server/listeners/grpc/raw_service.h"

namespace varve::server {

// Call it before `service` is registered. A call whose login fails never reaches its method.
// `logins` and `gate` must outlive the server.
void RequireLogins(RawService& service, CallLogins& logins, const Gate& gate);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_LOGIN_HANDLER_H_
