// Any text as what an operator gives a broker. The input's first line names the parser.
#include <openssl/x509.h>

#include <cstdint>
#include <memory>
#include <string>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/host_port.h"
#include "common/base/units.h"
#include "server/config/config.h"
#include "server/mirror/source_credentials.h"
#include "server/net/tls/user_rules.h"
#include "tests/fuzz/named_parsers.h"
#include "tests/support/sim/sim_file_system.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {
namespace {

// Returns whether the status is OK. Every other one must be a refusal of the configuration.
bool Accepted(const absl::Status& status) {
  VARVE_CHECK(status.ok() || ReasonOf(status) == Reason::CONFIG_FILE_INVALID, MessageOf(status));
  return status.ok();
}

void CheckSize(const std::string& text) {
  const std::optional<uint64_t> bytes = units::ParseBytes(text);
  if (bytes && *bytes <= INT64_MAX)
    VARVE_CHECK(units::ParseBytes(units::FormatBytes(static_cast<int64_t>(*bytes))) == bytes);
  if (const std::optional<uint64_t> count = units::ParseCount(text)) VARVE_CHECK(count == bytes);
}

void CheckDuration(const std::string& text) {
  const std::optional<int64_t> nanos = units::ParseDuration(text);
  if (nanos)
    VARVE_CHECK(*nanos >= 0 && units::ParseDuration(units::FormatDuration(*nanos)) == nanos);
}

void CheckAddress(const std::string& text) {
  const absl::StatusOr<HostPort> address = ParseHostPort(text);
  const bool advertised = Accepted(CheckAdvertisedAddress(text));
  if (!Accepted(address.status())) {
    VARVE_CHECK(!advertised);
    return;
  }
  const HostPort again = ParseHostPort(FormatHostPort(address->host, address->port)).value();
  VARVE_CHECK(again.host == address->host && again.port == address->port);
  VARVE_CHECK(!IsWildcard(address->host) || (!IsLoopback(address->host) && !advertised));
}

// A file and flags with the same values must give the same settings.
void CheckConfigFile(const std::string& text) {
  const absl::StatusOr<std::vector<GivenValue>> given = ReadConfigFile("varved.yaml", text);
  if (!Accepted(given.status())) return;
  const absl::StatusOr<Config> config = Config::Resolve({*given});
  if (!Accepted(config.status())) return;
  Accepted(config->Check());
  std::vector<GivenValue> flags;
  for (const GivenValue& one : *given) {
    flags.push_back(ReadFlag(StrCat("--", one.setting->key, "=", one.text)).value());
    flags.back().source = one.source;
  }
  VARVE_CHECK(FormatConfig(Config::Resolve({flags}).value()) == FormatConfig(*config));
}

// The last line is the common name of a certificate, and the rest are the rules.
void CheckUserRules(const std::string& text) {
  const size_t line_end = text.rfind('\n');
  const absl::StatusOr<UserRules> rules = UserRules::Parse(text.substr(0, line_end), "rules");
  if (!Accepted(rules.status())) return;
  const std::string name = text.substr(line_end + 1);
  const std::unique_ptr<X509, decltype(&X509_free)> certificate(X509_new(), X509_free);
  X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate.get()), "CN", V_ASN1_UTF8STRING,
                             reinterpret_cast<const unsigned char*>(name.data()),
                             static_cast<int>(name.size()), -1, 0);
  const absl::StatusOr<std::string> user = rules->UserOf(*certificate);
  VARVE_CHECK(user.ok() ? !user->empty() && user->find(':') == std::string::npos
                        : ReasonOf(user.status()) == Reason::UNAUTHENTICATED);
}

class NoTokenProvider final : public HttpClient {
 public:
  absl::StatusOr<HttpClientResponse> Send(const HttpClientRequest& /*request*/) override {
    return MakeError(Reason::UNAVAILABLE, "connection refused");
  }
  void Cancel() override {}
};

// Clients see the errors, so none may quote the password of the file's first line.
void CheckCredentials(const std::string& text) {
  constexpr std::string_view kPassword = "7c41e9d0b5a2f683";
  SimScheduler scheduler(1);
  SimFileSystem files(nullptr, {.seed = 1});
  const std::string file = StrCat("sasl.password=", kPassword, "\n", text);
  VARVE_CHECK(files.CreateDirectory("logins").ok() &&
              ReplaceFile(files, "logins/k.properties", text).ok() &&
              ReplaceFile(files, "logins/p.properties", file).ok());
  mirror::SourceCredentials credentials(
      files, scheduler.clock(), "logins",
      [](const std::string&) { return std::make_unique<NoTokenProvider>(); },
      [](const std::string&, const std::string&) {});
  for (const char* name : {"k", "p"}) {
    const absl::StatusOr<mirror::SourceLogin> login = credentials.Load(name);
    if (login.ok()) {
      VARVE_CHECK(!login->servers.empty());
    } else if (text.find(kPassword) == std::string::npos) {
      VARVE_CHECK(login.status().ToString().find(kPassword) == std::string::npos);
    }
  }
}

constexpr NamedParser kParsers[] = {
    {"size", CheckSize},         {"duration", CheckDuration},    {"address", CheckAddress},
    {"config", CheckConfigFile}, {"user_rules", CheckUserRules}, {"credentials", CheckCredentials},
};

}  // namespace
}  // namespace varve::server

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  varve::CheckNamedParser(varve::server::kParsers, data, size);
  return 0;
}
