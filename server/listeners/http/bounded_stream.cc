#include "server/listeners/http/bounded_stream.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/match.h"

namespace varve::server {
namespace {

// The library copies a page once for each range that is asked for, and compresses with brotli at
// its slowest level. A server may ignore both wishes (RFC 9110, sections 14.2 and 12.5.3).
std::string WithoutCostlyHeaders(std::string line) {
  if (absl::StartsWithIgnoreCase(line, "range:")) return {};
  if (!absl::StartsWithIgnoreCase(line, "accept-encoding:")) return line;
  return absl::StrContains(line, "gzip") ? "Accept-Encoding: gzip\r\n" : "";
}

// A query's value may contain these two characters (RFC 3986, section 3.4), as a lookahead does.
// The library would refuse the first, and cut the value at the second.
std::string WithEscapedQuery(std::string_view request_line) {
  std::string escaped;
  bool in_query = false, in_value = false;
  for (const char c : request_line) {
    if ((c == '?' && in_query) || (c == '=' && in_value)) {
      escaped += c == '?' ? "%3F" : "%3D";
      continue;
    }
    escaped += c;
    in_query = in_query || c == '?';
    in_value = c != '&' && (in_value || (in_query && c == '='));
  }
  return escaped;
}

}  // namespace

ssize_t BoundedStream::read(char* to, size_t size) {
  while (taken_ == line_.size()) {
    const size_t end = head_.find('\n');
    if (end == std::string_view::npos) return -1;
    // A bare line feed may end a line (RFC 9112, section 2.2), but the library would skip the line.
    std::string line(head_.substr(0, end));
    line += line.ends_with('\r') ? "\n" : "\r\n";
    line_ = std::exchange(at_request_line_, false) ? WithEscapedQuery(line)
                                                   : WithoutCostlyHeaders(std::move(line));
    head_.remove_prefix(end + 1);
    taken_ = 0;
  }
  const size_t n = std::min(size, line_.size() - taken_);
  std::memcpy(to, line_.data() + taken_, n);
  taken_ += n;
  return static_cast<ssize_t>(n);
}

ssize_t BoundedStream::write(const char* from, size_t size) {
  output_.append(from, size);
  return static_cast<ssize_t>(size);
}

}  // namespace varve::server
