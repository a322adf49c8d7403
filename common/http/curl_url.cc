// Implements url.h.
#include <curl/curl.h>

#include <algorithm>
#include <memory>

#include "absl/strings/ascii.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/units.h"
#include "common/http/url.h"

namespace varve {
namespace {

using CurlText = std::unique_ptr<char, void (*)(void*)>;

std::optional<std::string> UrlPart(CURLU* url, CURLUPart part) {
  char* text = nullptr;
  if (curl_url_get(url, part, &text, 0) != CURLUE_OK) return std::nullopt;
  return CurlText(text, curl_free).get();
}

}  // namespace

absl::StatusOr<Url> ParseUrl(std::string_view text) {
  // libcurl also takes one slash and three, and would find the host "a" in amqp:///a.
  const std::string_view rest = text.substr(std::min(text.find(':'), text.size()));
  if (!rest.starts_with("://") || rest.starts_with(":///") || text.find('\0') != text.npos)
    return MakeError(Reason::INVALID_REQUEST, "it does not begin with SCHEME://HOST");
  const std::unique_ptr<CURLU, void (*)(CURLU*)> parsed(curl_url(), curl_url_cleanup);
  const CURLUcode code =
      curl_url_set(parsed.get(), CURLUPART_URL, std::string(text).c_str(),
                   CURLU_NON_SUPPORT_SCHEME | CURLU_PATH_AS_IS | CURLU_ALLOW_SPACE);
  if (code != CURLUE_OK)
    return MakeErrorText(Reason::INVALID_REQUEST, absl::AsciiStrToLower(curl_url_strerror(code)));
  const auto part = [&parsed](CURLUPart name) { return UrlPart(parsed.get(), name); };
  Url url{.scheme = part(CURLUPART_SCHEME).value_or(""),
          .user = part(CURLUPART_USER),
          .password = part(CURLUPART_PASSWORD),
          .host = part(CURLUPART_HOST).value_or(""),
          .port = std::nullopt,
          .path = part(CURLUPART_PATH).value_or("/"),
          .query = part(CURLUPART_QUERY).value_or("")};
  if (url.host.starts_with('[')) url.host = url.host.substr(1, url.host.size() - 2);
  if (const auto zone = part(CURLUPART_ZONEID)) url.host += "%" + *zone;
  if (const auto port = part(CURLUPART_PORT))
    url.port = static_cast<uint16_t>(units::ParseCount(*port).value_or(0));
  return url;
}

std::string PercentEncoded(std::string_view text) {
  constexpr size_t kChunkBytes = 1 << 20;  // libcurl refuses several megabytes at once.
  std::string encoded;
  for (size_t at = 0; at < text.size(); at += kChunkBytes) {
    const std::string_view chunk = text.substr(at, kChunkBytes);
    const CurlText escaped(curl_easy_escape(nullptr, chunk.data(), static_cast<int>(chunk.size())),
                           curl_free);
    VARVE_CHECK(escaped != nullptr);
    encoded += escaped.get();
  }
  return encoded;
}

std::string PercentDecoded(std::string_view text) {
  if (text.empty()) return {};  // To libcurl, the length 0 means a C string.
  int size = 0;
  const CurlText bytes(
      curl_easy_unescape(nullptr, text.data(), static_cast<int>(text.size()), &size), curl_free);
  VARVE_CHECK(bytes != nullptr);
  return {bytes.get(), static_cast<size_t>(size)};
}

}  // namespace varve
