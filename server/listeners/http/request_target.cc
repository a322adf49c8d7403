#include "server/listeners/http/request_target.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "common/base/strings.h"
#include "common/http/url.h"

namespace varve::server {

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
  return PercentDecoded(path_and_query.substr(0, path_and_query.find('?')));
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
    query.emplace(PercentDecoded(parts.first), PercentDecoded(parts.second));
  }
  return query;
}

}  // namespace varve::server
