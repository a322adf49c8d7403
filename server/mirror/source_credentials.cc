#include "server/mirror/source_credentials.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/error.h"
#include "common/base/units.h"
#include "common/env/read_text_file.h"
#include "common/http/json_fields.h"
#include "common/http/url.h"
#include "server/security/crypto.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kMaxCredentialsBytes = 64 << 10;
constexpr size_t kMaxSourceClientIdBytes = 255;
// Providers limit and bill token requests, so even failed ones are this far apart.
constexpr Nanos kTokenRetry = 10 * kSecond;
constexpr uint64_t kUnstatedTokenSeconds = 300;
constexpr uint64_t kLongestTokenSeconds = 86'400;

// Other names that librdkafka has for a property.
constexpr std::pair<std::string_view, std::string_view> kPropertyAliases[] = {
    {"metadata.broker.list", "bootstrap.servers"},
    {"sasl.mechanisms", "sasl.mechanism"},
    {"sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.id"},
    {"sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.secret"}};

// Release 0.3.0 accepted these beside any SASL mechanism, so they cause only a warning.
constexpr std::string_view kToleratedSaslKeys[] = {"sasl.username",
                                                   "sasl.password",
                                                   "sasl.oauthbearer.token.endpoint.url",
                                                   "sasl.oauthbearer.client.id",
                                                   "sasl.oauthbearer.client.secret",
                                                   "sasl.oauthbearer.scope",
                                                   "sasl.oauthbearer.token.location"};

template <class... Pieces>
absl::Status BadCredentials(const Pieces&... pieces) {
  return MakeError(Reason::SOURCE_FAILED, pieces...);
}

std::string Stripped(absl::string_view text) {
  return std::string(absl::StripAsciiWhitespace(text));
}

absl::StatusOr<std::string> ReadSourceFile(FileSystem& files, const std::string& path) {
  absl::StatusOr<std::string> text = ReadTextFile(files, path, kMaxCredentialsBytes);
  if (!text.ok()) return BadCredentials(MessageOf(text.status()));
  return text;
}

// Reading a property removes it, so that those without an effect remain.
class CredentialsFile {
 public:
  explicit CredentialsFile(std::string directory) : directory_(std::move(directory)) {}

  absl::Status Parse(const std::string& text) {
    int number = 0;
    for (const absl::string_view raw : absl::StrSplit(text, '\n')) {
      ++number;
      const std::string line = Stripped(raw);
      if (line.empty() || line.front() == '#') continue;
      const size_t equals = line.find('=');
      std::string key = absl::AsciiStrToLower(Stripped(line.substr(0, equals)));
      // Anything else may be a stray secret, which no error must quote.
      if (equals == std::string::npos || key.find('.') == std::string::npos ||
          key.find_first_not_of("abcdefghijklmnopqrstuvwxyz.") != std::string::npos)
        return BadCredentials("line ", number, " is not KEY=VALUE with one of the guide's keys");
      for (const auto& [alias, usual] : kPropertyAliases)
        if (key == alias) key = usual;
      const std::string value = Stripped(line.substr(equals + 1));
      if (values_.emplace(key, value).first->second != value)
        return BadCredentials("line ", number, " gives ", key, " a second value");
    }
    return absl::OkStatus();
  }

  std::string Take(const std::string& key, const std::string& if_absent = "") {
    const auto taken = values_.extract(key);
    return taken.empty() ? if_absent : taken.mapped();
  }
  absl::StatusOr<std::string> Require(const std::string& key) {
    std::string value = Take(key);
    if (value.empty()) return BadCredentials("it lacks ", key);
    return value;
  }
  // librdkafka's "probe" means the system's authorities.
  std::string TakePath(const std::string& key) {
    const std::string path = Take(key);
    if (path.empty() || (path == "probe" && key.ends_with(".ca.location"))) return "";
    return path.front() == '/' ? path : JoinPath(directory_, path);
  }
  // For a property that may only state what a mirror always does.
  absl::Status Expect(const std::string& key, const std::string& value) {
    if (absl::AsciiStrToLower(Take(key, value)) == value) return absl::OkStatus();
    return BadCredentials(key, " can only be ", value);
  }
  // The properties that nothing has read, if all of them are tolerated.
  [[nodiscard]] absl::StatusOr<std::vector<std::string>> Unused(bool sasl) const {
    std::vector<std::string> keys;
    for (const auto& [key, value] : values_) {
      if (key != "https.ca.location" && (!sasl || std::ranges::count(kToleratedSaslKeys, key) == 0))
        return BadCredentials("remove ", key.substr(0, 100),
                              ": a mirror does not know it, or does not use it with this login");
      keys.push_back(key);
    }
    return keys;
  }

