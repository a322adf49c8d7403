// KeySet: the keys with which a provider signs its tokens (RFC 7517).
#ifndef VARVE_SERVER_SECURITY_OIDC_KEY_SET_H_
#define VARVE_SERVER_SECURITY_OIDC_KEY_SET_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>
#include "absl/status/statusor.h"
#include "server/security/oidc/jwt.h"
#include "server/security/oidc/public_key.h"

namespace varve::server {

// Immutable, and so thread-safe.
class KeySet {
 public:
  static constexpr size_t kMaxKeys = 100;

  struct SkippedKey {
    std::string id;
    std::string reason;
    bool for_signatures;  // Many providers also publish keys for encryption, which is no fault.
  };

  // Skips the keys that are not meant or not fit to verify signatures. UNAVAILABLE if the text
  // is no key set.
  static absl::StatusOr<KeySet> Parse(std::string_view text);

  [[nodiscard]] size_t size() const { return keys_.size(); }
  [[nodiscard]] const std::vector<SkippedKey>& skipped() const { return skipped_; }
  [[nodiscard]] bool Contains(std::string_view key_id) const;
  // `read` is what ReadToken made of `token`. UNAUTHENTICATED names the cause.
  [[nodiscard]] absl::Status CheckSignature(std::string_view token,
                                            const UnverifiedToken& read) const;

 private:
  struct Key {
    std::string id;
    std::string algorithm;  // empty: any for RSA; for EdDSA, the curve
    std::shared_ptr<const PublicKey> key;
  };
  std::vector<Key> keys_;
  std::vector<SkippedKey> skipped_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_OIDC_KEY_SET_H_
