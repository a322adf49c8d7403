// X.509 certificates and keys: reading them from PEM, and what their names mean to a broker.
#ifndef VARVE_SERVER_TLS_CERTIFICATES_H_
#define VARVE_SERVER_TLS_CERTIFICATES_H_

#include <openssl/types.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace varve::server {

using Certificate = std::shared_ptr<X509>;
using PrivateKey = std::shared_ptr<EVP_PKEY>;

// Both fail with CONFIG_FILE_INVALID, whose text continues a sentence about the file: "holds no
// certificate in PEM format". Blocks of other kinds are skipped, so one file may hold both.
absl::StatusOr<std::vector<Certificate>> ParseCertificates(std::string_view pem);
absl::StatusOr<PrivateKey> ParsePrivateKey(std::string_view pem);

std::string ToPem(const std::vector<Certificate>& certificates);
std::string ToPem(const PrivateKey& key);

// In Unix seconds.
int64_t ExpiryOf(const X509& certificate);
// "2027-01-31 12:00:00 UTC"
std::string FormatUnixTime(int64_t seconds);

// The subject's common name; empty unless there is exactly one.
std::string CommonNameOf(const X509& certificate);
bool HasUnit(const X509& certificate, std::string_view unit);
// `host` is a name or an IP address.
bool CoversHost(X509& certificate, const std::string& host);

// Whether other brokers take the holder of `certificate` for the broker at `host`, given that they
// trust its issuer. Fails with PEER_REFUSED, whose text continues a sentence about the certificate.
absl::Status CheckBrokerCertificate(X509& certificate, std::string_view unit,
                                    const std::string& host);

// The reason of the oldest error in this thread's OpenSSL error queue, which it empties.
std::string TakeOpenSslError();

}  // namespace varve::server

#endif  // VARVE_SERVER_TLS_CERTIFICATES_H_
