#include "server/listeners/http/response_writer.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>

#include <boost/beast/http/status.hpp>

#include "absl/strings/ascii.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "common/base/strings.h"
#include "common/record/compression.h"

namespace varve::server {
namespace {

std::string StatusLine(int status) {
  const auto phrase = boost::beast::http::obsolete_reason(
      boost::beast::http::int_to_status(static_cast<unsigned>(status)));
  return StrCat("HTTP/1.1 ", status, " ", std::string_view(phrase.data(), phrase.size()), "\r\n");
}

std::string ResponseHead(const HttpResponse& response, KeepAliveTime keep_alive) {
  std::map<std::string, std::string> headers = response.headers;
  headers.emplace("Cache-Control", "no-store");
  headers.emplace("Content-Type", response.content_type);
  headers.emplace("Date",
                  absl::FormatTime("%a, %d %b %Y %H:%M:%S GMT", absl::Now(), absl::UTCTimeZone()));
  headers.emplace("X-Content-Type-Options", "nosniff");
  if (keep_alive)
    headers.emplace("Keep-Alive", StrCat("timeout=", keep_alive->count()));
  else
    headers.emplace("Connection", "close");
  if (response.status == 405) headers.emplace("Allow", "GET, HEAD");
  if (response.status == 401)
    headers.emplace("WWW-Authenticate", R"(Basic realm="varve", charset="UTF-8")");

  std::string head = StatusLine(response.status);
  for (const auto& [name, value] : headers) {
    // A header may quote a client's text, in which a line break would begin a header of its own.
    std::string line = StrCat(name, ": ", value);
    std::ranges::replace_if(line, absl::ascii_iscntrl, ' ');
    head += line + "\r\n";
  }
  return head + "\r\n";
}

bool IsTextType(std::string_view type) {
  return type.starts_with("text/") || type.starts_with("application/json") ||
         type.starts_with("image/svg+xml");
}

void CompressResponse(HttpResponse& response) {
  if (response.body.empty() || !IsTextType(response.content_type)) return;
  absl::StatusOr<std::string> compressed = Compress(Codec::kGzip, response.body);
  if (!compressed.ok()) return;  // The client accepts the plain body too.
  response.body = *std::move(compressed);
  response.headers["Content-Encoding"] = "gzip";
}

}  // namespace

std::string WholeResponse(HttpResponse response, const RequestHead& request,
                          KeepAliveTime keep_alive) {
  if (response.status == 204) return ResponseHead(response, keep_alive);
  if (request.accepts_gzip) CompressResponse(response);
  response.headers["Content-Length"] = StrCat(response.body.size());
  if (request.method == "HEAD") return ResponseHead(response, keep_alive);
  return ResponseHead(response, keep_alive) + response.body;
}

ResponseStream::ResponseStream(HttpResponse response, const RequestHead& request,
                               KeepAliveTime keep_alive)
    : response_(std::move(response)),
      chunked_(!request.http_1_0),
      head_only_(request.method == "HEAD"),
      keep_alive_(keep_alive) {
  if (chunked_) response_.headers["Transfer-Encoding"] = "chunked";
}

std::string ResponseStream::Frame(std::string part) const {
  if (!chunked_) return part;
  return absl::StrCat(absl::Hex(part.size()), "\r\n", part, "\r\n");
}

std::string ResponseStream::Next() {
  if (!std::exchange(begun_, true)) {
    ended_ = head_only_;
    std::string head = ResponseHead(response_, keep_alive_);
    if (head_only_ || response_.body.empty()) return head;
    return head + Frame(std::exchange(response_.body, {}));
  }
  absl::StatusOr<std::string> part = response_.next_part();
  failed_ = !part.ok();
  ended_ = failed_ || part->empty();
  return part.ok() ? Frame(*std::move(part)) : std::string();
}

}  // namespace varve::server
