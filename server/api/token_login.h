// Logins with a token: what a token says, how listeners receive it, and how a session is renewed.
#ifndef VARVE_SERVER_API_TOKEN_LOGIN_H_
#define VARVE_SERVER_API_TOKEN_LOGIN_H_

#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>
#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "server/api/request_context.h"

namespace varve::server {

// A token of Entra ID with its 200 groups fits, and a login stays within the listeners' 16 KiB.
inline constexpr size_t kMaxTokenBytes = 14 << 10;
// The names that come from tokens have these prefixes. The name of a local user has no colon.
inline constexpr std::string_view kTokenUserPrefix = "oidc:";
inline constexpr std::string_view kTokenGroupPrefix = "group:";
inline constexpr size_t kMaxTokenPrincipalBytes = 255;  // with the prefix

bool HasTokenPrefix(std::string_view name);
// Whether `name` is a prefix and a name without control characters, within the size limit.
bool IsTokenPrincipal(std::string_view name);

// What the broker keeps of a verified token.
struct TokenClaims {
  std::string user = {};                 // with its prefix
  std::vector<std::string> groups = {};  // with their prefix, sorted
  WallTime expires_at = {};
  WallTime valid_until = {};  // later by the allowed clock skew
};
using TokenClaimsRef = std::shared_ptr<const TokenClaims>;

// The current token of a connection. Thread-safe.
class TokenSession {
 public:
  explicit TokenSession(TokenClaimsRef claims) : claims_(std::move(claims)) {}
  [[nodiscard]] TokenClaimsRef claims() const;
  void Replace(TokenClaimsRef claims);

 private:
  mutable std::mutex mutex_;
  TokenClaimsRef claims_;
};

// Thread-safe.
class TokenVerifier {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<TokenClaimsRef>)>;
  virtual ~TokenVerifier() = default;
  // Never blocks. `done` runs once, within the call or on the verifier's thread.
  virtual void Verify(std::string_view token, Done done) = 0;
  // Waits for a callback that runs, and drops the others. Verify must not be called afterwards.
  virtual void Stop() = 0;
};

// An identity with a session of its own.
Identity TokenIdentity(TokenClaimsRef claims);
// Gives the session of `connection` the token of `fresh`. If the groups differ, UsedRights::Check
// looks at the connection's rights again. UNAUTHENTICATED unless both are tokens of one user.
absl::Status RenewToken(const RequestContext& connection, const Identity& fresh);
// If both are tokens with the same user and groups, lets `session` last as long as the later one,
// and returns true.
bool ExtendToken(const Identity& session, const Identity& fresh);

// The user, followed by a line for each group of its token. This form is stored with the work that
// goes on without the user, and sent to other brokers.
std::string UserWithGroups(const Identity& identity);
// The reverse, for a text that begins with kTokenUserPrefix. The identity never expires.
Identity DelegatedTokenIdentity(std::string_view user_with_groups);

// The token of an `authorization` header with the scheme Bearer (RFC 6750).
std::optional<std::string_view> BearerTokenOf(std::string_view header);
// Whether a password has the form of a JWT.
bool LooksLikeToken(std::string_view password);

struct OauthBearerMessage {
  std::string authorization_id;  // may be empty
  std::string_view token;
};
// The client's first message of SASL OAUTHBEARER (RFC 7628). UNAUTHENTICATED if it is malformed.
absl::StatusOr<OauthBearerMessage> ParseOauthBearer(std::string_view message);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_TOKEN_LOGIN_H_
