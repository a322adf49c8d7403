// HttpExchange: the state of one request on a connection of the HTTP port.
#ifndef VARVE_SERVER_LISTENERS_HTTP_HTTP_EXCHANGE_H_
#define VARVE_SERVER_LISTENERS_HTTP_HTTP_EXCHANGE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "server/listeners/http/http_application.h"
#include "server/listeners/http/request_parser.h"
#include "server/listeners/http/response_writer.h"
#include "server/listeners/http/slow_transfers.h"
#include "server/net/tls/relay.h"

namespace varve::server {

// Which threads serve a request, and how.
enum class HttpLane : uint8_t { kProbes, kPages, kPagesBusy, kApplication, kApplicationBusy };

// An answer that the application has deferred. `on_ready` runs when the server and the application
// have both dropped the object.
struct DeferredAnswer {
  ~DeferredAnswer() {
    if (on_ready) on_ready(std::move(make));
  }
  std::function<HttpResponse()> make;
  HttpResume on_ready;
  std::function<void()> on_hangup;
};

// One thread at a time uses it. Copies share the connection.
struct HttpExchange {
  // Moves the request's head from the transfer's input to `head`, and its headers to `caller`.
  void TakeHead();
  // These three are the functions of an HttpRequest.
  std::optional<std::string> ReadBody(size_t bytes);
  absl::StatusOr<std::string> ReadChunkedBody(size_t max_bytes);
  HttpResume Defer(std::function<void()> on_hangup, bool is_long_poll);
  // Returns the exchange of the connection's next request, whose head the transfer then awaits.
  [[nodiscard]] HttpExchange Next() const;

  HttpCaller caller;
  std::weak_ptr<RelayedConnection> relayed = {};  // with TLS
  HttpLane lane = HttpLane::kPages;
  std::shared_ptr<HttpTransfer> transfer = {};  // Its input is the body.
  RequestHead head = {};
  bool awaits_body = false;
  bool read_to_end = false;  // No byte of this request remains on the connection.
  bool long_poll = false;
  bool keep_alive = false;                         // as the response says
  std::shared_ptr<ResponseStream> stream = {};     // of an answer that comes in parts
  std::shared_ptr<DeferredAnswer> deferred = {};   // while the application is asked
  std::function<HttpResponse()> make_answer = {};  // once a deferred answer is ready
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_HTTP_EXCHANGE_H_
