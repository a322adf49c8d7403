#include "common/http/redaction.h"

#include "absl/strings/str_replace.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve {

std::string QuoteUrl(std::string_view url) { return QuoteText(url.substr(0, url.find('?'))); }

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
