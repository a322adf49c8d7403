// Decodes the heads and the chunked bodies of HTTP requests (RFC 9112) with Boost.Beast's parser.
#ifndef VARVE_SERVER_LISTENERS_HTTP_REQUEST_PARSER_H_
#define VARVE_SERVER_LISTENERS_HTTP_REQUEST_PARSER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace varve::server {

inline constexpr size_t kMaxHeadBytes = 24 << 10;
inline constexpr size_t kMaxHeadBytesWithoutLogin = 8 << 10;
// A parsed header takes about 100 bytes, however short it is.
inline constexpr size_t kMaxHeaderLines = 128;

// The size of the head with its empty line, or 0 if that has not arrived.
size_t HeadSize(std::string_view bytes);

struct RequestHead {
  struct Refusal {
    int status = 400;
    std::string cause;
  };
  std::optional<Refusal> refusal = {};  // If it is set, the other fields have their defaults.
  std::string method = {};
  std::string target = {};  // the path and the query as the client sent them
  // By lower-case name, without empty ones. The values of a repeated header are joined by commas.
  std::map<std::string, std::string> headers = {};
  bool http_1_0 = false;
  // Whether the client allows another request on the connection, and no proxy could disagree about
  // where this one ends.
  bool persistent = false;
  bool expects_continue = false;
  bool accepts_gzip = false;
  bool chunked = false;
  uint64_t content_length = 0;
};
// `bytes` are a whole head, or all that will be read of it.
RequestHead ParseRequestHead(std::string_view bytes);

// Takes a body's bytes as they arrive, and drops extensions and trailers. Not thread-safe.
class ChunkedBody {
 public:
  // Of a chunk's first line, and of the last chunk with the trailers. The extensions of all chunks
  // may exceed the data by as much.
  static constexpr size_t kMaxFramingBytes = 4096;

  explicit ChunkedBody(size_t max_bytes);
  ~ChunkedBody();

  // Appends the data in `bytes` to `body`. Returns the bytes that follow the end of the body.
  std::string Decode(std::string_view bytes, std::string& body);
  [[nodiscard]] bool ended() const { return parser_ == nullptr; }
  // INVALID_REQUEST or REQUEST_TOO_LARGE if an error has ended it.
  [[nodiscard]] const absl::Status& status() const { return status_; }

 private:
  class Parser;

  std::unique_ptr<Parser> parser_;
  std::string unparsed_;
  absl::Status status_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_REQUEST_PARSER_H_
