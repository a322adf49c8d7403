#include "server/process/token_setup.h"

#include <utility>
#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/env/read_text_file.h"
#include "common/http/oidc_discovery.h"
#include "server/process/logging.h"
#include "server/security/oidc/oidc_verifier.h"

namespace varve::server {
namespace {

void LogProviderKeys(const absl::StatusOr<KeySet>& keys) {
  if (!keys.ok())
    return Log(LogLevel::kWarn, "oidc",
               "cannot fetch the provider's keys; the known ones stay in use",
               {{"error", MessageOf(keys.status())}});
  for (const KeySet::SkippedKey& key : keys->skipped())
    Log(key.for_signatures ? LogLevel::kWarn : LogLevel::kInfo, "oidc",
        StrCat("skipped the provider's key ", QuoteText(key.id, 128)), {{"reason", key.reason}});
  Log(keys->size() > 0 ? LogLevel::kInfo : LogLevel::kWarn, "oidc", "fetched the provider's keys",
      {{"usable_keys", keys->size()}});
}

TokenRules TokenRulesOf(const Config& config) {
  TokenRules rules{.issuer = config.Text("security.oidc.issuer"),
                   .user_claim = config.Text("security.oidc.user_claim"),
                   .groups_claim = config.Text("security.oidc.groups_claim"),
                   .clock_skew = config.Number("security.oidc.clock_skew"),
                   .trust_missing_groups = config.Flag("security.oidc.trust_missing_groups")};
  for (const absl::string_view audience :
       absl::StrSplit(config.Text("security.oidc.audience"), ',', absl::SkipWhitespace()))
    rules.audiences.emplace_back(absl::StripAsciiWhitespace(audience));
  return rules;
}

absl::Status CheckKeySource(const Config& config, FileSystem& files) {
  constexpr Reason kInvalid = Reason::CONFIG_FILE_INVALID;
  const std::string& url = config.Text("security.oidc.jwks_url");
  const std::string& token_file = config.Text("security.oidc.token_file");
  if (url.starts_with("file:///")) {
    if (!token_file.empty() || !config.Text("security.oidc.ca").empty())
      return MakeError(kInvalid,
                       "security.oidc.token_file and security.oidc.ca have no use when "
                       "security.oidc.jwks_url names a file");
    const auto text = ReadTextFile(files, url.substr(kKeyFileScheme.size()), size_t{1} << 20);
    const absl::Status read = text.ok() ? KeySet::Parse(*text).status() : text.status();
    return read.ok()
               ? read
               : MakeError(kInvalid, "security.oidc.jwks_url cannot be read: ", MessageOf(read));
  }
  const char* fetched = url.empty() ? "security.oidc.issuer" : "security.oidc.jwks_url";
  if (!IsProtectedUrl(config.Text(fetched)))
    return MakeError(kInvalid, fetched, " must be ", kProtectedUrlRule,
                     url.empty() ? "" : ", or file:///PATH");
  if (token_file.empty()) return absl::OkStatus();
  const absl::Status read = ReadProviderToken(files, token_file).status();
  return read.ok() ? read : MakeErrorText(kInvalid, MessageOf(read));
}

absl::Status CheckProviderSettings(const Config& config, const TokenRules& rules,
                                   FileSystem& files) {
  constexpr Reason kInvalid = Reason::CONFIG_FILE_INVALID;
  if (config.Text("security.authentication") == "off")
    return MakeError(
        kInvalid,
        "security.oidc.issuer requires security.authentication to be optional or required");
  if (rules.audiences.empty())
    return MakeError(kInvalid,
                     "security.oidc.issuer requires security.oidc.audience, so that tokens for "
                     "other services cannot log in");
  if (rules.user_claim.empty()) return MakeError(kInvalid, "security.oidc.user_claim is empty");
  VARVE_RETURN_IF_ERROR(CheckKeySource(config, files));
  const std::string& ca = config.Text("security.oidc.ca");
  if (ca.empty()) return absl::OkStatus();
  const absl::StatusOr<std::string> pem = ReadWholeFile(files, ca, size_t{4} << 20);
  if (!pem.ok())
    return MakeError(kInvalid, "security.oidc.ca ", QuoteText(ca),
                     " cannot be read: ", MessageOf(pem.status()));
  if (pem->find("CERTIFICATE-----") == std::string::npos)
    return MakeError(kInvalid, "security.oidc.ca ", QuoteText(ca), " holds no PEM certificate");
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckTokenSettings(const Config& config, FileSystem& files) {
  const TokenRules rules = TokenRulesOf(config);
  if (!rules.issuer.empty()) return CheckProviderSettings(config, rules, files);
  for (const Setting& setting : AllSettings())
    if (setting.key.starts_with("security.oidc.") && config.Text(setting.key) != setting.initial)
      return MakeError(Reason::CONFIG_FILE_INVALID, setting.key, " requires security.oidc.issuer");
  return absl::OkStatus();
}

absl::StatusOr<std::shared_ptr<TokenVerifier>> StartTokenVerifier(const Config& config,
                                                                  FileSystem& files) {
  OidcOptions options{TokenRulesOf(config), config.Text("security.oidc.jwks_url"),
                      config.Number("security.oidc.refresh_interval"), LogProviderKeys,
                      config.Text("security.oidc.token_file")};
  VARVE_RETURN_IF_ERROR(CheckTokenSettings(config, files));
  if (options.rules.issuer.empty()) return std::shared_ptr<TokenVerifier>();
  return std::shared_ptr<TokenVerifier>(std::make_shared<OidcVerifier>(
      std::move(options), RealClock(), files, CurlHttpClient(config.Text("security.oidc.ca")),
      ThreadExecutor("oidc")));
}

}  // namespace varve::server
