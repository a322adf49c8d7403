// Finds the endpoints of an OpenID Connect provider, for the broker and the client.
#ifndef VARVE_COMMON_HTTP_OIDC_DISCOVERY_H_
#define VARVE_COMMON_HTTP_OIDC_DISCOVERY_H_

#include <string>
#include <string_view>
#include "absl/status/statusor.h"
#include "common/http/http_client.h"

namespace varve {

// Whether nobody on the network can read or change a request to `url`: it is https, or http to a
// loopback address. A URL with a login in it does not pass, because errors quote URLs.
bool IsProtectedUrl(std::string_view url);
inline constexpr std::string_view kProtectedUrlRule =
    "an https URL, or an http URL of a loopback address, without a login";

// The body of a GET, which sends `bearer` as a token unless it is empty. UNAVAILABLE unless the
// status is 200.
absl::StatusOr<std::string> FetchDocument(HttpClient& http, const std::string& url,
                                          std::string_view bearer = {});

// The URL in `field` of the issuer's discovery document. UNAVAILABLE names the cause.
absl::StatusOr<std::string> DiscoverEndpoint(HttpClient& http, std::string_view issuer,
                                             std::string_view field, std::string_view bearer = {});

}  // namespace varve

#endif  // VARVE_COMMON_HTTP_OIDC_DISCOVERY_H_
