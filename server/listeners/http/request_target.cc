#include "server/listeners/http/request_target.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "common/base/strings.h"

namespace varve::server {
namespace {

// Decodes the escape at the start of `text` into `out`. Returns its size, or 0 if there is none.
size_t AppendUrlEscape(std::string_view text, std::string& out) {
  if (!text.starts_with('%')) return 0;
  const bool unicode = text.starts_with("%u");
  const size_t start = unicode ? 2 : 1, count = unicode ? 4 : 2;
  const std::string_view digits = text.substr(start, count);
  std::string bytes;
  if (digits.size() < count ||
      digits.find_first_not_of("0123456789abcdefABCDEF") != std::string_view::npos ||
      !absl::CUnescape(StrCat(unicode ? "\\u" : "\\x", digits), &bytes))
    return 0;
  out += bytes;
  return start + count;
}

std::string WithoutUrlEscapes(std::string_view text) {
  std::string decoded;
  while (!text.empty()) {
    const size_t escape = AppendUrlEscape(text, decoded);
    if (escape == 0) decoded += text.front();
    text.remove_prefix(std::max<size_t>(escape, 1));
  }
  return decoded;
}

}  // namespace

RequestTarget SplitRequestTarget(std::string_view target) {
  target = target.substr(0, target.find('#'));
  if (!absl::StartsWithIgnoreCase(ToAbsl(target), "http://") &&
      !absl::StartsWithIgnoreCase(ToAbsl(target), "https://"))
    return {"", std::string(target)};
  target.remove_prefix(target.find("//") + 2);
  const std::string_view host = target.substr(0, target.find_first_of("/?"));
  target.remove_prefix(host.size());
  return {std::string(host), StrCat(target.starts_with('/') ? "" : "/", target)};
}

std::string DecodedPath(std::string_view path_and_query) {
  return WithoutUrlEscapes(path_and_query.substr(0, path_and_query.find('?')));
}

std::map<std::string, std::string> DecodedQuery(std::string_view path_and_query) {
  const size_t mark = path_and_query.find('?');
  if (mark == std::string_view::npos) return {};
  std::string text(path_and_query.substr(mark + 1));
  std::ranges::replace(text, '+', ' ');
  std::map<std::string, std::string> query;
  for (const absl::string_view parameter : absl::StrSplit(text, '&', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> parts =
        absl::StrSplit(parameter, absl::MaxSplits('=', 1));
    query.emplace(WithoutUrlEscapes(parts.first), WithoutUrlEscapes(parts.second));
  }
  return query;
}

}  // namespace varve::server
