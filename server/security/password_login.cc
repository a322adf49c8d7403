// The two forms in which a client sends a password.
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "common/base/error.h"
#include "server/api/security.h"
#include "server/security/crypto.h"

namespace varve::server {

absl::StatusOr<PasswordLogin> ParseSaslPlain(std::string_view message) {
  constexpr size_t kNone = std::string_view::npos;
  const size_t first = message.find('\0');
  const size_t second = first == kNone ? kNone : message.find('\0', first + 1);
  if (message.size() > kMaxLoginMessageBytes || second == kNone ||
      message.find('\0', second + 1) != kNone)
    return MakeError(Reason::UNAUTHENTICATED,
                     "the SASL PLAIN message must be three fields separated by NUL, in at most ",
                     kMaxLoginMessageBytes, " bytes");
  const std::string_view user = message.substr(first + 1, second - first - 1);
  if (first != 0 && message.substr(0, first) != user)
    return MakeError(Reason::UNAUTHENTICATED, "the authorization id names another user");
  return PasswordLogin{std::string(user), std::string(message.substr(second + 1))};
}

absl::StatusOr<PasswordLogin> ParseBasicAuthorization(std::string_view header) {
  constexpr std::string_view kScheme = "Basic ";
  std::optional<std::string> pair;
  if (header.size() <= kMaxLoginMessageBytes &&
      absl::StartsWithIgnoreCase(ToAbsl(header), ToAbsl(kScheme)))
    pair = FromBase64(ToStd(absl::StripAsciiWhitespace(ToAbsl(header.substr(kScheme.size())))));
  const size_t colon = pair ? pair->find(':') : std::string::npos;
  if (colon == std::string::npos)
    return MakeError(Reason::UNAUTHENTICATED,
                     "the authorization header must be \"Basic \" followed by user:password in "
                     "base64");
  return PasswordLogin{pair->substr(0, colon), pair->substr(colon + 1)};
}

}  // namespace varve::server
