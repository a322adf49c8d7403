#include "server/process/broker_tls.h"

#include <pthread.h>

#include <chrono>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/env/clock.h"
#include "server/net/tls/certificates.h"
#include "server/process/logging.h"

namespace varve::server {
namespace {

constexpr std::chrono::seconds kTlsReloadInterval{1};
// The alert VarveCertificateExpiring has the same threshold.
constexpr int64_t kExpiryWarningSeconds = int64_t{14} * 24 * 3600;

TlsOptions TlsOptionsOf(const Config& config) {
  TlsOptions options;
  options.cert_file = config.Text("tls.cert");
  options.key_file = config.Text("tls.key");
  options.ca_file = config.Text("tls.ca");
  options.broker_unit = config.Text("tls.broker_unit");
  options.user_rules = config.Text("tls.user_rules");
  options.login_required = config.Text("security.authentication") == "required";
  if (config.Text("tls.mode") == "allowed") options.mode = TlsMode::kAllowed;
  if (config.Text("tls.mode") == "preferred") options.mode = TlsMode::kPreferred;
  const std::string& certificates = config.Text("tls.client_certificates");
  if (certificates == "none") options.client_certificates = ClientCertificates::kNone;
  if (certificates == "required") options.client_certificates = ClientCertificates::kRequired;
  if (!config.Text("peer.address").empty()) {
    const bool advertised = !config.Text("peer.advertise").empty();
    options.peer_host = config.Address(advertised ? "peer.advertise" : "peer.address").host;
  }
  return options;
}

void LogTls(bool warning, std::string_view message) {
  Log(warning ? LogLevel::kWarn : LogLevel::kInfo, "tls", message);
}

// The settings whose hosts the broker names to its clients.
std::vector<std::string> AdvertisedSettings(const Config& config) {
  std::vector<std::string> keys;
  if (!config.Text("advertise").empty())
    keys.emplace_back("advertise");
  else if (!config.Text("peer.address").empty())
    keys.emplace_back("grpc.address");
  for (const std::string section : {"external.grpc", "external.kafka"})
    if (config.Listens(section + ".address"))
      keys.push_back(section +
                     (config.Text(section + ".advertise").empty() ? ".address" : ".advertise"));
  if (config.IsOff("kafka.address")) return keys;
  if (!config.Text("kafka.advertise").empty())
    keys.emplace_back("kafka.advertise");
  else if (!config.IsDefault("kafka.address"))
    keys.emplace_back("kafka.address");
  return keys;
}

// Clients that are sent to an advertised address check the certificate against its host.
void WarnOfUncoveredHosts(const Config& config, const CertificateStore& store) {
  const auto chain = ParseCertificates(store.Pem()->certificate_chain);
  for (const std::string& key : AdvertisedSettings(config)) {
    const std::string host = config.Address(key).host;
    if (!chain.ok() || IsWildcard(host) || CoversHost(*chain->front(), host)) continue;
    Log(LogLevel::kWarn, "tls",
        StrCat("tls.cert is not valid for ", host, ", which this broker advertises from ", key,
               ", so clients that check host names will refuse it"));
  }
}

void WarnOfPlaintextLogins(const Config& config) {
  if (config.Text("security.authentication") == "off") return;
  for (const Config::Entry& entry : config.entries()) {
    if (entry.setting->type != SettingType::kAddress || entry.value.text.empty()) continue;
    if (config.IsOff(entry.setting->key) || IsLoopback(config.Address(entry.setting->key).host))
      continue;
    return Log(LogLevel::kWarn, "tls",
               StrCat("other machines can reach ", entry.setting->key,
                      ", and tls.cert is not set: nothing is encrypted, and only Kafka clients "
                      "that use SCRAM can log in from there"));
  }
}

// Empty while `expiry` is far away.
std::string DescribeExpiry(std::string_view what, int64_t expiry) {
  const int64_t now = RealClock().Wall().value() / 1000;
  if (expiry == 0 || expiry - now >= kExpiryWarningSeconds) return "";
  return StrCat(what, expiry <= now ? " expired on " : " expires on ", FormatUnixTime(expiry));
}

}  // namespace

absl::Status BrokerTls::CheckFiles(const Config& config) {
  if (config.Text("tls.cert").empty()) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(const auto store, CertificateStore::Open(TlsOptionsOf(config), LogTls));
  WarnOfUncoveredHosts(config, *store);
  return absl::OkStatus();
}

absl::Status BrokerTls::Open(const Config& config) {
  if (config.Text("tls.cert").empty()) {
    WarnOfPlaintextLogins(config);
    return absl::OkStatus();
  }
  VARVE_ASSIGN_OR_RETURN(store_, CertificateStore::Open(TlsOptionsOf(config), LogTls));
  Log(LogLevel::kInfo, "tls", "TLS is on",
      {{"mode", config.Text("tls.mode")},
       {"expires", FormatUnixTime(store_->Report().certificate_expiry)}});
  WarnOfUncoveredHosts(config, *store_);
  reloader_ = std::jthread([this](const std::stop_token& stop) { ReloadUntil(stop); });
  return absl::OkStatus();
}

void BrokerTls::RequestReload(const Config& config) {
  if (config.Text("tls.cert").empty())
    return LogTls(false, "nothing to reload: TLS is off, and changed settings need a restart");
  const std::lock_guard lock(mutex_);
  reload_requested_ = true;
  wake_.notify_one();
}

void BrokerTls::ReloadUntil(const std::stop_token& stop) {
  ::pthread_setname_np(::pthread_self(), "tls-reload");
  while (true) {
    std::unique_lock lock(mutex_);
    wake_.wait_for(lock, stop, kTlsReloadInterval, [this] { return reload_requested_; });
    if (stop.stop_requested()) return;
    const bool requested = std::exchange(reload_requested_, false);
    lock.unlock();
    if (requested)
      store_->ReloadNow();
    else
      store_->Reload();
  }
}

void BrokerTls::Describe(BrokerSight& sight) const {
  if (store_ == nullptr) return;
  sight.certificate_not_reloaded = store_->Report().reload_error;
  const ExpiringCertificate first = store_->FirstToExpire();
  sight.certificate_expiring = DescribeExpiry(first.description, first.expiry);
}

}  // namespace varve::server
