// The cryptography of logins. All of it is OpenSSL's. Every function is thread-safe.
#ifndef VARVE_SERVER_SECURITY_CRYPTO_H_
#define VARVE_SERVER_SECURITY_CRYPTO_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/api/security.h"

namespace varve::server {

inline constexpr ScramMechanism kScramMechanisms[] = {ScramMechanism::kSha256,
                                                      ScramMechanism::kSha512};

size_t DigestBytes(ScramMechanism mechanism);
std::string Digest(ScramMechanism mechanism, std::string_view data);
std::string Hmac(ScramMechanism mechanism, std::string_view key, std::string_view data);
// PBKDF2, which RFC 5802 calls Hi. It takes milliseconds.
std::string SaltPassword(ScramMechanism mechanism, std::string_view password, std::string_view salt,
                         uint32_t iterations);
// The time depends on the sizes alone.
bool SecretsEqual(std::string_view a, std::string_view b);
// For salts, nonces and keys, which the injected Random is too predictable for.
std::string SecretRandomBytes(size_t count);

std::string ToBase64(std::string_view bytes);
// Accepts only what ToBase64 writes.
std::optional<std::string> FromBase64(std::string_view text);

// The 4 or 16 bytes of an IP address; 4 for an IPv4-mapped one. Empty if the text is no address.
std::string IpAddressBytes(std::string_view text);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_CRYPTO_H_
