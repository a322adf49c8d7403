// Decodes a JSON Web Token (RFC 7519), and checks all but its signature.
#ifndef VARVE_SERVER_SECURITY_OIDC_JWT_H_
#define VARVE_SERVER_SECURITY_OIDC_JWT_H_

#include <string>
#include <string_view>
#include <vector>
#include "absl/status/statusor.h"
#include "common/env/clock.h"
#include "server/api/token_login.h"

namespace varve::server {

inline constexpr size_t kMaxTokenGroups = 256;

struct TokenRules {
  std::string issuer = {};
  std::vector<std::string> audiences = {};  // A token must have one of them.
  // The name of a claim, or a path with dots into nested claims.
  std::string user_claim = "sub";
  std::string groups_claim = "groups";  // empty: tokens have no groups
  Nanos clock_skew = 0;
  bool trust_missing_groups = false;  // A token without the groups claim has no groups.
};

struct UnverifiedToken {
  std::string algorithm;  // RS, PS or ES with 256, 384 or 512; EdDSA, Ed25519 or Ed448
  std::string key_id;     // may be empty
  TokenClaims claims;
};

// UNAUTHENTICATED names the cause, and never quotes the token.
absl::StatusOr<UnverifiedToken> ReadToken(std::string_view token, const TokenRules& rules,
                                          WallTime now);

// Whether `text` is base64url without padding, and not empty.
bool IsBase64Url(std::string_view text);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_OIDC_JWT_H_
