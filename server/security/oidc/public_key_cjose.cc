// The only file that calls libcjose.
#include <cjose/cjose.h>
#include <openssl/err.h>
#include "server/security/oidc/public_key.h"

namespace varve::server {
namespace {

class CjoseKey final : public PublicKey {
 public:
  explicit CjoseKey(cjose_jwk_t* key) : key_(key, cjose_jwk_release) {}

  [[nodiscard]] bool HasSigned(std::string_view token) const override {
    const std::unique_ptr<cjose_jws_t, decltype(&cjose_jws_release)> message(
        cjose_jws_import(token.data(), token.size(), nullptr), cjose_jws_release);
    const bool valid = message != nullptr && cjose_jws_verify(message.get(), key_.get(), nullptr);
    ERR_clear_error();  // A TLS connection on this thread would take the error for its own.
    return valid;
  }

 private:
  const std::unique_ptr<cjose_jwk_t, decltype(&cjose_jwk_release)> key_;
};

}  // namespace

bool PublicKey::Supported() { return true; }

std::shared_ptr<const PublicKey> PublicKey::Import(const std::string& jwk) {
  cjose_err error{};
  cjose_jwk_t* imported = cjose_jwk_import(jwk.data(), jwk.size(), &error);
  ERR_clear_error();
  if (imported == nullptr) return nullptr;
  auto key = std::make_shared<const CjoseKey>(imported);
  const cjose_jwk_kty_t type = cjose_jwk_get_kty(imported, &error);
  const size_t bits = cjose_jwk_get_keysize(imported, &error);
  if (type == CJOSE_JWK_KTY_EC || (type == CJOSE_JWK_KTY_RSA && bits >= 2048 && bits <= 8192))
    return key;
  return nullptr;
}

}  // namespace varve::server
