#include "common/http/redaction.h"

#include "absl/strings/str_replace.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve {

std::string UrlWithoutSecrets(std::string_view url) {
  constexpr size_t kAbsent = std::string_view::npos;
  const size_t scheme = url.find("://");
  const bool has_scheme = scheme != kAbsent && scheme == url.find_first_of(":@?#");
  std::string shown(url.substr(0, has_scheme ? scheme + 3 : 0));
  url.remove_prefix(shown.size());
  if (const size_t at = url.rfind('@'); at != kAbsent) {
    shown += "[hidden]";
    if (url.find_first_of("?#") < at) return shown;
    url.remove_prefix(at);
  }
  const size_t query = url.find_first_of("?#");
  return StrCat(shown, url.substr(0, query), query == kAbsent ? "" : "?[hidden]");
}

std::string HideUrlSecrets(std::string_view text) {
  std::string shown;
  for (size_t begin = text.find("://"); begin != std::string_view::npos; begin = text.find("://")) {
    const std::string_view word = text.substr(begin, text.find_first_of(" \t\n", begin) - begin);
    // Closing quotes and punctuation belong to the sentence.
    const std::string_view url = word.substr(0, word.find_last_not_of("\"')},.:;") + 1);
    shown.append(text.substr(0, begin)).append(UrlWithoutSecrets(url));
    text.remove_prefix(begin + url.size());
  }
  return shown.append(text);
}

std::string QuoteUrl(std::string_view url) {
  const std::string shown = UrlWithoutSecrets(url);
  return QuoteText(shown.substr(0, shown.find('?')));
}

std::string HideSecrets(std::string_view text, std::initializer_list<std::string_view> secrets) {
  // A shorter one would match parts of ordinary words, and so give itself away.
  constexpr size_t kShortestSecret = 4;
  std::string hidden(text);
  for (const std::string_view secret : secrets)
    if (secret.size() >= kShortestSecret)
      absl::StrReplaceAll({{ToAbsl(secret), "[hidden]"}}, &hidden);
  return hidden;
}

}  // namespace varve
