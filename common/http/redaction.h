// Keeps secrets out of the errors that quote a URL, a library or another service.
#ifndef VARVE_COMMON_HTTP_REDACTION_H_
#define VARVE_COMMON_HTTP_REDACTION_H_

#include <initializer_list>
#include <string>
#include <string_view>

namespace varve {

// The URL in double quotes, without its query, which may hold a key.
std::string QuoteUrl(std::string_view url);

// Replaces each secret in `text` with "[hidden]". Call it before the text is escaped or shortened.
std::string HideSecrets(std::string_view text, std::initializer_list<std::string_view> secrets);

}  // namespace varve

#endif  // VARVE_COMMON_HTTP_REDACTION_H_
