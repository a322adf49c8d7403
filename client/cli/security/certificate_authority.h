// CertificateAuthority: a small private CA that issues the certificates of brokers and users.
#ifndef VARVE_CLIENT_CLI_SECURITY_CERTIFICATE_AUTHORITY_H_
#define VARVE_CLIENT_CLI_SECURITY_CERTIFICATE_AUTHORITY_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/net/openssl_handle.h"
#include "varve/status.h"

namespace varve::cli {

// X.509's limit for a common name, in characters.
inline constexpr size_t kMaxCommonName = 64;
// The default lifetimes.
inline constexpr uint32_t kAuthorityDays = 3650;
inline constexpr uint32_t kCertificateDays = 730;

struct IssuedCertificate {
  std::string certificate_pem;
  std::string key_pem;  // unencrypted
  int64_t expires_ms = 0;
};

// Keys are ECDSA P-256. A certificate is valid from an hour ago, which tolerates slow clocks, and
// never outlives the CA. Not thread-safe. It touches no file.
class CertificateAuthority {
 public:
  static Result<CertificateAuthority> Create(uint32_t days);
  static Result<CertificateAuthority> FromPem(std::string_view certificate, std::string_view key);

  // The CA's own certificate and key.
  [[nodiscard]] Result<IssuedCertificate> Own() const;
  // `hosts` come from ParseHosts. The organizational unit "varve-broker" marks a broker, which uses
  // the certificate both as a server and as a client of other brokers.
  [[nodiscard]] Result<IssuedCertificate> IssueBroker(const std::vector<std::string>& hosts,
                                                      uint32_t days) const;
  // The common name is the user. The certificate is valid for clients only.
  [[nodiscard]] Result<IssuedCertificate> IssueUser(const std::string& user, uint32_t days) const;
  // Returns the pair if it has exactly these `hosts`, and this CA verifies it now, both for a
  // server and for a client.
  [[nodiscard]] std::optional<IssuedCertificate> RecogniseBroker(
      std::string_view certificate, std::string_view key,
      const std::vector<std::string>& hosts) const;

 private:
  struct Subject;
  CertificateAuthority() = default;
  [[nodiscard]] Result<IssuedCertificate> Issue(const Subject& subject, uint32_t days) const;
  [[nodiscard]] client::CertificateHandle Sign(const Subject& subject, EVP_PKEY* key,
                                               uint32_t days) const;

  client::CertificateHandle certificate_;
  client::KeyHandle key_;
};

// Splits "db1.example.com,10.0.0.1" into DNS names in lower case and IP addresses, and checks them.
Result<std::vector<std::string>> ParseHosts(std::string_view list);
// Fails for a host of ParseHosts that Java's clients refuse to verify, such as db_1.example.com.
Status CheckHostIsVerifiable(const std::string& host);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_SECURITY_CERTIFICATE_AUTHORITY_H_
