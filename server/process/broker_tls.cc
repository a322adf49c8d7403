#include "server/process/broker_tls.h"

#include <pthread.h>

#include <chrono>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/env/clock.h"
#include "server/config/listener_security.h"
#include "server/net/tls/certificates.h"
#include "server/process/logging.h"

namespace varve::server {
namespace {

constexpr std::chrono::seconds kTlsReloadInterval{1};
// The alerts have the same thresholds.
constexpr int64_t kExpiryWarningSeconds = int64_t{14} * 24 * 3600;
constexpr int64_t kExpiryCriticalSeconds = int64_t{24} * 3600;

TlsOptions TlsOptionsOf(const Config& config, const ListenerSecurity& security) {
  TlsOptions options;
  options.cert_file = security.cert.text;
  options.cert_setting = security.cert.key;
  options.key_file = security.key.text;
  options.key_setting = security.key.key;
  options.ca_file = security.ca.text;
  options.ca_setting = security.ca.key;
  options.broker_unit = config.Text("tls.broker_unit");
  options.user_rules = security.user_rules.text;
  options.rules_setting = security.user_rules.key;
  options.login_required = security.requires_login();
  if (security.mode.text == "allowed") options.mode = TlsMode::kAllowed;
  if (security.mode.text == "preferred") options.mode = TlsMode::kPreferred;
  const std::string& certificates = security.client_certificates.text;
  if (certificates == "none") options.client_certificates = ClientCertificates::kNone;
  if (certificates == "required") options.client_certificates = ClientCertificates::kRequired;
  const bool files_of_peer_port = security.cert.key == "tls.cert" && security.ca.key == "tls.ca";
  if (files_of_peer_port && !config.Text("peer.address").empty()) {
    const bool advertised = !config.Text("peer.advertise").empty();
    options.peer_host = config.Address(advertised ? "peer.advertise" : "peer.address").host;
  }
  return options;
}

void LogTls(bool warning, std::string_view message) {
  Log(warning ? LogLevel::kWarn : LogLevel::kInfo, "tls", message);
}

void LogExternalTls(bool warning, std::string_view message) {
  Log(warning ? LogLevel::kWarn : LogLevel::kInfo, "tls", message, {{"listeners", "external"}});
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
void WarnOfUncoveredHosts(const Config& config, const BrokerTls& tls) {
  for (const std::string& key : AdvertisedSettings(config)) {
    const CertificateStore* store = key.starts_with("external.") ? tls.external() : tls.get();
    if (store == nullptr) continue;
    const auto chain = ParseCertificates(store->Pem()->certificate_chain);
    const std::string host = config.Address(key).host;
    if (!chain.ok() || IsWildcard(host) || CoversHost(*chain->front(), host)) continue;
    Log(LogLevel::kWarn, "tls",
        StrCat(store->options().cert_setting, " is not valid for ", host,
               ", which this broker advertises from ", key,
               ", so clients that check host names will refuse it"));
  }
}

void WarnOfPlaintextLogins(const Config& config) {
  if (config.Text("security.authentication") == "off" &&
      config.Text("security.admin_password_file").empty())
    return;
  // Then logins are meant for the clients outside, and plaintext inside is deliberate.
  if (ListenerSecurity::External(config).has_tls() &&
      !ListenerSecurity::Main(config).requires_login())
    return;
  for (const Config::Entry& entry : config.entries()) {
    if (entry.setting->type != SettingType::kAddress || entry.value.text.empty()) continue;
    if (config.IsOff(entry.setting->key) || IsLoopback(config.Address(entry.setting->key).host))
      continue;
    if (ListenerSecurity::Of(config, entry.setting->key).has_tls()) continue;
    return Log(LogLevel::kWarn, "tls",
               StrCat("other machines can reach ", entry.setting->key,
                      ", and tls.cert is not set: nothing is encrypted, and only Kafka clients "
                      "that use SCRAM can log in from there"));
  }
}

// Empty while `expiry` is at least `notice` seconds away.
std::string DescribeExpiry(std::string_view what, int64_t expiry, int64_t notice) {
  const int64_t now = RealClock().Wall().value() / 1000;
  if (expiry == 0 || expiry - now >= notice) return "";
  return StrCat(what, expiry <= now ? " expired on " : " expires on ", FormatUnixTime(expiry));
}

// Both stores may read the same file, and then report the same cause.
void AddCertificateCause(std::string& causes, const std::string& cause) {
  if (!cause.empty() && cause != causes) causes += StrCat(causes.empty() ? "" : "; ", cause);
}

}  // namespace

absl::Status BrokerTls::Load(const Config& config) {
  const ListenerSecurity inside = ListenerSecurity::Main(config);
  const ListenerSecurity outside = ListenerSecurity::External(config);
  if (inside.has_tls()) {
    VARVE_ASSIGN_OR_RETURN(store_, CertificateStore::Open(TlsOptionsOf(config, inside), LogTls));
  }
  if (outside.has_tls() && outside != inside) {
    VARVE_ASSIGN_OR_RETURN(external_store_,
                           CertificateStore::Open(TlsOptionsOf(config, outside), LogExternalTls));
  }
  WarnOfUncoveredHosts(config, *this);
  return absl::OkStatus();
}

std::vector<CertificateStore*> BrokerTls::Stores() const {
  std::vector<CertificateStore*> stores = {store_.get(), external_store_.get()};
  std::erase(stores, nullptr);
  return stores;
}

absl::Status BrokerTls::CheckFiles(const Config& config) { return BrokerTls().Load(config); }

absl::Status BrokerTls::Open(const Config& config) {
  VARVE_RETURN_IF_ERROR(Load(config));
  WarnOfPlaintextLogins(config);
  if (store_ != nullptr)
    Log(LogLevel::kInfo, "tls", "TLS is on",
        {{"mode", config.Text("tls.mode")},
         {"expires", FormatUnixTime(store_->Report().certificate_expiry)}});
  if (external_store_ != nullptr)
    Log(LogLevel::kInfo, "tls", "TLS is on for the external listeners",
        {{"mode", ListenerSecurity::External(config).mode.text},
         {"expires", FormatUnixTime(external_store_->Report().certificate_expiry)}});
  if (Stores().empty()) return absl::OkStatus();
  reloader_ = std::jthread([this](const std::stop_token& stop) { ReloadUntil(stop); });
  return absl::OkStatus();
}

void BrokerTls::RequestReload(const Config& config) {
  // The external settings fall back to the main ones, so this covers both.
  if (!ListenerSecurity::External(config).has_tls())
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
    for (CertificateStore* store : Stores()) {
      if (requested)
        store->ReloadNow();
      else
        store->Reload();
    }
  }
}

void BrokerTls::Describe(BrokerSight& sight) const {
  for (const CertificateStore* store : Stores()) {
    AddCertificateCause(sight.certificate_not_reloaded, store->Report().reload_error);
    const ExpiringCertificate first = store->FirstToExpire();
    AddCertificateCause(sight.certificate_expiring,
                        DescribeExpiry(first.description, first.expiry, kExpiryWarningSeconds));
    AddCertificateCause(sight.certificate_expires_today,
                        DescribeExpiry(first.description, first.expiry, kExpiryCriticalSeconds));
  }
}

}  // namespace varve::server
