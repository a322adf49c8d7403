// Checks the SASL response of an AMQP client.
#ifndef VARVE_SERVER_LISTENERS_AMQP_LOGIN_H_
#define VARVE_SERVER_LISTENERS_AMQP_LOGIN_H_

#include <string>
#include <string_view>

#include "server/api/request_context.h"
#include "server/api/security.h"

namespace varve::server::amqp {

// AMQP has no connection without a login, so an anonymous client uses this name and password.
inline constexpr std::string_view kGuest = "guest";

struct SaslResponse {
  std::string mechanism;
  std::string bytes;
};

// Whether a client with this certificate name (empty if it has none) can use EXTERNAL.
bool AcceptsCertificate(Security* security, std::string_view certificate_name);

// Supports PLAIN, AMQPLAIN and EXTERNAL. Unless authentication is required, guest/guest is the
// anonymous user; if it is off, or `security` is null, that is the only login. `done` runs within
// the call or on a worker thread.
void CheckLogin(Security* security, const RequestContext& connection,
                std::string_view certificate_name, const SaslResponse& response,
                Authenticator::Done done);

// Whether the client may open the virtual host of `context`. Everybody may open "/", because users
// of topics need no right there. UNKNOWN_VIRTUAL_HOST, or PERMISSION_DENIED, which is audited.
absl::Status CheckVirtualHost(Security* security, const RequestContext& context);

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_LOGIN_H_
