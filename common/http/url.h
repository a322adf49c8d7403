// URLs as libcurl reads them, so that a check sees the host that a request would reach.
#ifndef VARVE_COMMON_HTTP_URL_H_
#define VARVE_COMMON_HTTP_URL_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace varve {

// The login, the path and the query keep their percent escapes.
struct Url {
  std::string scheme;  // in lower case
  std::optional<std::string> user;
  std::optional<std::string> password;
  std::string host;  // an IPv6 address has no brackets
  std::optional<uint16_t> port;
  std::string path;  // at least "/"
  std::string query;

  [[nodiscard]] bool has_login() const { return user || password; }
  [[nodiscard]] bool is_http() const { return scheme == "http" || scheme == "https"; }
};

// Takes SCHEME://HOST... with any scheme. INVALID_REQUEST gives the cause and never quotes the URL,
// which may hold a password.
absl::StatusOr<Url> ParseUrl(std::string_view text);

// Escapes every byte but letters, digits and "-._~", with digits in upper case.
std::string PercentEncoded(std::string_view text);
// A percent sign without two hexadecimal digits remains, and so does a plus sign.
std::string PercentDecoded(std::string_view text);

}  // namespace varve

#endif  // VARVE_COMMON_HTTP_URL_H_
