#include "server/api/token_login.h"

#include <algorithm>
#include <limits>
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_replace.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/used_rights.h"

namespace varve::server {
namespace {

// Removes the text up to and including the next separator.
std::string_view TakeUntil(char separator, std::string_view* rest) {
  const std::string_view field = rest->substr(0, rest->find(separator));
  rest->remove_prefix(std::min(rest->size(), field.size() + 1));
  return field;
}

absl::Status BadOauthBearer(std::string_view problem) {
  return MakeError(Reason::UNAUTHENTICATED, "the OAUTHBEARER message is malformed: ", problem);
}

}  // namespace

bool HasTokenPrefix(std::string_view name) {
  return name.starts_with(kTokenUserPrefix) || name.starts_with(kTokenGroupPrefix);
}

bool IsTokenPrincipal(std::string_view name) {
  if (!HasTokenPrefix(name) || name.size() > kMaxTokenPrincipalBytes) return false;
  const std::string_view bare = name.substr(name.find(':') + 1);
  // An ACL for "oidc:*" would look like a wildcard, and be none.
  return !bare.empty() && bare != "*" && EscapeText(bare) == bare;
}

TokenClaimsRef TokenSession::claims() const {
  const std::lock_guard lock(mutex_);
  return claims_;
}

void TokenSession::Replace(TokenClaimsRef claims) {
  const std::lock_guard lock(mutex_);
  claims_ = std::move(claims);
}

Identity TokenIdentity(TokenClaimsRef claims) {
  Identity identity{claims->user, LoginMethod::kToken};
  identity.token = std::make_shared<TokenSession>(std::move(claims));
  return identity;
}

absl::Status RenewToken(const RequestContext& connection, const Identity& fresh) {
  const Identity& current = connection.identity;
  if (current.token == nullptr || fresh.token == nullptr || current.user != fresh.user)
    return MakeError(Reason::UNAUTHENTICATED, "a connection of user ", QuoteText(current.user),
                     " cannot re-authenticate as ", QuoteText(fresh.user));
  const bool same_groups = current.token->claims()->groups == fresh.token->claims()->groups;
  current.token->Replace(fresh.token->claims());
  if (!same_groups && connection.used_rights != nullptr) connection.used_rights->Invalidate();
  return absl::OkStatus();
}

bool ExtendToken(const Identity& session, const Identity& fresh) {
  if (session.token == nullptr || fresh.token == nullptr || session.user != fresh.user)
    return false;
  const TokenClaimsRef held = session.token->claims(), offered = fresh.token->claims();
  if (held != offered && held->groups != offered->groups) return false;
  if (offered->valid_until > held->valid_until) session.token->Replace(offered);
  return true;
}

std::string UserWithGroups(const Identity& identity) {
  std::string text = identity.user;
  if (identity.token == nullptr) return text;
  const TokenClaimsRef claims = identity.token->claims();
  for (const std::string& group : claims->groups) text.append("\n").append(group);
  return text;
}

Identity DelegatedTokenIdentity(std::string_view user_with_groups) {
  auto claims = std::make_shared<TokenClaims>();
  claims->user = TakeUntil('\n', &user_with_groups);
  while (!user_with_groups.empty()) claims->groups.emplace_back(TakeUntil('\n', &user_with_groups));
  claims->expires_at = claims->valid_until = WallTime(std::numeric_limits<int64_t>::max());
  return TokenIdentity(std::move(claims));
}

std::optional<std::string_view> BearerTokenOf(std::string_view header) {
  if (!absl::EqualsIgnoreCase(ToAbsl(TakeUntil(' ', &header)), "Bearer")) return std::nullopt;
  return ToStd(absl::StripAsciiWhitespace(ToAbsl(header)));
}

// Base64 turns the usual beginnings of a JSON object into these letters.
bool LooksLikeToken(std::string_view password) {
  return (password.starts_with("eyJ") || password.starts_with("eyAi") ||
          password.starts_with("ewog")) &&
         std::count(password.begin(), password.end(), '.') >= 2;
}

absl::StatusOr<OauthBearerMessage> ParseOauthBearer(std::string_view message) {
  const std::string_view binding = TakeUntil(',', &message);
  if (binding != "n" && binding != "y")
    return BadOauthBearer("it must begin with \"n,\" or \"y,\"");
  OauthBearerMessage parsed;
  if (const std::string_view id = TakeUntil(',', &message); !id.empty()) {
    if (!id.starts_with("a=")) return BadOauthBearer("the authorization id must begin with \"a=\"");
    parsed.authorization_id =
        absl::StrReplaceAll(ToAbsl(id.substr(2)), {{"=2C", ","}, {"=3D", "="}});
  }
  if (!message.starts_with('\1') || !message.ends_with("\1\1"))
    return BadOauthBearer("its fields must be enclosed in bytes of value 1");
  // The RFC tells a server to ignore the keys that it does not know.
  while (!message.empty()) {
    std::string_view field = TakeUntil('\1', &message);
    if (TakeUntil('=', &field) != "auth") continue;
    const std::optional<std::string_view> token = BearerTokenOf(field);
    if (!token) break;
    parsed.token = *token;
    return parsed;
  }
  return BadOauthBearer("it has no field \"auth=Bearer TOKEN\"");
}

}  // namespace varve::server
