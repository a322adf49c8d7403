// The rule by which every port that speaks HTTP, in any version, recognises a web page's request.
#ifndef VARVE_SERVER_NET_WEB_PAGE_H_
#define VARVE_SERVER_NET_WEB_PAGE_H_

#include <string_view>

#include "absl/status/status.h"
#include "common/base/error.h"

namespace varve::server {

// Takes the values of the headers Origin and Sec-Fetch-Site, which are empty if absent. A browser
// sends the first with every request that can change something, and the second with every request
// over TLS. A page can neither remove nor forge them.
inline bool IsCausedByWebPage(std::string_view origin, std::string_view fetch_site) {
  return !origin.empty() || (!fetch_site.empty() && fetch_site != "none");
}

inline absl::Status WebPageError() {
  return MakeError(Reason::PERMISSION_DENIED,
                   "this API is for programs, and refuses requests that a web page has caused");
}

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_WEB_PAGE_H_
