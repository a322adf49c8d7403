#include "server/listeners/kafka/mirror/source_login.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/base/units.h"
#include "common/http/json_fields.h"
#include "server/security/crypto.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kMaxPlainNameBytes = 64;
constexpr size_t kMaxCredentialsBytes = 64 << 10;
// Fewer would help a false server to guess the password, and more would stall the mirror.
constexpr uint64_t kFewestIterations = 4'096;
constexpr uint64_t kMostIterations = 65'536;

constexpr std::string_view kCredentialKeys[] = {"bootstrap.servers",
                                                "security.protocol",
                                                "ssl.ca.location",
                                                "ssl.certificate.location",
                                                "ssl.key.location",
                                                "sasl.mechanism",
                                                "sasl.username",
                                                "sasl.password",
                                                "sasl.oauthbearer.token.endpoint.url",
                                                "sasl.oauthbearer.client.id",
                                                "sasl.oauthbearer.client.secret",
                                                "sasl.oauthbearer.scope",
                                                "sasl.oauthbearer.token.location",
                                                "https.ca.location"};

template <class... Pieces>
absl::Status BadCredentials(const Pieces&... pieces) {
  return MakeError(Reason::SOURCE_FAILED, pieces...);
}

std::string Stripped(absl::string_view text) {
  return std::string(absl::StripAsciiWhitespace(text));
}

absl::StatusOr<std::string> ReadTextFile(FileSystem& files, const std::string& path) {
  absl::StatusOr<std::string> text = ReadWholeFile(files, path, kMaxCredentialsBytes);
  if (!text.ok()) return BadCredentials(MessageOf(text.status()));
  if (text->starts_with("\xEF\xBB\xBF")) text->erase(0, 3);
  return text;
}

struct CredentialsFile {
  std::string directory;
  std::map<std::string, std::string> values = {};

  [[nodiscard]] std::string Get(const std::string& key) const {
    const auto at = values.find(key);
    return at == values.end() ? "" : at->second;
  }
  [[nodiscard]] absl::StatusOr<std::string> Require(const std::string& key) const {
    if (Get(key).empty()) return BadCredentials("it lacks ", key);
    return Get(key);
  }
  [[nodiscard]] std::string Path(const std::string& key) const {
    const std::string path = Get(key);
    return path.empty() || path.front() == '/' ? path : JoinPath(directory, path);
  }
  [[nodiscard]] bool HasPrefix(const std::string& prefix) const {
    const auto at = values.lower_bound(prefix);
    return at != values.end() && at->first.starts_with(prefix);
  }

  absl::Status Parse(const std::string& text) {
    int number = 0;
    for (const absl::string_view raw : absl::StrSplit(text, '\n')) {
      ++number;
      const std::string line = Stripped(raw);
      if (line.empty() || line.front() == '#') continue;
      const size_t equals = line.find('=');
      const std::string key = absl::AsciiStrToLower(Stripped(line.substr(0, equals)));
      if (equals == std::string::npos || std::ranges::count(kCredentialKeys, key) == 0)
        return BadCredentials("line ", number, " is not KEY=VALUE with one of the guide's keys");
      if (!values.emplace(key, Stripped(line.substr(equals + 1))).second)
        return BadCredentials("line ", number, " repeats ", key);
    }
    return absl::OkStatus();
  }
};

std::string FormEncoded(std::string_view text) {
  std::string out;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    const bool plain = absl::ascii_isalnum(byte) || c == '-' || c == '_' || c == '.' || c == '~';
    out += plain ? std::string(1, c) : absl::StrFormat("%%%02X", byte);
  }
  return out;
}

// The client credentials grant of RFC 6749, section 4.4.
absl::StatusOr<std::string> RequestToken(const CredentialsFile& file,
                                         const HttpClientMaker& make_http) {
  HttpClientRequest request{.method = "POST", .body = "grant_type=client_credentials"};
  VARVE_ASSIGN_OR_RETURN(request.url, file.Require("sasl.oauthbearer.token.endpoint.url"));
  VARVE_ASSIGN_OR_RETURN(const std::string id, file.Require("sasl.oauthbearer.client.id"));
  VARVE_ASSIGN_OR_RETURN(const std::string secret, file.Require("sasl.oauthbearer.client.secret"));
  if (const std::string scope = file.Get("sasl.oauthbearer.scope"); !scope.empty())
    request.body += "&scope=" + FormEncoded(scope);
  request.headers["Authorization"] =
      "Basic " + ToBase64(FormEncoded(id) + ":" + FormEncoded(secret));
  request.headers["Content-Type"] = "application/x-www-form-urlencoded";
  const auto response = make_http(file.Path("https.ca.location"))->Send(request);
  if (!response.ok()) return BadCredentials("no token: ", MessageOf(response.status()));
  std::string token = JsonText(ParseJsonObject(response->body), "access_token");
  if (response->status != 200 || token.empty())
    return BadCredentials("the token endpoint gave no token, with HTTP status ", response->status);
  return token;
}

