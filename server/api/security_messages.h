// Writes users, ACLs and connections as the public API shows them.
#ifndef VARVE_SERVER_API_SECURITY_MESSAGES_H_
#define VARVE_SERVER_API_SECURITY_MESSAGES_H_

#include "server/api/connection_info.h"
#include "server/api/security_service.h"
#include "varve/v1/security.pb.h"

namespace varve::server {

void WriteMessage(const UserInfo& in, v1::User* out);
void WriteMessage(const Acl& in, v1::Acl* out);
void WriteMessage(const ConnectionInfo& in, v1::ClientConnection* out);
void WriteMessage(const ThrottledClientInfo& in, v1::ThrottledClient* out);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_SECURITY_MESSAGES_H_
