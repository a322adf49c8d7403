#include "server/listeners/http/request_head.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "common/base/strings.h"

namespace varve::server {

size_t HeadSize(std::string_view bytes) {
  const size_t end = std::min(bytes.find("\n\r\n"), bytes.find("\n\n"));
  return end == std::string_view::npos ? 0 : bytes.find('\n', end + 1) + 1;
}

RequestHead SplitRequestHead(std::string_view head) {
  constexpr absl::string_view kName = "authorization:";
  const bool cut_off = head.size() >= kMaxHeadBytes && HeadSize(head) == 0;
  RequestHead split;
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