absl::Status ReadSasl(FileSystem& files, const CredentialsFile& file,
                      const HttpClientMaker& make_http, SourceLogin* login) {
  login->mechanism = absl::AsciiStrToUpper(file.Get("sasl.mechanism"));
  if (login->mechanism == "OAUTHBEARER") {
    const std::string path = file.Path("sasl.oauthbearer.token.location");
    VARVE_ASSIGN_OR_RETURN(const std::string token, path.empty() ? RequestToken(file, make_http)
                                                                 : ReadTextFile(files, path));
    login->secret = Stripped(token);
    return absl::OkStatus();
  }
  if (login->mechanism != "PLAIN" && login->mechanism != "SCRAM-SHA-256" &&
      login->mechanism != "SCRAM-SHA-512")
    return BadCredentials(
        "sasl.mechanism must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER");
  VARVE_ASSIGN_OR_RETURN(login->user, file.Require("sasl.username"));
  VARVE_ASSIGN_OR_RETURN(login->secret, file.Require("sasl.password"));
  return absl::OkStatus();
}

absl::StatusOr<SourceLogin> ReadLogin(FileSystem& files, const std::string& directory,
                                      const std::string& name, const HttpClientMaker& make_http) {
  if (directory.empty()) return BadCredentials("the broker has no mirror.credentials_dir");
  VARVE_ASSIGN_OR_RETURN(const std::string text,
                         ReadTextFile(files, JoinPath(directory, name + ".properties")));
  CredentialsFile file{directory};
  VARVE_RETURN_IF_ERROR(file.Parse(text));
  SourceLogin login;
  VARVE_ASSIGN_OR_RETURN(const std::string servers, file.Require("bootstrap.servers"));
  for (const absl::string_view server : absl::StrSplit(servers, ','))
    login.servers.push_back(absl::AsciiStrToLower(Stripped(server)));
  const std::string protocol = absl::AsciiStrToUpper(file.Get("security.protocol"));
  const bool tls = protocol == "SSL" || protocol == "SASL_SSL";
  const bool sasl = protocol == "SASL_PLAINTEXT" || protocol == "SASL_SSL";
  if (!tls && !sasl && protocol != "PLAINTEXT")
    return BadCredentials("security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL");
  if ((!tls && file.HasPrefix("ssl.")) || (!sasl && file.HasPrefix("sasl.")))
    return BadCredentials("it has ssl or sasl keys that security.protocol ", protocol,
                          " does not use");
  if (tls)
    login.tls = {file.Path("ssl.ca.location"), file.Path("ssl.certificate.location"),
                 file.Path("ssl.key.location")};
  if (tls && login.tls->certificate_file.empty() != login.tls->key_file.empty())
    return BadCredentials("ssl.certificate.location and ssl.key.location require each other");
  if (sasl) VARVE_RETURN_IF_ERROR(ReadSasl(files, file, make_http, &login));
  return login;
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

absl::StatusOr<SourceLogin> LoadSourceLogin(FileSystem& files, const std::string& directory,
                                            const std::string& name,
                                            const HttpClientMaker& make_http) {
  VARVE_RETURN_IF_ERROR(CheckPlainName("credentials", name));
  absl::StatusOr<SourceLogin> login = ReadLogin(files, directory, name, make_http);
  if (login.ok()) return login;
  return AddContext(login.status(), StrCat("credentials file ", name, ".properties"));
}

SaslClient::SaslClient(const SourceLogin& login, std::string nonce)
    : login_(login), nonce_(std::move(nonce)) {}

std::string SaslClient::ScramFirstBare() const {
  return StrCat("n=", absl::StrReplaceAll(login_.user, {{"=", "=3D"}, {",", "=2C"}}),
                ",r=", nonce_);
}

std::string SaslClient::First() const {
  if (login_.mechanism == "PLAIN") return '\0' + login_.user + '\0' + login_.secret;
  if (login_.mechanism == "OAUTHBEARER") return "n,,\1auth=Bearer " + login_.secret + "\1\1";
  return "n,," + ScramFirstBare();
}

absl::StatusOr<std::optional<std::string>> SaslClient::Next(std::string_view received) {
  if (!login_.mechanism.starts_with("SCRAM")) {
    if (received.empty()) return std::nullopt;
    return BadCredentials("the login was refused: ", EscapeText(received, 200));
  }
  if (expected_final_.empty()) {
    VARVE_ASSIGN_OR_RETURN(std::string message, ScramFinal(received));
    return std::optional(std::move(message));
  }
  if (SecretsEqual(received.substr(0, received.find(',')), expected_final_)) return std::nullopt;
  return BadCredentials("the server did not prove that it knows the password");
}

// RFC 5802, section 3.
absl::StatusOr<std::string> SaslClient::ScramFinal(std::string_view server_first) {
  const std::vector<std::string> parts = absl::StrSplit(ToAbsl(server_first), ',');
  if (parts.size() < 3 || !parts[0].starts_with("r=" + nonce_) || !parts[1].starts_with("s=") ||
      !parts[2].starts_with("i="))
    return BadCredentials("the server's SCRAM message is malformed");
  const std::optional<std::string> salt = FromBase64(parts[1].substr(2));
  const uint64_t iterations = units::ParseCount(parts[2].substr(2)).value_or(0);
  if (!salt || iterations < kFewestIterations || iterations > kMostIterations)
    return BadCredentials("SCRAM requires a salt and ", kFewestIterations, " to ", kMostIterations,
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
