// Keeps secrets out of the errors that quote a URL, a library or another service.
#ifndef VARVE_COMMON_HTTP_REDACTION_H_
#define VARVE_COMMON_HTTP_REDACTION_H_

#include <initializer_list>
#include <string>
#include <string_view>

namespace varve {

// Replaces the user, password, query and fragment with "[hidden]". It hides more if the URL is
// ambiguous, as with a password that is not percent-encoded.
std::string UrlWithoutSecrets(std::string_view url);
// The same for each word of `text` that contains "://".
std::string HideUrlSecrets(std::string_view text);

// The URL in double quotes, without its password and its query, which may hold a key.
std::string QuoteUrl(std::string_view url);

// Replaces each secret in `text` with "[hidden]". Call it before the text is escaped or shortened.
std::string HideSecrets(std::string_view text, std::initializer_list<std::string_view> secrets);

}  // namespace varve

#endif  // VARVE_COMMON_HTTP_REDACTION_H_
