// What the dates and names of an X.509 certificate mean to a broker.
#ifndef VARVE_SERVER_NET_TLS_CERTIFICATES_H_
#define VARVE_SERVER_NET_TLS_CERTIFICATES_H_

#include <openssl/types.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/credentials/pem.h"

namespace varve::server {

// In Unix seconds.
int64_t ExpiryOf(const X509& certificate);
// In Unix milliseconds: the time that `varve tls` has noted, or else the start of the validity.
int64_t IssueTimeOf(const X509& certificate);
// "2027-01-31 12:00:00 UTC"
std::string FormatUnixTime(int64_t seconds);

// The subject's values of one attribute, such as NID_commonName, in UTF-8.
std::vector<std::string> SubjectValues(const X509& certificate, int attribute);
// The distinguished name as in RFC 2253: "CN=ann,OU=Sales,O=Acme".
std::string SubjectOf(const X509& certificate);
bool HasUnit(const X509& certificate, std::string_view unit);
// `host` is a name or an IP address.
bool CoversHost(X509& certificate, const std::string& host);

// Whether other brokers take the holder of `certificate` for the broker at `host`, given that they
// trust its issuer. Fails with PEER_REFUSED, whose text continues a sentence about the certificate.
absl::Status CheckBrokerCertificate(X509& certificate, std::string_view unit,
                                    const std::string& host);

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_TLS_CERTIFICATES_H_
