// HttpApplication: paths of the HTTP port that take request bodies and may be slow.
#ifndef VARVE_SERVER_LISTENERS_HTTP_HTTP_APPLICATION_H_
#define VARVE_SERVER_LISTENERS_HTTP_HTTP_APPLICATION_H_

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/listeners/http/http_server.h"

namespace varve::server {

// Requests of the application that are served at once.
inline constexpr size_t kApplicationThreads = 8;
// Requests that are served or wait. They never take more than half of the port's connections.
inline constexpr size_t kMaxApplicationRequests = 64;

// Takes the function that makes the answer, which then runs on a thread of the application.
using HttpResume = std::function<void(std::function<HttpResponse()>)>;

struct HttpRequest {
  std::string method;
  std::string path;
  HttpQuery query;
  HttpCaller caller;
  // Returns a body of so many bytes. If it has not arrived yet, it returns nothing; the server then
  // discards the answer, and asks again when the body is there. Call it at most once, and only for
  // a caller that has been admitted: it lifts the limits of an unknown client.
  std::function<std::optional<std::string>(size_t bytes)> read_body;
  std::string target = {};  // the path and the query as the client sent them
  // Makes the server discard the answer, and wait for one call of the result instead. The request
  // holds no thread meanwhile. That call may come from any thread, but must come before the server
  // is destroyed or within Answer.
  // Unless `on_hangup` is null, the server calls it if the client hangs up first, and at once if
  // the client already has. A long poll does not count against kMaxApplicationRequests any further,
  // so the application must limit those.
  std::function<HttpResume(std::function<void()> on_hangup, bool long_poll)> defer = {};
  // As read_body, for a request with the header Transfer-Encoding. While the body has not arrived,
  // the error is one that the client never sees.
  std::function<absl::StatusOr<std::string>(size_t max_bytes)> read_chunked_body = {};
};

// The server gives it threads of its own, so that the other pages answer however busy it is.
// Thread-safe.
class HttpApplication {
 public:
  virtual ~HttpApplication() = default;
  // `path` is as the client sent it, without the query. Must not block.
  [[nodiscard]] virtual bool Owns(std::string_view path) const = 0;
  virtual HttpResponse Answer(const HttpRequest& request) = 0;
  // The answer to a request beyond kMaxApplicationRequests. Must not block.
  [[nodiscard]] virtual HttpResponse Busy(std::string_view path) const = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_HTTP_APPLICATION_H_
