// The tls.* or external.tls.* settings, as the listeners see them.
#ifndef VARVE_SERVER_NET_TLS_TLS_OPTIONS_H_
#define VARVE_SERVER_NET_TLS_TLS_OPTIONS_H_

#include <cstdint>
#include <string>

namespace varve::server {

// The first two are the steps of a rolling change from plaintext to TLS.
enum class TlsMode : uint8_t {
  kAllowed,    // ports accept TLS and plaintext; this broker dials others in plaintext
  kPreferred,  // ports accept both; this broker dials others with TLS
  kRequired,   // TLS only
};

enum class ClientCertificates : uint8_t { kNone, kOptional, kRequired };

struct TlsOptions {
  std::string cert_file;  // the broker's certificate and any intermediate ones, in any order
  std::string key_file;
  std::string ca_file;  // empty: no certificate of a client or broker can be verified
  TlsMode mode = TlsMode::kRequired;
  ClientCertificates client_certificates = ClientCertificates::kOptional;
  // The organizational unit (OU) in the subject that marks a certificate as a broker's.
  std::string broker_unit = "varve-broker";
  // The host under which other brokers reach this one; empty if it runs alone. With it, the files
  // are valid only if other brokers would accept the certificate.
  std::string peer_host;
  std::string user_rules = "cn";  // see UserRules
  // Otherwise a client whose certificate names no user is anonymous.
  bool login_required = false;
  // The settings that messages name.
  std::string cert_setting = "tls.cert";
  std::string key_setting = "tls.key";
  std::string ca_setting = "tls.ca";
  std::string rules_setting = "tls.user_rules";
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_TLS_TLS_OPTIONS_H_
