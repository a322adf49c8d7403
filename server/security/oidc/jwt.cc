#include "server/security/oidc/jwt.h"

#include <algorithm>
#include <set>
#include <utility>
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/http/json_fields.h"
#include "server/api/denial_groups.h"

namespace varve::server {
namespace {

using nlohmann::json;

// AMQP has 255 bytes for an error, which may quote two values.
constexpr size_t kQuotedClaimBytes = 96;

template <class... Pieces>
absl::Status BadToken(const Pieces&... pieces) {
  return MakeError(Reason::UNAUTHENTICATED, pieces...);
}

json DecodeTokenPart(std::string_view part) {
  std::string text;
  if (!IsBase64Url(part) || !absl::WebSafeBase64Unescape(ToAbsl(part), &text)) return nullptr;
  return ParseJsonObject(text);
}

// The names of claims may have dots themselves, as in "kubernetes.io.namespace".
const json& FindClaim(const json& claims, std::string_view path) {
  const json* object = &claims;
  size_t dot = path.find('.');
  while (dot != std::string_view::npos && JsonField(*object, path).is_null()) {
    if (const json& inner = JsonField(*object, path.substr(0, dot)); inner.is_object()) {
      object = &inner;
      path.remove_prefix(dot + 1);
      dot = path.find('.');
    } else {
      dot = path.find('.', dot + 1);
    }
  }
  return JsonField(*object, path);
}

absl::StatusOr<std::vector<std::string>> TextsOfClaim(const json& claims, std::string_view name) {
  const json& claim = FindClaim(claims, name);
  std::vector<std::string> texts;
  for (const json& element : claim) {  // A single value is its own only element.
    if (claim.is_object() || !element.is_string())
      return BadToken("the token's claim ", QuoteText(name),
                      " must be a string or a list of strings");
    texts.push_back(element.get<std::string>());
  }
  return texts;
}

absl::Status CheckTokenHeader(const json& header) {
  constexpr std::string_view kAlgorithms[] = {"RS256", "RS384", "RS512",   "PS256",
                                              "PS384", "PS512", "ES256",   "ES384",
                                              "ES512", "EdDSA", "Ed25519", "Ed448"};
  const std::string algorithm = JsonText(header, "alg");
  if (std::find(std::begin(kAlgorithms), std::end(kAlgorithms), algorithm) == std::end(kAlgorithms))
    return BadToken("the token's algorithm is ", QuoteText(algorithm, 32),
                    ", and the broker accepts only EdDSA, RS256, PS256, ES256 and their forms with "
                    "384 and 512");
  if (header.contains("crit"))
    return BadToken("the token requires extensions (crit) that the broker does not support");
  return absl::OkStatus();
}

absl::Status CheckTokenParties(const json& claims, const TokenRules& rules) {
  if (const std::string issuer = JsonText(claims, "iss"); issuer != rules.issuer)
    return BadToken("the token's issuer is ", QuoteText(issuer, kQuotedClaimBytes), ", not ",
                    QuoteText(rules.issuer));
  // An access token of Amazon Cognito names its client in place of an audience.
  const bool by_client = !claims.contains("aud") && JsonText(claims, "token_use") == "access";
  VARVE_ASSIGN_OR_RETURN(const std::vector<std::string> audiences,
                         TextsOfClaim(claims, by_client ? "client_id" : "aud"));
  if (std::find_first_of(audiences.begin(), audiences.end(), rules.audiences.begin(),
                         rules.audiences.end()) == audiences.end())
    return BadToken("the token's ", by_client ? "client_id" : "audience", " is ",
                    QuoteText(absl::StrJoin(audiences, ", "), kQuotedClaimBytes), ", not ",
                    QuoteText(absl::StrJoin(rules.audiences, " or ")));
  // Accepting it as a bearer token would undo its protection against theft.
  if (claims.contains("cnf"))
    return BadToken(
        "the token is bound to a key of the client (cnf), and the broker accepts only bearer "
        "tokens");
  return absl::OkStatus();
}

absl::StatusOr<WallTime> TimeOfClaim(const json& claims, std::string_view name) {
  constexpr double kLatestSeconds = 253'402'300'800;  // the year 10000
  const json& claim = JsonField(claims, name);
  const double seconds = claim.is_number() ? claim.get<double>() : -1;
  if (seconds < 0 || seconds > kLatestSeconds)
    return BadToken("the token's claim ", QuoteText(name), " must be a time in seconds since 1970");
  return WallTime(static_cast<int64_t>(seconds * 1000));
}

absl::Status ReadTokenTimes(const json& claims, int64_t skew_ms, WallTime now, TokenClaims* out) {
  VARVE_ASSIGN_OR_RETURN(out->expires_at, TimeOfClaim(claims, "exp"));
  out->valid_until = out->expires_at + skew_ms;
  if (now >= out->valid_until)
    return BadToken("the token expired ", (now - out->expires_at) / 1000,
                    " s ago, by the broker's clock");
  for (const char* name : {"nbf", "iat"}) {
    if (!claims.contains(name)) continue;
    VARVE_ASSIGN_OR_RETURN(const WallTime start, TimeOfClaim(claims, name));
    if (start > now + skew_ms)
      return BadToken("the token is not valid yet: its claim ", QuoteText(name), " is ",
                      (start - now) / 1000, " s ahead of the broker's clock");
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> UserOfToken(const json& claims, std::string_view name) {
  const json& claim = FindClaim(claims, name);
  if (!claim.is_string())
    return BadToken("the token has no text in the claim ", QuoteText(name),
                    ", which security.oidc.user_claim names");
  // Some providers let a user enter any address.
  if (const json& verified = JsonField(claims, "email_verified");
      name == "email" && !verified.is_null() && verified != true && verified != "true")
    return BadToken("the token's email address is not verified");
  std::string user = StrCat(kTokenUserPrefix, claim.get<std::string>());
  if (IsTokenPrincipal(user)) return user;
  return BadToken("the token's claim ", QuoteText(name), " must be a name of 1 to ",
                  kMaxTokenPrincipalBytes - kTokenUserPrefix.size(),
                  " bytes without control characters");
}

// Returns the claim by which the provider says that it has left the groups out, or "".
std::string_view OverageClaim(const json& claims, std::string_view name) {
  const json& elsewhere = JsonField(claims, "_claim_names");
  if (!JsonField(elsewhere, name).is_null() ||
      !JsonField(elsewhere, name.substr(0, name.find('.'))).is_null())
    return "_claim_names";
  // Entra ID has the same markers when it is set to send the groups in another claim.
  if (name != "groups" && !FindClaim(claims, name).is_null()) return "";
  if (!JsonField(elsewhere, "groups").is_null()) return "_claim_names";
  const json& has_groups = JsonField(claims, "hasgroups");
  if (!has_groups.is_null() && has_groups != false && has_groups != "false") return "hasgroups";
  for (const char* marker : {"groups:src1", "http://schemas.microsoft.com/claims/groups.link"})
    if (claims.contains(marker)) return marker;
  return "";
}

// "cognito:groups", "Groups" and "https://example.com/group" all give "group".
std::string StemOfClaim(std::string_view name) {
  std::string stem = absl::AsciiStrToLower(ToAbsl(name.substr(name.find_last_of(":/.") + 1)));
  if (stem.ends_with('s')) stem.pop_back();
  if (stem == "memberof" || stem == "member_of") return "group";
  return stem == "scp" ? "scope" : stem;
}

// Some providers write a list as one string: "a,b", "[a, b]" or the list's JSON.
void AddListedNames(std::string_view text, std::string_view stem, std::vector<std::string>* names) {
  const char* const separators = stem == "scope" ? " " : ",;[]\"";
  for (const absl::string_view part : absl::StrSplit(ToAbsl(text), absl::ByAnyChar(separators)))
    names->emplace_back(absl::StripAsciiWhitespace(part));
}

// Collects the names in other spellings of the groups claim, down to `depth` nested objects.
void AddOtherSpellings(const json& object, std::string_view stem, int depth,
                       std::vector<std::string>* names) {
  for (const auto& [name, value] : object.items()) {
    if (value.is_object()) {
      if (depth > 0 && name != "_claim_names") AddOtherSpellings(value, stem, depth - 1, names);
      continue;
    }
    if (StemOfClaim(name) != stem) continue;
    for (const json& element : value)  // A single value is its own only element.
      if (element.is_string()) names->push_back(element.get<std::string>());
    if (value.is_string()) AddListedNames(value.get<std::string>(), stem, names);
  }
}

// Returns the groups that the token shows in another place or form.
absl::StatusOr<std::vector<std::string>> MisplacedGroups(const json& claims,
                                                         std::string_view name) {
  const std::string stem = StemOfClaim(name);
  const json& claim = FindClaim(claims, name);
  std::vector<std::string> names;
  if (claim.is_string()) AddListedNames(claim.get<std::string>(), stem, &names);
  if (!claim.is_null()) return names;
  const json& elsewhere = JsonField(claims, "_claim_names");
  for (const auto& [other, source] : elsewhere.items())
    if (StemOfClaim(other) == stem)
      return BadToken("the provider has left the claim ", QuoteText(other, kQuotedClaimBytes),
                      " out of the token (_claim_names); let it send fewer groups");
  for (size_t dot = name.find('.'); dot != std::string_view::npos; dot = name.find('.', dot + 1))
    if (const json& outer = FindClaim(claims, name.substr(0, dot));
        !outer.is_object() && !outer.empty())
      return BadToken("the token's claim ", QuoteText(name.substr(0, dot)),
                      " must be an object, because security.oidc.groups_claim leads into it");
  AddOtherSpellings(claims, stem, /*depth=*/2, &names);
  return names;
}

// A group that is left out might have a deny, so only those are that no ACL can name.
absl::StatusOr<std::vector<std::string>> GroupsOfToken(const json& claims,
                                                       const TokenRules& rules) {
  const std::string_view name = rules.groups_claim;
  std::set<std::string> groups;
  if (!rules.trust_missing_groups && (name.empty() || FindClaim(claims, name).is_null()))
    groups.emplace(kUnknownGroups);
  if (name.empty()) return std::vector<std::string>(groups.begin(), groups.end());
  if (const std::string_view marker = OverageClaim(claims, name); !marker.empty())
    return BadToken("the provider has left the claim ", QuoteText(name), " out of the token (",
                    marker, "); let it send fewer groups");
  VARVE_ASSIGN_OR_RETURN(std::vector<std::string> texts, TextsOfClaim(claims, name));
  if ((name == "scope" || name == "scp") && texts.size() == 1) {
    const std::string scopes = texts.front();
    texts.assign(1, "");
    for (const char c : scopes) {
      if (c == ' ')
        texts.emplace_back();
      else
        texts.back() += c;
    }
  }
  for (const std::string& text : texts)
    if (std::string group = StrCat(kTokenGroupPrefix, text); IsTokenPrincipal(group))
      groups.insert(std::move(group));
  VARVE_ASSIGN_OR_RETURN(const std::vector<std::string> misplaced, MisplacedGroups(claims, name));
  for (const std::string& text : misplaced)
    if (const std::string group = StrCat(kTokenGroupPrefix, text);
        IsTokenPrincipal(group) && !groups.contains(group))
      groups.insert(StrCat(kDenialOnlyMark, group));
  if (groups.size() > kMaxTokenGroups)
    return BadToken("the token has ", groups.size(), " groups, more than ", kMaxTokenGroups);
  return std::vector<std::string>(groups.begin(), groups.end());
}

}  // namespace

bool IsBase64Url(std::string_view text) {
  return !text.empty() && text.size() % 4 != 1 && std::all_of(text.begin(), text.end(), [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '-' || c == '_';
  });
}

absl::StatusOr<UnverifiedToken> ReadToken(std::string_view token, const TokenRules& rules,
                                          WallTime now) {
  if (token.size() > kMaxTokenBytes)
    return BadToken("the token has ", token.size(), " bytes, more than ", kMaxTokenBytes);
  if (std::count(token.begin(), token.end(), '.') != 2)
    return BadToken(
        "the token is not a signed JWT of three parts; the provider may issue opaque or encrypted "
        "tokens for this audience");
  const size_t first = token.find('.'), second = token.rfind('.');
  const json header = DecodeTokenPart(token.substr(0, first));
  const json claims = DecodeTokenPart(token.substr(first + 1, second - first - 1));
  if (header.is_null() || claims.is_null())
    return BadToken("the token's header and claims must be JSON objects in base64url");
  VARVE_RETURN_IF_ERROR(CheckTokenHeader(header));
  if (!IsBase64Url(token.substr(second + 1)))
    return BadToken("the token's signature is missing or not in base64url");
  VARVE_RETURN_IF_ERROR(CheckTokenParties(claims, rules));
  UnverifiedToken read{JsonText(header, "alg"), JsonText(header, "kid"), {}};
  VARVE_RETURN_IF_ERROR(ReadTokenTimes(claims, rules.clock_skew / kMillisecond, now, &read.claims));
  VARVE_ASSIGN_OR_RETURN(read.claims.user, UserOfToken(claims, rules.user_claim));
  VARVE_ASSIGN_OR_RETURN(read.claims.groups, GroupsOfToken(claims, rules));
  return read;
}

}  // namespace varve::server
