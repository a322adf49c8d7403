// Any bytes as an OAUTHBEARER message and a token, and as four lines: a token's header, claims and
// signature, and a key set. No claim may turn into another user or group when it is stored.
#include <algorithm>
#include <cstdint>
#include "absl/strings/escaping.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/security/oidc/key_set.h"

namespace varve::server {
namespace {

void CheckTokenRefusal(const absl::Status& status) {
  VARVE_CHECK(status.ok() || ReasonOf(status) == Reason::UNAUTHENTICATED, MessageOf(status));
  VARVE_CHECK(EscapeText(MessageOf(status)) == MessageOf(status));
}

void FuzzToken(std::string_view bytes) {
  const TokenRules rules{.issuer = "i", .audiences = {"a"}, .groups_claim = "realm.roles"};
  const WallTime now(1'000'000);
  CheckTokenRefusal(ParseOauthBearer(bytes).status());
  CheckTokenRefusal(ReadToken(BearerTokenOf(bytes).value_or(bytes), rules, now).status());

  std::string token;
  for (const char* separator : {"", ".", "."}) {
    const std::string_view line = bytes.substr(0, bytes.find('\n'));
    bytes.remove_prefix(std::min(bytes.size(), line.size() + 1));
    token += separator + absl::WebSafeBase64Escape(ToAbsl(line));
  }
  const absl::StatusOr<KeySet> keys = KeySet::Parse(bytes);
  const absl::StatusOr<UnverifiedToken> read = ReadToken(token, rules, now);
  CheckTokenRefusal(read.status());
  if (!read.ok()) return;
  VARVE_CHECK(read->claims.user.starts_with(kTokenUserPrefix) && read->claims.valid_until > now);
  const Identity stored = DelegatedTokenIdentity(
      UserWithGroups(TokenIdentity(std::make_shared<TokenClaims>(read->claims))));
  VARVE_CHECK(stored.user == read->claims.user &&
              stored.token->claims()->groups == read->claims.groups);
  if (keys.ok()) CheckTokenRefusal(keys->CheckSignature(token, *read));
}

}  // namespace
}  // namespace varve::server

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  varve::server::FuzzToken({reinterpret_cast<const char*>(data), size});
  return 0;
}
