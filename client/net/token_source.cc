#include "client/net/token_source.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "client/net/client_tls.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/base/text_file.h"
#include "common/http/json_fields.h"
#include "common/http/oidc_discovery.h"
#include "common/http/redaction.h"
#include "common/http/url.h"

namespace varve::client {
namespace {

constexpr size_t kMaxAccessTokenBytes = 14 << 10;  // the broker's limit
constexpr const char* kErrorFields[] = {"error", "error_description"};

absl::Status CheckTokenOptions(const TokenOptions& options) {
  constexpr Reason kInvalid = Reason::INVALID_CONFIG;
  // Errors quote the path, so a token that was given in its place must not get that far.
  if (options.token_file.starts_with("eyJ"))
    return MakeError(kInvalid, "the token file must be a file name, not the token itself");
  if (!options.token_file.empty()) {
    if (options == TokenOptions{.token_file = options.token_file}) return absl::OkStatus();
    return MakeError(kInvalid, "a token file and client credentials exclude each other");
  }
  if (options.issuer.empty() == options.token_url.empty())
    return MakeError(kInvalid, "client credentials require either an issuer or a token URL");
  if (!IsProtectedUrl(options.issuer + options.token_url))
    return MakeError(kInvalid, "the issuer or token URL must be ", kProtectedUrlRule);
  if (options.client_id.empty()) return MakeError(kInvalid, "the OAuth client id is missing");
  if (options.client_secret.empty() == options.client_secret_file.empty())
    return MakeError(kInvalid,
                     "client credentials require either a client secret or a file with one");
  return options.ca.empty() ? absl::OkStatus() : ReadPemFile("provider's CA", options.ca).status();
}

absl::StatusOr<std::string> ReadTrimmedFile(const std::string& what, const std::string& path) {
  VARVE_ASSIGN_OR_RETURN(std::string bytes, ReadPemFile(what, path));
  absl::StatusOr<std::string> text = DecodeText(std::move(bytes));
  if (text.ok()) absl::StripAsciiWhitespace(&*text);
  if (text.ok() && !text->empty()) return text;
  return MakeError(Reason::INVALID_CONFIG, "the ", what, " file ", QuoteText(path),
                   text.ok() ? " is empty" : " cannot be read: ", MessageOf(text.status()));
}

// A pipe can be read only once, and every renewal needs the secret. Fetch reports any error.
TokenOptions WithSecretOfPipe(TokenOptions options) {
  std::error_code ignored;
  if (!options.client_secret.empty() ||
      !std::filesystem::is_fifo(options.client_secret_file, ignored))
    return options;
  if (const auto secret = ReadTrimmedFile("client secret", options.client_secret_file);
      secret.ok()) {
    options.client_secret = *secret;
    options.client_secret_file.clear();
  }
  return options;
}

// The syntax of RFC 6750. gRPC aborts on a header with control characters.
bool IsBearerToken(std::string_view text) {
  return !text.empty() && text.size() <= kMaxAccessTokenBytes &&
         std::all_of(text.begin(), text.end(), [](char c) {
           return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
                  std::string_view("-._~+/=").find(c) != std::string_view::npos;
         });
}

// Half of the lifetime is left for an outage of the provider.
Nanos RenewalTimeOf(const nlohmann::json& reply) {
  constexpr double kUnknownLifetime = 60, kLongestLifetime = 24 * 3600;
  double seconds = kUnknownLifetime;
  if (const nlohmann::json& given = JsonField(reply, "expires_in"); given.is_number()) {
    seconds = given.get<double>();
  } else if (int32_t whole = 0; absl::SimpleAtoi(JsonText(reply, "expires_in"), &whole)) {
    seconds = whole;
  }
  return static_cast<Nanos>(std::clamp(seconds, 1.0, kLongestLifetime) * kSecond / 2);
}

absl::StatusOr<AccessToken> ReadTokenReply(const std::string& url,
                                           const HttpClientResponse& response) {
  const nlohmann::json reply = ParseJsonObject(response.body);
  if (response.status != 200) {
    const bool refused = response.status == 400 || response.status == 401 || response.status == 403;
    std::string text =
        StrCat(QuoteUrl(url), " answered the token request with HTTP status ", response.status);
    for (const char* field : kErrorFields)
      if (const std::string said = JsonText(reply, field); !said.empty())
        text += ": " + EscapeText(said, 256);
    return MakeErrorText(refused ? Reason::UNAUTHENTICATED : Reason::UNAVAILABLE, text);
  }
  AccessToken token{JsonText(reply, "access_token"), RenewalTimeOf(reply)};
  if (IsBearerToken(token.text)) return token;
  return MakeError(Reason::UNAVAILABLE, "the answer of ", QuoteUrl(url),
                   " has no access_token of at most ", kMaxAccessTokenBytes, " bytes");
}

}  // namespace

TokenSource::TokenSource(TokenOptions options)
    : options_(WithSecretOfPipe(std::move(options))),
      http_(options_.token_file.empty() ? CurlHttpClient(options_.ca) : nullptr),
      token_url_(options_.token_url) {}

void TokenSource::Cancel() {
  if (http_ != nullptr) http_->Cancel();
}

absl::StatusOr<AccessToken> TokenSource::Fetch() {
  VARVE_RETURN_IF_ERROR(CheckTokenOptions(options_));
  if (!options_.token_file.empty()) {
    VARVE_ASSIGN_OR_RETURN(std::string text, ReadTrimmedFile("token", options_.token_file));
    if (IsBearerToken(text)) return AccessToken{std::move(text), kSecond};
    return MakeError(Reason::INVALID_CONFIG, "the token file ", QuoteText(options_.token_file),
                     " must hold one token of at most ", kMaxAccessTokenBytes,
                     " bytes, and nothing else");
  }
  std::string secret = options_.client_secret;
  if (secret.empty()) {
    VARVE_ASSIGN_OR_RETURN(secret, ReadTrimmedFile("client secret", options_.client_secret_file));
  }
  if (token_url_.empty()) {
    VARVE_ASSIGN_OR_RETURN(token_url_, DiscoverEndpoint(*http_, options_.issuer, "token_endpoint"));
  }
  VARVE_ASSIGN_OR_RETURN(const HttpClientResponse response, Request(secret, secret_in_body_));
  // A client is registered for one of the two ways, and nothing tells it which.
  if (response.status == 400 || response.status == 401) {
    if (const auto other = Request(secret, !secret_in_body_); other.ok() && other->status == 200) {
      secret_in_body_ = !secret_in_body_;
      return ReadTokenReply(token_url_, *other);
    }
  }
  return ReadTokenReply(token_url_, response);
}

absl::StatusOr<HttpClientResponse> TokenSource::Request(const std::string& secret,
                                                        bool secret_in_body) {
  HttpClientRequest request{
      .method = "POST", .url = token_url_, .body = "grant_type=client_credentials"};
  request.headers["Content-Type"] = "application/x-www-form-urlencoded";
  request.headers["Accept"] = "application/json";
  if (!options_.scope.empty()) request.body += "&scope=" + PercentEncoded(options_.scope);
  if (!options_.audience.empty()) request.body += "&audience=" + PercentEncoded(options_.audience);
  const std::string id = PercentEncoded(options_.client_id);
  const std::string login = absl::Base64Escape(id + ":" + PercentEncoded(secret));
  if (secret_in_body) {
    request.body += StrCat("&client_id=", id, "&client_secret=", PercentEncoded(secret));
  } else {
    request.headers["Authorization"] = "Basic " + login;
  }
  absl::StatusOr<HttpClientResponse> response = http_->Send(request);
  if (!response.ok() || response->status == 200) return response;
  // A provider may repeat the request in its error, where JSON's escapes would disguise the secret.
  const nlohmann::json reply = ParseJsonObject(response->body);
  nlohmann::json hidden = nlohmann::json::object();
  for (const char* field : kErrorFields)
    hidden[field] = HideSecrets(JsonText(reply, field), {login, PercentEncoded(secret), secret});
  response->body = hidden.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  return response;
}

}  // namespace varve::client
