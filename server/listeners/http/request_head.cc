#include "server/listeners/http/request_head.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "common/base/strings.h"

namespace varve::server {
namespace {

// Sets how the body ends, and returns RequestHead::persistent. The library skips malformed lines
// and decodes percent signs in values, so its view of the headers cannot decide this.
bool ReadFraming(std::string_view head, RequestHead& split) {
  bool first = true, framed = false;
  while (head != "\r\n") {
    const size_t end = head.find_first_of("\r\n");
    if (end == std::string_view::npos || head.substr(end, 2) != "\r\n") return false;
    const std::string line = absl::AsciiStrToLower(ToAbsl(head.substr(0, end)));
    head.remove_prefix(end + 2);
    if (std::exchange(first, false)) {
      if (!line.ends_with(" http/1.1")) return false;
      continue;
    }
    const size_t colon = line.find(':');
    const std::string name = line.substr(0, colon);
    if (colon == std::string::npos || !std::ranges::all_of(name, absl::ascii_isgraph)) return false;
    const absl::string_view value = absl::StripAsciiWhitespace(ToAbsl(line).substr(colon + 1));
    if (name == "connection" && absl::StrContains(value, "close")) return false;
    if (name != "transfer-encoding" && name != "content-length") continue;
    split.chunked = name == "transfer-encoding";
    const char* const last = value.data() + value.size();
    const auto [stop, error] = std::from_chars(value.data(), last, split.content_length);
    const bool valid = split.chunked ? value == "chunked" : error == std::errc() && stop == last;
    if (!valid || std::exchange(framed, true)) return false;
  }
  return !first;
}

}  // namespace

size_t HeadSize(std::string_view bytes) {
  const size_t end = std::min(bytes.find("\n\r\n"), bytes.find("\n\n"));
  return end == std::string_view::npos ? 0 : bytes.find('\n', end + 1) + 1;
}

RequestHead SplitRequestHead(std::string_view head) {
  constexpr absl::string_view kName = "authorization:";
  const bool cut_off = head.size() >= kMaxHeadBytes && HeadSize(head) == 0;
  RequestHead split;
  split.persistent = ReadFraming(head, split);
  while (!head.empty()) {
    const std::string_view line = head.substr(0, std::min(head.find('\n'), head.size() - 1) + 1);
    head.remove_prefix(line.size());
    if (split.text.empty() || !absl::StartsWithIgnoreCase(ToAbsl(line), kName)) {
      split.text += line;
      continue;
    }
    const std::string value(absl::StripAsciiWhitespace(ToAbsl(line.substr(kName.size()))));
    if (!value.empty())
      split.authorization = split.authorization ? *split.authorization + "," + value : value;
  }
  if (cut_off || split.text.size() > kMaxHeadBytesWithoutLogin)
    return {.text = "GET / HTTP/1.1\r\n\r\n", .too_large = true};
  return split;
}

}  // namespace varve::server
