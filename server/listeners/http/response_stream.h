// ResponseStream: the bytes of an HTTP response whose length is not known in advance.
#ifndef VARVE_SERVER_LISTENERS_HTTP_RESPONSE_STREAM_H_
#define VARVE_SERVER_LISTENERS_HTTP_RESPONSE_STREAM_H_

#include <string>
#include <string_view>

#include "server/listeners/http/http_server.h"

namespace varve::server {

// It uses the chunked coding, from which a client can tell that an answer is incomplete. For
// HTTP/1.0, the end of the connection ends the body. One thread at a time may use it.
class ResponseStream {
 public:
  // `response` has a `next_part`. `method` and `version` are those of the request.
  ResponseStream(HttpResponse response, std::string_view method, std::string_view version,
                 bool keep_alive);

  // The next bytes to send, beginning with the head. It may block while the part is made.
  std::string Next();
  [[nodiscard]] bool ended() const { return ended_; }
  // Whether a part has failed. The client can tell that only from the end of the connection.
  [[nodiscard]] bool failed() const { return failed_; }

 private:
  [[nodiscard]] std::string Head() const;
  [[nodiscard]] std::string Frame(std::string part) const;

  HttpResponse response_;
  const bool chunked_;
  const bool head_only_;
  const bool keep_alive_;
  bool failed_ = false;
  bool begun_ = false;
  bool ended_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_RESPONSE_STREAM_H_
