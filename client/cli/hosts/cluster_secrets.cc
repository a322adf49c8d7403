#include "client/cli/hosts/cluster_secrets.h"

#include <openssl/rand.h>
#include <re2/re2.h>

#include <algorithm>
#include <ctime>

#include "absl/strings/escaping.h"
#include "client/cli/core/cli_error.h"
#include "client/cli/core/password_input.h"
#include "common/base/strings.h"
#include "common/credentials/pem.h"

namespace varve::cli {
namespace {

constexpr int64_t kRenewalSeconds = int64_t{30} * 24 * 3600;

std::string OriginalStem(const BrokerHost& host) { return "tls/brokers/" + host.name(); }

void KeepOriginal(const std::string& stem, const IssuedCertificate& issued,
                  ClusterSecrets& secrets) {
  secrets.unsaved.push_back({stem + ".key", issued.key_pem, kSecretMode});
  secrets.unsaved.push_back({stem + ".crt", issued.certificate_pem});
}

Status LostSecret(const OutputDirectory& directory, const std::string& path) {
  return LocalError(directory.PathOf(path) + " is missing, and a new one would not fit the cluster",
                    0, "Put it back, or prepare a new cluster in another --dir.");
}

Result<CertificateAuthority> GatherAuthority(const OutputDirectory& directory, bool is_new,
                                             ClusterSecrets& secrets) {
  if (is_new && !directory.Has("tls/ca.crt") && !directory.Has("tls/ca.key")) {
    Result<CertificateAuthority> authority = CertificateAuthority::Create(kAuthorityDays);
    if (!authority.ok()) return authority;
    const Result<IssuedCertificate> own = authority->Own();
    if (!own.ok()) return own.status();
    KeepOriginal("tls/ca", *own, secrets);
    secrets.ca_certificates = own->certificate_pem;
    return authority;
  }
  for (const char* path : {"tls/ca.crt", "tls/ca.key"})
    if (!directory.Has(path)) return LostSecret(directory, path);
  const Result<std::string> text = directory.ReadText("tls/ca.crt");
  if (!text.ok()) return text.status();
  const Result<std::string> key = directory.ReadText("tls/ca.key");
  if (!key.ok()) return key.status();
  // The hosts get only the certificates, because a user's file may also hold the key.
  const absl::StatusOr<std::vector<Certificate>> certificates = ParseCertificates(*text);
  if (!certificates.ok())
    return UsageError(StrCat(directory.PathOf("tls/ca.crt"), " ", MessageOf(certificates.status())),
                      "Put the CA's certificate back.");
  secrets.ca_certificates = varve::ToPem(*certificates);
  Result<CertificateAuthority> authority =
      CertificateAuthority::FromPem(secrets.ca_certificates, *key);
  if (!authority.ok()) return InContext(directory.PathOf("tls"), authority.status());
  return authority;
}

Result<std::string> GatherPassword(const OutputDirectory& directory, const std::string& path,
                                   bool is_new, ClusterSecrets& secrets) {
  if (directory.Has(path)) {
    const Result<std::string> text = directory.ReadText(path);
    if (!text.ok()) return text.status();
    Result<std::string> password = PasswordIn(*text, directory.PathOf(path));
    // The broker would count the spaces, and Prometheus would drop them.
    if (password.ok() && RE2::PartialMatch(*password, R"(^\s|\s$)"))
      return UsageError(
          "the password in " + directory.PathOf(path) + " begins or ends with a space",
          "Remove that space.");
    return password;
  }
  if (!is_new) return LostSecret(directory, path);
  std::string random(16, '\0');
  if (RAND_bytes(reinterpret_cast<unsigned char*>(random.data()),
                 static_cast<int>(random.size())) != 1)
    return LocalError("OpenSSL cannot make a password", 0, "Check its configuration.");
  const std::string password = absl::BytesToHexString(random);
  secrets.unsaved.push_back({path, password + "\n", kSecretMode});
  return password;
}

}  // namespace

Result<ClusterSecrets> GatherSecrets(const OutputDirectory& directory, const ClusterSpec& spec,
                                     bool is_new, bool renew) {
  ClusterSecrets secrets;
  const Result<CertificateAuthority> authority = GatherAuthority(directory, is_new, secrets);
  if (!authority.ok()) return authority.status();
  const Result<IssuedCertificate> own = authority->Own();
  if (!own.ok()) return own.status();
  const int64_t soon_ms = (std::time(nullptr) + kRenewalSeconds) * 1000;
  secrets.ca_expires_soon = own->expires_ms < soon_ms;
  for (const BrokerHost& host : spec.hosts) {
    const std::string stem = OriginalStem(host);
    const Result<std::string> certificate = directory.ReadText(stem + ".crt");
    const Result<std::string> key = directory.ReadText(stem + ".key");
    std::optional<IssuedCertificate> present;
    if (!renew && certificate.ok() && key.ok())
      present = authority->RecogniseBroker(*certificate, *key, host.names);
    // No certificate outlives the CA, so renewing one that ends with it would gain nothing.
    if (!present || present->expires_ms < std::min(soon_ms, own->expires_ms)) {
      const Result<IssuedCertificate> issued = authority->IssueBroker(host.names, kCertificateDays);
      if (!issued.ok()) return issued.status();
      if (!authority->RecogniseBroker(issued->certificate_pem, issued->key_pem, host.names))
        return UsageError(
            "the CA in " + directory.PathOf("tls") +
                " does not verify its own new certificate for " + host.name(),
            "Check this machine's clock, and the names and purposes that the CA allows.");
      KeepOriginal(stem, *issued, secrets);
      present = *issued;
    }
    secrets.certificates[host.node_id] = *present;
  }
  for (const auto& [path, target] : {std::pair("admin.password", &secrets.admin_password),
                                     {"prometheus.password", &secrets.prometheus_password}}) {
    const Result<std::string> password = GatherPassword(directory, path, is_new, secrets);
    if (!password.ok()) return password.status();
    *target = *password;
  }
  if (directory.Has("varved.env")) {
    const Result<std::string> environment = directory.ReadText("varved.env");
    if (!environment.ok()) return environment.status();
    if (RE2::PartialMatch(*environment, R"((?m)^\s*export\s)"))
      return UsageError(
          directory.PathOf("varved.env") + " uses export, and systemd skips such lines",
          "Write each line as NAME=VALUE.");
    secrets.environment = *environment;
  }
  return secrets;
}

Status SaveSecrets(const ClusterSecrets& secrets, const ClusterSpec& former,
                   const ClusterSpec& spec, OutputDirectory& directory) {
  for (const OutputFile& file : secrets.unsaved)
    if (Status status = directory.Put(file); !status.ok()) return status;
  for (const char* path : {"tls/ca.key", "admin.password", "prometheus.password", "varved.env"})
    if (Status status = directory.Protect(path); !status.ok()) return status;
  for (const BrokerHost& host : former.hosts) {
    if (std::ranges::count(spec.hosts, host.name(), &BrokerHost::name) > 0) continue;
    for (const char* ending : {".crt", ".key"})
      if (Status status = directory.Remove(OriginalStem(host) + ending); !status.ok())
        return status;
  }
  return {};
}

}  // namespace varve::cli
