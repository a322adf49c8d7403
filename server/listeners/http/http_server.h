// HttpServer: the HTTP listener for metrics, probes and the console.
#ifndef VARVE_SERVER_LISTENERS_HTTP_HTTP_SERVER_H_
#define VARVE_SERVER_LISTENERS_HTTP_HTTP_SERVER_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/api/memory_plan.h"
#include "server/net/connection_budget.h"

namespace varve::server {

class CertificateStore;
class HttpApplication;

struct HttpResponse {
  int status = 200;
  std::string content_type = "text/plain; charset=utf-8";
  std::string body;
  std::map<std::string, std::string> headers = {};
  // Only for an application's long answer with status 200. Once the client has taken `body`, the
  // server calls it for each further part, until it returns an empty one. After an error, the
  // server closes the connection without completing the answer.
  std::function<absl::StatusOr<std::string>()> next_part = {};
};
// Query parameters by name; the first of a repeated name.
using HttpQuery = std::map<std::string, std::string>;
// Runs on a thread of the server, any number of them at once.
using HttpHandler = std::function<HttpResponse(const HttpQuery&)>;

// Who sent a request.
struct HttpCaller {
  std::string address;  // the IP address of the connection
  bool tls = false;
  bool has_certificate = false;  // which TLS has verified
  std::string certificate_user = {};
  // By lower-case name. The values of a repeated header are joined by commas.
  std::map<std::string, std::string> headers = {};
  int port = 0;  // of the client

  // Empty if the header is absent.
  [[nodiscard]] std::string_view Header(const std::string& name) const {
    const auto found = headers.find(name);
    return found == headers.end() ? std::string_view() : std::string_view(found->second);
  }
};
// Returns the refusal, or nothing if the caller may have the page. Runs as an HttpHandler does.
using HttpAccessCheck =
    std::function<std::optional<HttpResponse>(const std::string& path, const HttpCaller&)>;

struct HttpServerOptions {
  std::string host;
  int port = 0;     // 0 takes a free one
  int threads = 2;  // requests served at once; further ones wait
  // For the head to arrive, and again from then to the last byte of the answer.
  std::chrono::milliseconds deadline{5000};
  // Between two requests of a connection. It exceeds the 60 s after which proxies usually close.
  std::chrono::seconds idle_timeout{75};
  std::shared_ptr<ConnectionBudget> budget;  // null: one of its own
  CertificateStore* tls = nullptr;           // null: plaintext
  HttpAccessCheck check_access = {};         // null: every page is open
  HttpApplication* application = nullptr;    // must outlive the server
  // Paths that have a thread of their own, unless there is a query. Their handlers must not block.
  std::set<std::string, std::less<>> probes = {};
  // For bodies and responses that wait for their clients.
  size_t memory_bytes = PlanMemory().http;
  std::shared_ptr<std::atomic<size_t>> memory_used = std::make_shared<std::atomic<size_t>>(0);
};

// Limits against hostile clients: heads of at most 8 KiB in all, and a deadline for each request.
// Outside the application, everything that is not GET or HEAD, or announces a body, is refused
// unread. A quarter of the port's connections are kept alive, and the others end after one request,
// as does a connection on which a body was left unread. Thread-safe.
class HttpServer {
 public:
  // Listens when it returns. ADDRESS_IN_USE; INVALID_CONFIG for an address this machine does not
  // have. `handlers` are by path.
  static absl::StatusOr<std::unique_ptr<HttpServer>> Start(
      HttpServerOptions options, std::map<std::string, HttpHandler> handlers);
  virtual ~HttpServer() = default;  // waits for requests under way
  [[nodiscard]] virtual int port() const = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_HTTP_SERVER_H_
