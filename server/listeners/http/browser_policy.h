// BrowserPolicy: keeps other web sites from using the HTTP port through a visitor's browser.
#ifndef VARVE_SERVER_LISTENERS_HTTP_BROWSER_POLICY_H_
#define VARVE_SERVER_LISTENERS_HTTP_BROWSER_POLICY_H_

#include <set>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "server/listeners/http/http_server.h"

namespace varve::server {

// The checks fail with PERMISSION_DENIED. docs/internals/console.md gives the reasons. Thread-safe.
class BrowserPolicy {
 public:
  // `hosts` is a list of names, separated by commas or spaces. A port after a name is ignored, and
  // "*" allows every name. IP addresses and localhost are always allowed.
  explicit BrowserPolicy(std::string_view hosts);

  // Refuses a Host header with a name that somebody else may have pointed at this broker.
  [[nodiscard]] absl::Status CheckHost(const HttpCaller& caller) const;
  // CheckHost if the request comes from a browser. Programs may use any name.
  [[nodiscard]] absl::Status CheckHostOfBrowser(const HttpCaller& caller) const;
  // For an API that no page uses. It admits programs, and a visitor who reads an address. `changes`
  // is true unless the method is GET or HEAD.
  [[nodiscard]] absl::Status CheckNotFromPage(const HttpCaller& caller, bool changes) const;
  // Refuses a request that a page of another origin could have caused.
  [[nodiscard]] static absl::Status CheckSameOrigin(const HttpCaller& caller);

 private:
  std::set<std::string> hosts_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_BROWSER_POLICY_H_
