// How the TLS layer tells the authenticator that a verified certificate names no user.
#ifndef VARVE_COMMON_CREDENTIALS_CERTIFICATE_USER_H_
#define VARVE_COMMON_CREDENTIALS_CERTIFICATE_USER_H_

#include <string_view>

namespace varve {

// A listener passes the result of the handshake on as one string: the user's name, or this prefix
// and the error message for the client. No user's name has a colon.
inline constexpr std::string_view kNoCertificateUser = ":";

}  // namespace varve

#endif  // VARVE_COMMON_CREDENTIALS_CERTIFICATE_USER_H_
