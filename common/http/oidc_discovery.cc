#include "common/http/oidc_discovery.h"

#include <algorithm>
#include <utility>
#include "common/base/error.h"
#include "common/base/host_port.h"
#include "common/base/text.h"
#include "common/http/json_fields.h"
#include "common/http/redaction.h"
#include "common/http/url.h"

namespace varve {

bool IsProtectedUrl(std::string_view url) {
  const bool secure = url.starts_with("https://");
  if (!secure && !url.starts_with("http://")) return false;
  if (std::any_of(url.begin(), url.end(), [](char c) { return c <= ' ' || c > '~' || c == '\\'; }))
    return false;
  const absl::StatusOr<Url> parts = ParseUrl(url);
  return parts.ok() && !parts->has_login() && (secure || IsLoopback(parts->host));
}

absl::StatusOr<std::string> FetchDocument(HttpClient& http, const std::string& url,
                                          std::string_view bearer) {
  HttpClientRequest request{.url = url};
  if (!bearer.empty()) request.headers["authorization"] = StrCat("Bearer ", bearer);
  VARVE_ASSIGN_OR_RETURN(HttpClientResponse response, http.Send(request));
  if (response.status == 200) return std::move(response.body);
  return MakeError(Reason::UNAVAILABLE, QuoteUrl(url), " answered with HTTP status ",
                   response.status);
}

absl::StatusOr<std::string> DiscoverEndpoint(HttpClient& http, std::string_view issuer,
                                             std::string_view field, std::string_view bearer) {
  const std::string url =
      StrCat(issuer, issuer.ends_with('/') ? "" : "/", ".well-known/openid-configuration");
  VARVE_ASSIGN_OR_RETURN(const std::string text, FetchDocument(http, url, bearer));
  const nlohmann::json document = ParseJsonObject(text);
  if (document.is_null())
    return MakeError(Reason::UNAVAILABLE, QuoteText(url), " is not a JSON object");
  if (const std::string named = JsonText(document, "issuer"); named != issuer)
    return MakeError(Reason::UNAVAILABLE, "the provider calls itself ", QuoteText(named),
                     ", but the configured issuer is ", QuoteText(issuer));
  std::string endpoint = JsonText(document, field);
  if (!IsProtectedUrl(endpoint) ||
      (issuer.starts_with("https:") && !endpoint.starts_with("https:")))
    return MakeError(Reason::UNAVAILABLE, "the provider's ", field, " is ", QuoteText(endpoint),
                     ", which is not an https URL");
  return endpoint;
}

}  // namespace varve
