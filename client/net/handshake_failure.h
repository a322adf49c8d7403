// The cause of a failed TLS handshake, in words for the client's user.
#ifndef VARVE_CLIENT_NET_HANDSHAKE_FAILURE_H_
#define VARVE_CLIENT_NET_HANDSHAKE_FAILURE_H_

#include <openssl/types.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "client/net/client_tls.h"

namespace varve::client {

inline constexpr std::string_view kPortWithoutTls =
    "the client uses TLS, but this port speaks plaintext";
inline constexpr std::string_view kPortRequiresTls =
    "this port requires TLS, but the client uses plaintext";

// `error` is OpenSSL's error code, and `server_name` is the name that was verified. TLS_FAILED for
// a refused certificate or option, and UNAVAILABLE for a failure that may pass.
absl::Status HandshakeFailure(const SSL* session, uint64_t error, const ClientTls& tls,
                              const std::string& server_name);

}  // namespace varve::client

#endif  // VARVE_CLIENT_NET_HANDSHAKE_FAILURE_H_