 private:
  const std::string directory_;
  std::map<std::string, std::string> values_;
};

// The client credentials grant of RFC 6749, section 4.4.
absl::StatusOr<HttpClientRequest> ReadTokenRequest(CredentialsFile& file) {
  HttpClientRequest request{.method = "POST", .body = "grant_type=client_credentials"};
  VARVE_RETURN_IF_ERROR(file.Expect("sasl.oauthbearer.method", "oidc"));
  VARVE_RETURN_IF_ERROR(file.Expect("sasl.oauthbearer.grant.type", "client_credentials"));
  VARVE_ASSIGN_OR_RETURN(request.url, file.Require("sasl.oauthbearer.token.endpoint.url"));
  VARVE_ASSIGN_OR_RETURN(const std::string id, file.Require("sasl.oauthbearer.client.id"));
  VARVE_ASSIGN_OR_RETURN(const std::string secret, file.Require("sasl.oauthbearer.client.secret"));
  if (const std::string scope = file.Take("sasl.oauthbearer.scope"); !scope.empty())
    request.body += "&scope=" + PercentEncoded(scope);
  request.headers["Authorization"] =
      "Basic " + ToBase64(PercentEncoded(id) + ":" + PercentEncoded(secret));
  request.headers["Content-Type"] = "application/x-www-form-urlencoded";
  return request;
}

// RFC 7628, section 3.1.
absl::Status ReadSaslExtensions(const std::string& text, SourceLogin* login) {
  for (const absl::string_view item : absl::StrSplit(text, ',', absl::SkipWhitespace())) {
    const std::pair<std::string, std::string> parts = absl::StrSplit(item, absl::MaxSplits('=', 1));
    const std::string key = Stripped(parts.first);
    const std::string value = Stripped(parts.second);
    if (key.empty() || key == "auth" || value.empty() ||
        !std::ranges::all_of(key, absl::ascii_isalpha) ||
        !std::ranges::all_of(value, absl::ascii_isprint))
      return BadCredentials(
          "sasl.oauthbearer.extensions must be NAME=VALUE,... with names of letters only, and "
          "without the name auth");
    login->extensions += StrCat(key, "=", value, "\1");
  }
  return absl::OkStatus();
}

// It leaves the secret empty if a token must be requested.
absl::Status ReadSasl(FileSystem& files, CredentialsFile& file, SourceLogin* login) {
  login->mechanism = absl::AsciiStrToUpper(file.Take("sasl.mechanism"));
  if (login->mechanism == "OAUTHBEARER") {
    VARVE_RETURN_IF_ERROR(ReadSaslExtensions(file.Take("sasl.oauthbearer.extensions"), login));
    const std::string path = file.TakePath("sasl.oauthbearer.token.location");
    if (path.empty()) return absl::OkStatus();
    VARVE_ASSIGN_OR_RETURN(const std::string token, ReadSourceFile(files, path));
    login->secret = Stripped(token);
    return login->secret.empty() ? BadCredentials(path, " has no token") : absl::OkStatus();
  }
  if (login->mechanism != "PLAIN" && login->mechanism != "SCRAM-SHA-256" &&
      login->mechanism != "SCRAM-SHA-512")
    return BadCredentials(
        "sasl.mechanism must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER");
  VARVE_ASSIGN_OR_RETURN(login->user, file.Require("sasl.username"));
  VARVE_ASSIGN_OR_RETURN(login->secret, file.Require("sasl.password"));
  return absl::OkStatus();
}

absl::StatusOr<ClientTls> ReadClientTls(CredentialsFile& file) {
  VARVE_RETURN_IF_ERROR(file.Expect("ssl.endpoint.identification.algorithm", "https"));
  VARVE_RETURN_IF_ERROR(file.Expect("enable.ssl.certificate.verification", "true"));
  ClientTls tls = {file.TakePath("ssl.ca.location"), file.TakePath("ssl.certificate.location"),
                   file.TakePath("ssl.key.location")};
  if (tls.certificate_file.empty() != tls.key_file.empty())
    return BadCredentials("ssl.certificate.location and ssl.key.location require each other");
  return tls;
}

