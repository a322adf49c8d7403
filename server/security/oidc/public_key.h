// PublicKey: checks the signatures of tokens.
#ifndef VARVE_SERVER_SECURITY_OIDC_PUBLIC_KEY_H_
#define VARVE_SERVER_SECURITY_OIDC_PUBLIC_KEY_H_

#include <memory>
#include <string>
#include <string_view>

namespace varve::server {

// Thread-safe.
class PublicKey {
 public:
  // False in a build without libcjose, which imports no key.
  static bool Supported();
  // Null unless `jwk` is an elliptic-curve key, or an RSA key of 2,048 to 8,192 bits.
  static std::shared_ptr<const PublicKey> Import(const std::string& jwk);
  // Null unless `curve` is Ed25519 or Ed448, and `x` is a key of it in base64url (RFC 8037).
  static std::shared_ptr<const PublicKey> ImportEdwards(std::string_view curve,
                                                        const std::string& x);

  virtual ~PublicKey() = default;
  // The caller must have checked the token's algorithm.
  [[nodiscard]] virtual bool HasSigned(std::string_view token) const = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_OIDC_PUBLIC_KEY_H_
