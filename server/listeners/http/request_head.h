// The head of an HTTP request, before the HTTP library parses it.
#ifndef VARVE_SERVER_LISTENERS_HTTP_REQUEST_HEAD_H_
#define VARVE_SERVER_LISTENERS_HTTP_REQUEST_HEAD_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace varve::server {

inline constexpr size_t kMaxHeadBytes = 24 << 10;
inline constexpr size_t kMaxHeadBytesWithoutLogin = 8 << 10;

// The size of the head with its empty line, or 0 if that has not arrived.
size_t HeadSize(std::string_view bytes);

// The library refuses a line of more than 8 KiB, and a token may be longer. So it does not get the
// header Authorization.
struct RequestHead {
  std::string text = {};                          // for the library
  std::optional<std::string> authorization = {};  // several are joined by commas
  bool too_large = false;                         // `text` is then a short stand-in
  // Whether the client allows another request on the connection, and no proxy could disagree about
  // where this one ends. The next two fields are valid only then.
  bool persistent = false;
  bool chunked = false;
  uint64_t content_length = 0;
};
// `head` is a whole head, or as much of it as has arrived.
RequestHead SplitRequestHead(std::string_view head);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_REQUEST_HEAD_H_