absl::StatusOr<SourceLogin> ReadLogin(FileSystem& files, CredentialsFile& file) {
  SourceLogin login;
  VARVE_ASSIGN_OR_RETURN(const std::string servers, file.Require("bootstrap.servers"));
  const std::string protocol = absl::AsciiStrToLower(file.Take("security.protocol"));
  const bool tls = protocol == "ssl" || protocol == "sasl_ssl";
  const bool sasl = protocol == "sasl_plaintext" || protocol == "sasl_ssl";
  if (!tls && !sasl && protocol != "plaintext")
    return BadCredentials("security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL");
  for (const absl::string_view server : absl::StrSplit(servers, ','))
    login.servers.emplace_back(
        absl::StripPrefix(absl::AsciiStrToLower(Stripped(server)), protocol + "://"));
  login.client_id = file.Take("client.id", login.client_id);
  if (login.client_id.size() > kMaxSourceClientIdBytes)
    return BadCredentials("client.id exceeds ", kMaxSourceClientIdBytes, " bytes");
  if (tls) {
    VARVE_ASSIGN_OR_RETURN(login.tls, ReadClientTls(file));
  }
  if (sasl) VARVE_RETURN_IF_ERROR(ReadSasl(files, file, &login));
  return login;
}

// Some providers send the number as text.
Nanos TokenLifetime(const nlohmann::json& reply) {
  const nlohmann::json& stated = JsonField(reply, "expires_in");
  const uint64_t seconds =
      stated.is_number_unsigned()
          ? stated.get<uint64_t>()
          : units::ParseCount(JsonText(reply, "expires_in")).value_or(kUnstatedTokenSeconds);
  return static_cast<Nanos>(std::min(seconds, kLongestTokenSeconds)) * kSecond;
}

}  // namespace

SourceCredentials::SourceCredentials(FileSystem& files, const Clock& clock, std::string directory,
                                     HttpClientMaker make_http, UnusedHandler on_unused)
    : files_(files),
      clock_(clock),
      directory_(std::move(directory)),
      make_http_(std::move(make_http)),
      on_unused_(std::move(on_unused)) {}

absl::StatusOr<SourceLogin> SourceCredentials::Load(const std::string& name) {
  VARVE_RETURN_IF_ERROR(CheckPlainName("credentials", name));
  absl::StatusOr<SourceLogin> login = Read(name);
  if (login.ok()) return login;
  return AddContext(login.status(), StrCat("credentials file ", name, ".properties"));
}

absl::StatusOr<SourceLogin> SourceCredentials::Read(const std::string& name) {
  if (directory_.empty()) return BadCredentials("the broker has no mirror.credentials_dir");
  VARVE_ASSIGN_OR_RETURN(const std::string text,
                         ReadSourceFile(files_, JoinPath(directory_, name + ".properties")));
  CredentialsFile file(directory_);
  VARVE_RETURN_IF_ERROR(file.Parse(text));
  VARVE_ASSIGN_OR_RETURN(SourceLogin login, ReadLogin(files_, file));
  std::optional<HttpClientRequest> request;
  if (!login.mechanism.empty() && login.secret.empty()) {
    VARVE_ASSIGN_OR_RETURN(request, ReadTokenRequest(file));
  }
  const std::string ca_file = request ? file.TakePath("https.ca.location") : "";
  VARVE_ASSIGN_OR_RETURN(const auto unused, file.Unused(!login.mechanism.empty()));
  Token& token = tokens_[name];
  if (token.file_text != text) {
    token = {.file_text = text, .renew_at = clock_.Now()};
    for (const std::string& key : unused) on_unused_(name, key);
  }
  if (!request) return login;
  RenewIfDue(*request, ca_file, token);
  VARVE_ASSIGN_OR_RETURN(login.secret, token.value);
  login.refused = token.refused;
  return login;
}

// Like Kafka's clients, it renews a token after four fifths of its life. While the provider fails,
// the former token serves until it expires.
void SourceCredentials::RenewIfDue(const HttpClientRequest& request, const std::string& ca_file,
                                   Token& token) {
  const MonoTime now = clock_.Now();
  if (now < token.renew_at && (!*token.refused || now < token.asked + kTokenRetry)) return;
  const auto response = make_http_(ca_file)->Send(request);
  token.asked = clock_.Now();
  const nlohmann::json reply = ParseJsonObject(response.ok() ? response->body : "");
  if (std::string value = JsonText(reply, "access_token");
      !value.empty() && response->status == 200) {
    const Nanos lifetime = TokenLifetime(reply);
    token.value = std::move(value);
    token.refused = std::make_shared<std::atomic<bool>>(false);
    token.renew_at = now + lifetime / 5 * 4;
    token.expires = now + lifetime;
    return;
  }
  token.renew_at = token.asked + kTokenRetry;
  if (token.value.ok() && !*token.refused && token.renew_at < token.expires) return;
  token.value =
      response.ok()
          ? BadCredentials("the token endpoint gave no token, with HTTP status ", response->status)
          : BadCredentials("no token: ", MessageOf(response.status()));
}

}  // namespace varve::server::mirror
