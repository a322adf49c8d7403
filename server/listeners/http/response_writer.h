// Turns an HttpResponse into bytes, all at once or in parts.
#ifndef VARVE_SERVER_LISTENERS_HTTP_RESPONSE_WRITER_H_
#define VARVE_SERVER_LISTENERS_HTTP_RESPONSE_WRITER_H_

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

#include "server/listeners/http/http_server.h"
#include "server/listeners/http/request_parser.h"

namespace varve::server {

inline constexpr std::string_view kContinueResponse = "HTTP/1.1 100 Continue\r\n\r\n";

// How long the connection may be idle after a response. Without a value, it closes.
using KeepAliveTime = std::optional<std::chrono::seconds>;

// `response` has no `next_part`. Text is compressed if the client accepts gzip.
std::string WholeResponse(HttpResponse response, const RequestHead& request,
                          KeepAliveTime keep_alive);

// A response whose length is not known in advance. It uses the chunked coding, from which a client
// can tell that an answer is incomplete. For HTTP/1.0, the end of the connection ends the body. One
// thread at a time may use it.
class ResponseStream {
 public:
  // `response` has a `next_part`.
  ResponseStream(HttpResponse response, const RequestHead& request, KeepAliveTime keep_alive);

  // The next bytes to send, beginning with the head. It may block while the part is made.
  std::string Next();
  [[nodiscard]] bool ended() const { return ended_; }
  // Whether a part has failed. The client can tell that only from the end of the connection.
  [[nodiscard]] bool failed() const { return failed_; }

 private:
  [[nodiscard]] std::string Frame(std::string part) const;

  HttpResponse response_;
  const bool chunked_;
  const bool head_only_;
  const KeepAliveTime keep_alive_;
  bool failed_ = false;
  bool begun_ = false;
  bool ended_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_RESPONSE_WRITER_H_
