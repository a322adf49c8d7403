#include "server/mirror/source_login.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/base/units.h"
#include "server/security/crypto.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kMaxPlainNameBytes = 64;
// Fewer would help a false server to guess the password, and more would stall the mirror.
constexpr uint64_t kFewestIterations = 4'096;
constexpr uint64_t kMostIterations = 65'536;

template <class... Pieces>
absl::Status LoginFailure(const Pieces&... pieces) {
  return MakeError(Reason::SOURCE_FAILED, pieces...);
}

}  // namespace

absl::Status CheckPlainName(std::string_view what, std::string_view name) {
  const auto allowed = [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '_' || c == '-';
  };
  if (!name.empty() && name.size() <= kMaxPlainNameBytes && std::ranges::all_of(name, allowed))
    return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "the name of ", what, " must be 1 to ",
                   kMaxPlainNameBytes, " letters, digits, '_' or '-', not ", QuoteText(name));
}

SaslClient::SaslClient(const SourceLogin& login, std::string nonce)
    : login_(login), nonce_(std::move(nonce)) {}

std::string SaslClient::ScramFirstBare() const {
  return StrCat("n=", absl::StrReplaceAll(login_.user, {{"=", "=3D"}, {",", "=2C"}}),
                ",r=", nonce_);
}

std::string SaslClient::First() const {
  if (login_.mechanism == "PLAIN") return '\0' + login_.user + '\0' + login_.secret;
  if (login_.mechanism == "OAUTHBEARER")
    return StrCat("n,,\1auth=Bearer ", login_.secret, "\1", login_.extensions, "\1");
  return "n,," + ScramFirstBare();
}

absl::StatusOr<std::optional<std::string>> SaslClient::Next(std::string_view received) {
  if (!login_.mechanism.starts_with("SCRAM")) {
    if (received.empty()) return std::nullopt;
    return LoginFailure("the login was refused: ", EscapeText(received, 200));
  }
  if (expected_final_.empty()) {
    VARVE_ASSIGN_OR_RETURN(std::string message, ScramFinal(received));
    return std::optional(std::move(message));
  }
  if (SecretsEqual(received.substr(0, received.find(',')), expected_final_)) return std::nullopt;
  return LoginFailure("the server did not prove that it knows the password");
}

// RFC 5802, section 3.
absl::StatusOr<std::string> SaslClient::ScramFinal(std::string_view server_first) {
  const std::vector<std::string> parts = absl::StrSplit(ToAbsl(server_first), ',');
  if (parts.size() < 3 || !parts[0].starts_with("r=" + nonce_) || !parts[1].starts_with("s=") ||
      !parts[2].starts_with("i="))
    return LoginFailure("the server's SCRAM message is malformed");
  const std::optional<std::string> salt = FromBase64(parts[1].substr(2));
  const uint64_t iterations = units::ParseCount(parts[2].substr(2)).value_or(0);
  if (!salt || iterations < kFewestIterations || iterations > kMostIterations)
    return LoginFailure("SCRAM requires a salt and ", kFewestIterations, " to ", kMostIterations,
                        " iterations");
  const ScramMechanism hash =
      login_.mechanism == "SCRAM-SHA-256" ? ScramMechanism::kSha256 : ScramMechanism::kSha512;
  const std::string salted =
      SaltPassword(hash, login_.secret, *salt, static_cast<uint32_t>(iterations));
  const std::string without_proof = "c=biws," + parts[0];
  const std::string signed_text = StrCat(ScramFirstBare(), ",", server_first, ",", without_proof);
  std::string proof = Hmac(hash, salted, "Client Key");
  const std::string signature = Hmac(hash, Digest(hash, proof), signed_text);
  for (size_t i = 0; i < proof.size(); ++i) proof[i] = static_cast<char>(proof[i] ^ signature[i]);
  expected_final_ = "v=" + ToBase64(Hmac(hash, Hmac(hash, salted, "Server Key"), signed_text));
  return without_proof + ",p=" + ToBase64(proof);
}

}  // namespace varve::server::mirror
