#include "server/listeners/http/browser_policy.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/host_port.h"
#include "common/base/text.h"
#include "server/net/web_page.h"

namespace varve::server {
namespace {

std::string LowerCase(std::string_view text) { return absl::AsciiStrToLower(ToAbsl(text)); }

// Removes the port, the brackets of an IPv6 address, and the final dot of a name.
std::string HostNameOf(std::string_view authority) {
  if (authority.starts_with('[')) return LowerCase(authority.substr(1, authority.find(']') - 1));
  authority = authority.substr(0, authority.find(':'));
  if (authority.ends_with('.')) authority.remove_suffix(1);
  return LowerCase(authority);
}

bool NamesBrowserEngine(const HttpCaller& caller) {
  return caller.Header("user-agent").find("Gecko") != std::string_view::npos;
}

// Node.js sends Accept-Language too, but with Sec-Fetch-Mode. A browser sends that header only over
// TLS or to localhost, and a script cannot add it.
bool IsBrowserWithoutFetchHeaders(const HttpCaller& caller) {
  return !caller.headers.contains("sec-fetch-mode") &&
         (caller.headers.contains("accept-language") || NamesBrowserEngine(caller));
}

}  // namespace

BrowserPolicy::BrowserPolicy(std::string_view hosts) : hosts_{"localhost"} {
  for (const absl::string_view host :
       absl::StrSplit(ToAbsl(hosts), absl::ByAnyChar(", \t\r\n"), absl::SkipEmpty()))
    hosts_.insert(HostNameOf(ToStd(host)));
}

absl::Status BrowserPolicy::CheckHost(const HttpCaller& caller) const {
  const std::string host = HostNameOf(caller.Header("host"));
  // With TLS, the browser has checked the name against the broker's certificate.
  if (caller.tls || IsIpAddress(host) || hosts_.contains(host) || hosts_.contains("*"))
    return absl::OkStatus();
  return MakeError(Reason::PERMISSION_DENIED,
                   "this broker does not answer browsers under the name ", QuoteText(host),
                   "; use its IP address, or add the name to http.allowed_hosts");
}

absl::Status BrowserPolicy::CheckHostOfBrowser(const HttpCaller& caller) const {
  return IsBrowserWithoutFetchHeaders(caller) ? CheckHost(caller) : absl::OkStatus();
}

absl::Status BrowserPolicy::CheckNotFromPage(const HttpCaller& caller, bool changes) const {
  if (IsCausedByWebPage(caller.Header("origin"), caller.Header("sec-fetch-site")))
    return WebPageError();
  // What remains are a page's images and scripts without TLS, and the forms of old browsers. Those
  // cannot hide the browser's name, and Accept tells them from a visit.
  const bool visit = !changes && caller.Header("accept").starts_with("text/html");
  if (IsBrowserWithoutFetchHeaders(caller) && NamesBrowserEngine(caller) && !visit)
    return WebPageError();
  // A script that hides the name sends Origin with a change, but not with a read of its own site.
  if (changes) return absl::OkStatus();
  return CheckHostOfBrowser(caller);
}

absl::Status BrowserPolicy::CheckSameOrigin(const HttpCaller& caller) {
  const std::string origin = LowerCase(caller.Header("origin"));
  const std::string host = LowerCase(caller.Header("host"));
  const std::string_view site = caller.Header("sec-fetch-site");
  // A proxy may have ended TLS, so a plaintext request can have an https origin.
  const bool own = origin == "https://" + host || (!caller.tls && origin == "http://" + host);
  if ((!origin.empty() && !own) || (!site.empty() && site != "same-origin"))
    return MakeError(Reason::PERMISSION_DENIED, "the request comes from the web site ",
                     QuoteText(origin), ", and this is ", QuoteText(host),
                     "; a proxy must pass the Host header on");
  // A page of another origin can send this type only after a preflight request, which fails.
  const std::string type = LowerCase(caller.Header("content-type"));
  if (type != "application/json" && !type.starts_with("application/json;"))
    return MakeError(Reason::PERMISSION_DENIED, "the Content-Type must be application/json");
  return absl::OkStatus();
}

}  // namespace varve::server
