// EdDSA, which libcjose lacks.
#include <openssl/err.h>
#include <openssl/evp.h>
#include "absl/strings/escaping.h"
#include "common/base/strings.h"
#include "server/security/oidc/public_key.h"

namespace varve::server {
namespace {

const unsigned char* UnsignedBytes(std::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}

class EdwardsKey final : public PublicKey {
 public:
  explicit EdwardsKey(EVP_PKEY* key) : key_(key, EVP_PKEY_free) {}

  [[nodiscard]] bool HasSigned(std::string_view token) const override {
    const std::string_view message = token.substr(0, token.rfind('.'));
    std::string signature;
    if (message.size() == token.size() ||
        !absl::WebSafeBase64Unescape(ToAbsl(token.substr(message.size() + 1)), &signature))
      return false;
    const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context(EVP_MD_CTX_new(),
                                                                          EVP_MD_CTX_free);
    const bool valid =
        context != nullptr &&
        EVP_DigestVerifyInit(context.get(), nullptr, nullptr, nullptr, key_.get()) == 1 &&
        EVP_DigestVerify(context.get(), UnsignedBytes(signature), signature.size(),
                         UnsignedBytes(message), message.size()) == 1;
    ERR_clear_error();  // A TLS connection on this thread would take the error for its own.
    return valid;
  }

 private:
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key_;
};

}  // namespace

std::shared_ptr<const PublicKey> PublicKey::ImportEdwards(std::string_view curve,
                                                          const std::string& x) {
  std::string bytes;
  if ((curve != "Ed25519" && curve != "Ed448") || !absl::WebSafeBase64Unescape(x, &bytes))
    return nullptr;
  EVP_PKEY* key = EVP_PKEY_new_raw_public_key(curve == "Ed448" ? EVP_PKEY_ED448 : EVP_PKEY_ED25519,
                                              nullptr, UnsignedBytes(bytes), bytes.size());
  ERR_clear_error();
  return key == nullptr ? nullptr : std::make_shared<const EdwardsKey>(key);
}

}  // namespace varve::server
