#include "server/listeners/http/response_stream.h"

#include <utility>

#include "common/base/strings.h"

namespace varve::server {

ResponseStream::ResponseStream(HttpResponse response, std::string_view method,
                               std::string_view version, bool keep_alive)
    : response_(std::move(response)),
      chunked_(version != "HTTP/1.0"),
      head_only_(method == "HEAD"),
      keep_alive_(keep_alive) {}

std::string ResponseStream::Head() const {
  std::string head = StrCat(
      "HTTP/1.1 200 OK\r\nCache-Control: no-store\r\n", keep_alive_ ? "" : "Connection: close\r\n",
      "X-Content-Type-Options: nosniff\r\n", chunked_ ? "Transfer-Encoding: chunked\r\n" : "",
      "Content-Type: ", response_.content_type, "\r\n");
  for (const auto& [name, value] : response_.headers) head += StrCat(name, ": ", value, "\r\n");
  return head + "\r\n";
}

std::string ResponseStream::Frame(std::string part) const {
  if (!chunked_) return part;
  return absl::StrCat(absl::Hex(part.size()), "\r\n", part, "\r\n");
}

std::string ResponseStream::Next() {
  if (!std::exchange(begun_, true)) {
    ended_ = head_only_;
    if (head_only_ || response_.body.empty()) return Head();
    return Head() + Frame(std::exchange(response_.body, {}));
  }
  absl::StatusOr<std::string> part = response_.next_part();
  failed_ = !part.ok();
  ended_ = failed_ || part->empty();
  return part.ok() ? Frame(*std::move(part)) : std::string();
}

}  // namespace varve::server
